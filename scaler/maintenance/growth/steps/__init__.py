"""The steps that prepare a running control plane for further masters."""
