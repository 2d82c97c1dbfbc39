"""The steps that change the members of etcd."""
