"""Scripts for the node on a host: its runtime, its kubelet and its pod network."""
