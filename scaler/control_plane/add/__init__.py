"""Add masters and etcd members."""
