---
galaxy_info:
  role_name: containerd
  namespace: scaler
  author: scaler
  description: Containerd runs with the configuration kubelet needs
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
