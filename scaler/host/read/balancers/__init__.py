"""Read the services of a host on which its load balancer depends."""
