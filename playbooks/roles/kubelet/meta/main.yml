---
galaxy_info:
  role_name: kubelet
  namespace: scaler
  author: scaler
  description: Kubelet runs and asks for its certificate
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
