"""Change the runtime, the kubelet and the pod network of a node."""
