"""Defragment the databases of etcd."""
