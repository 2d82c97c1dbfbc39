---
galaxy_info:
  role_name: etcd
  namespace: scaler
  author: scaler
  description: Etcd runs as a member
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
