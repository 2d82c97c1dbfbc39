---
galaxy_info:
  role_name: keepalived
  namespace: scaler
  author: scaler
  description: Keepalived moves the VIP between load balancers
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
