"""The steps by which a host becomes a node."""
