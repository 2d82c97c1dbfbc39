---
galaxy_info:
  role_name: kube_controller_manager
  namespace: scaler
  author: scaler
  description: Kube-controller-manager runs
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
