"""Add, remove and check the load balancers in front of the API servers."""
