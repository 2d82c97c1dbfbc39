---
galaxy_info:
  role_name: kube_apiserver
  namespace: scaler
  author: scaler
  description: Kube-apiserver runs
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
