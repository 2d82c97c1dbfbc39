"""Grow and shrink Kubernetes clusters safely."""

__version__ = "0.4.0"
