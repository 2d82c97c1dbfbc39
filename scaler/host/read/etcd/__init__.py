"""Scripts that read and restore the data of an etcd member, and fence lost members."""
