"""Remove masters and etcd members."""
