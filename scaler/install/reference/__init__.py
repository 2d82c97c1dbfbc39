"""Build the model of a worker from a reference node, store it, and compare it with running nodes."""
