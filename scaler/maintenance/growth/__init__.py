"""Give a cluster what new masters need, add them, and move the nodes to an endpoint that all masters serve."""
