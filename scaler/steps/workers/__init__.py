"""The steps that add a host to the cluster as a node, and remove it."""
