---
galaxy_info:
  role_name: bird
  namespace: scaler
  author: scaler
  description: Distribute the pods' routes over BGP
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
