"""Scripts that read a host as a node."""
