"""Plan the addition and the removal of load balancers."""
