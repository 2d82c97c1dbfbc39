"""Create the first master of a cluster."""
