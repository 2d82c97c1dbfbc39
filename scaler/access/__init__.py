"""Give operators and services access to a cluster: host keys, kubeconfigs and kubectl."""
