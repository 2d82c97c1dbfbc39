"""Scripts that bring binaries and images to a host, and from there to other hosts."""
