"""``scaler defrag``: defragment the databases of etcd."""
