"""Build the workers, masters and etcd members of an adopted cluster as copies of a running host, the reference."""
