"""Moved to scaler.install.credentials."""

from scaler.install.credentials import AUTHORITIES, apiserver_subject, read_pair, render_kubeconfig, write

__all__ = ["AUTHORITIES", "apiserver_subject", "read_pair", "render_kubeconfig", "write"]
