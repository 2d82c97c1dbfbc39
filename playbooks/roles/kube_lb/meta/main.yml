---
galaxy_info:
  role_name: kube_lb
  namespace: scaler
  author: scaler
  description: A worker balances the API servers for itself
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
