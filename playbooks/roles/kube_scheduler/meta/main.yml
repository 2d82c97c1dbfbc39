---
galaxy_info:
  role_name: kube_scheduler
  namespace: scaler
  author: scaler
  description: Kube-scheduler runs
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
