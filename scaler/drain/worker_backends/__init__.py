"""Compare the load balancers in front of the workers with the inventory, for plans, status, adopt and apply."""
