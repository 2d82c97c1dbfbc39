"""The drivers of pod networks and of load balancers."""
