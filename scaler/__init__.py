"""Grow and shrink Kubernetes clusters safely."""

__version__ = "0.2.0"
