"""The steps that change the backends of load balancers, and move the VIP."""
