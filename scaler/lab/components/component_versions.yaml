---
# The patch of each release that a lab runs. Each can be built from Go modules or taken from Debian or conda-forge.
newest:
  kubernetes: [1.37.3, 1.36.8, 1.35.12, 1.34.4, 1.33.13, 1.32.13, 1.31.14, 1.30.14, 1.29.6, 1.23.6, 1.20.2]
  etcd: [3.7.4, 3.6.17, 3.5.36, 3.4.23]
  containerd: [2.3.8, 2.2.10, 2.1.9, 2.0.14, 1.7.36, 1.6.36]
  runc: [1.4.4, 1.3.7, 1.2.8, 1.1.14]
  cni-plugins: [1.9.1]
  coredns: [1.14.7, 1.10.1]
  calico: [3.31.0]
  cilium: [1.20.5]
  flannel: [0.28.11]

# What runs beside a minor of Kubernetes and those after it. `distribution`: the packages in the hosts' image, which has
# runc and CNI plugins too.
beside:
  '1.20': {etcd: '3.4', containerd: distribution, coredns: '1.10'}
  '1.23': {etcd: '3.4', containerd: distribution}
  '1.29': {etcd: '3.5', containerd: '1.7', runc: '1.1'}
  '1.34': {etcd: '3.6', containerd: '2.1', runc: '1.3'}
  '1.36': {etcd: '3.6', containerd: '2.3', runc: '1.4'}
  '1.37': {etcd: '3.7', containerd: '2.3', runc: '1.4'}
