"""Add, remove and replace masters, etcd members and the API's load balancers."""
