---
# The newest published patch of each release, for new inventories. The lab has its own table in scaler/lab/components.
# Sources: the tags of the projects' Go modules, their lists of final patches, and kubespray's checksums.
newest:
  kubernetes: [1.37.4, 1.36.8, 1.35.12, 1.34.13, 1.33.13, 1.32.13, 1.31.14, 1.30.14, 1.29.15,
               1.28.15, 1.27.16, 1.26.15, 1.25.16, 1.24.17, 1.23.17, 1.22.17, 1.21.14, 1.20.15]
  etcd: [3.7.5, 3.6.18, 3.5.37, 3.4.45]
  containerd: [2.3.9, 2.2.10, 2.1.9, 2.0.14, 1.7.36, 1.6.39]
  # Every release of Kubernetes gets the first one. runc maintains its three newest releases.
  runc: [1.4.5, 1.3.7, 1.2.9, 1.1.15]
  cni-plugins: [1.9.1]

# What runs beside a minor of Kubernetes and those after it.
beside:
  '1.20': {etcd: '3.4', containerd: '1.6'}
  '1.22': {etcd: '3.5', containerd: '1.6'}
  '1.24': {etcd: '3.5', containerd: '1.7'}
  '1.34': {etcd: '3.6', containerd: '2.1'}
  '1.36': {etcd: '3.6', containerd: '2.3'}
  '1.37': {etcd: '3.7', containerd: '2.3'}
