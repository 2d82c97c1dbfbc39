---
galaxy_info:
  role_name: images
  namespace: scaler
  author: scaler
  description: Container images of the store are imported into containerd
  license: Apache-2.0
  min_ansible_version: "2.22"
dependencies: []
