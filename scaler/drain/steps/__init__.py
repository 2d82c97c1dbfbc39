"""The steps that cordon nodes, evict their pods, and stop their kubelets."""
