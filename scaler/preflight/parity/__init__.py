"""Compare masters and etcd members with each other, and with what a new one would get."""
