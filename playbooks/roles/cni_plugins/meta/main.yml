---
galaxy_info:
  role_name: cni_plugins
  namespace: scaler
  author: scaler
  description: The standard CNI plugins are in place
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
