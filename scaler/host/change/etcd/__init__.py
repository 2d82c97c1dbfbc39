"""Restore the data of an etcd member, and fence lost members."""
