"""Add, remove and replace masters and etcd members, with the checks before each."""
