---
galaxy_info:
  role_name: nginx
  namespace: scaler
  author: scaler
  description: Nginx balances the API servers
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
