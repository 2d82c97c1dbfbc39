# Written by scaler adopt: above each variable is where its value was read.
# inventories/example/group_vars/all.yml explains the variables.

# --name
cluster_name: adopted

# /version of the API server
kubernetes_version: 1.37.3

# label kubernetes.io/arch of the Nodes
kubernetes_arch: amd64

# the running etcd on m1
etcd_version: 3.7.4

# /etc/kubernetes/kubelet.kubeconfig on n1; kubelets use 127.0.0.1:6443, a load balancer on each host (kube-lb); this is m1
api_endpoint: 10.213.0.2:6443

# --cluster-cidr of the running kube-controller-manager on m1
pod_cidr: 10.244.0.0/16

# spec.podCIDR of the Nodes
pod_cidr_node_mask: 24

# --service-cluster-ip-range of the running kube-apiserver on m1
service_cidr: 10.96.0.0/16

# Service kube-system/kube-dns
cluster_dns: 10.96.0.10

# clusterDomain of the running kubelet on n1
cluster_domain: cluster.local

# no DaemonSet of a network that scaler knows; 10-default.conflist in /etc/cni/net.d of n1
cni: none

# the running kube-proxy on n1
kube_proxy_mode: iptables

# cgroupDriver of the running kubelet on n1
cgroup_driver: cgroupfs

# the running containerd on n1
containerd_version: 2.3.8

# /etc/containerd/config.toml on n1
pause_image: scaler.local/lab/pause:1

# /etc/containerd/config.toml on n1
cni_bin_dir: /opt/kube/bin

# an image that is on every Node; for smoke tests
verify_image: scaler.local/lab/busybox:1

# the running kubelet on n1
bin_dir: /opt/kube/bin

# the running etcd on m1
etcd_client:
  ca: /etc/kubernetes/ssl/ca.pem
  certificate: /etc/kubernetes/ssl/etcd.pem
  key: /etc/kubernetes/ssl/etcd-key.pem
  loopback: false
  quota_bytes: 8589934592
  bin_dir: /opt/kube/bin

# the files of n1
worker_model: layout/worker

# another installer set up the control plane
masters_from_reference: true

# /etc/kube-lb/conf/kube-lb.conf on m1
loadbalancer: existing-local

# the kubelets' kubeconfig
local_api_port: 6443

# --user
ansible_user: root

# --key
ansible_ssh_private_key_file: /var/lib/scaler-lab/rec/ssh/id_ed25519
