---
galaxy_info:
  role_name: routed
  namespace: scaler
  author: scaler
  description: Pods are routed between nodes
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
