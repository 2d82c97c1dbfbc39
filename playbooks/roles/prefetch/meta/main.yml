---
galaxy_info:
  role_name: prefetch
  namespace: scaler
  author: scaler
  description: The distribution's container runtime is installed ahead of time
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
