---
galaxy_info:
  role_name: cluster
  namespace: scaler
  author: scaler
  description: Every role knows the cluster
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
