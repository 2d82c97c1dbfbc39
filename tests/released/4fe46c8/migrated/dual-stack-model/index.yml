# What a new worker gets. The texts of its files are in files/. You may correct both.
# The page "Worker model" of scaler's documentation explains the fields.
version: 1
reference: n1
verified:
- n1
units:
- kubelet.service
kubelet:
  kubeconfig: /k/kubeconfig
  server: https://127.0.0.1:6443
  user: system:node:{{ scaler.node_name }}
  group: system:nodes
  config: /k/config.yaml
packages:
  /usr/sbin/nginx: nginx
files:
  /etc/systemd/system/kubelet.service: {}
  /k/config.yaml: {}
  /k/other: {}
