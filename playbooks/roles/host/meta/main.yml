---
galaxy_info:
  role_name: host
  namespace: scaler
  author: scaler
  description: Kernel settings a Kubernetes node needs
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
