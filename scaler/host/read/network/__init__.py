"""Read the names that a host resolves, and the servers that it reaches."""
