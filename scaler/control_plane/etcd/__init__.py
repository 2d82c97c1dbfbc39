"""The health of etcd, its snapshots, and the steps by which members join and leave."""
