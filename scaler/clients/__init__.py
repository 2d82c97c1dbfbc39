"""All I/O: the Kubernetes API, etcd, SSH, Ansible, BMCs and this machine."""
