"""The steps that install load balancers, update their backends, and move the VIP."""
