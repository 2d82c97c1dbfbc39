# What a new worker gets. The texts of its files are in files/. You may correct both.
# The page "Worker model" of scaler's documentation explains the fields.
version: 1
reference: n1
verified:
- n1
- n2
units:
- containerd.service
- kube-lb.service
- node-routes.service
- kubelet.service
- kube-proxy.service
kubelet:
  kubeconfig: /etc/kubernetes/kubelet.kubeconfig
  server: https://127.0.0.1:6443
  user: system:node:{{ scaler.node_name }}
  group: system:nodes
  config: /var/lib/kubelet/config.yaml
  serving:
    certificate: /etc/kubernetes/ssl/kubelet.pem
    key: /etc/kubernetes/ssl/kubelet-key.pem
    names:
    - '{{ scaler.node_name }}'
    - 127.0.0.1
    - '{{ scaler.node_ip }}'
kube_proxy:
  kubeconfig: /etc/kubernetes/kube-proxy.kubeconfig
  server: https://127.0.0.1:6443
  user: system:kube-proxy
  group: k8s
control_plane:
  needs_names: true
  allocates_pod_cidrs: true
labels:
  kubernetes.io/role: node
hosts:
- 10.213.0.2 scaler.local
- 10.213.0.2 m1
- 10.213.0.3 n1
- 10.213.0.4 n2
directories:
- /etc/cni/net.d
- /etc/containerd/certs.d
- /etc/kube-lb
- /etc/kube-lb/logs
- /opt/kube/bin
- /opt/kube/bin/containerd-bin
- /var/lib/kube-proxy
- /var/lib/kubelet
packages:
  /usr/sbin/nginx: nginx
  /usr/lib/nginx/modules/ngx_stream_module.so: libnginx-mod-stream
  /usr/sbin/ip: iproute2
programs:
  /opt/kube/bin/bridge:
    sha256: f7b94d217285b51511e95303364b0f06da1a6b85d7f05d348463eef6e9557fac
  /opt/kube/bin/containerd-bin/containerd:
    sha256: 5a422fdd46450b2f2623a87d10e740ab05e97c472fbef104838f92b1af92d042
  /opt/kube/bin/containerd-bin/containerd-shim-runc-v2:
    sha256: d65024d6829c6481dc18408f03d63896a0218b6afb342a75db1b8db5fa32274e
  /opt/kube/bin/containerd-bin/ctr:
    sha256: 404914a3d137d75066a8048f9ea2143f355e4f9bbfd01c1edeae7a8859dfb653
  /opt/kube/bin/containerd-bin/runc:
    sha256: fdd29aed48a3b988b1a9ce068b845f38b51b5a136fe8d68229b1aeefa0ebd773
  /opt/kube/bin/host-local:
    sha256: fc3df63e1d450cdf845bf00821b1126090351294d67b732bc9318cd268201604
  /opt/kube/bin/kube-proxy:
    sha256: 98d7f280c7dad8f49ea0db7ce87773c317830fec89dfa3c27ff268ac7b1fc78a
  /opt/kube/bin/kubectl:
    sha256: d2f131200d8e9961af55dc4b50a6db7eff4d4f004843e104db84a26453b62bd4
  /opt/kube/bin/kubelet:
    sha256: c95e8ebede5de10497d8b814cb4b2183a0b0ab270e0076540b3dc75563a5a065
  /opt/kube/bin/loopback:
    sha256: 04dba0a915dd6edf8f1806bd1b615a40048fea8ace5a1fcb181b234adcb9fcb2
  /opt/kube/bin/portmap:
    sha256: c7c6957e8df64cc8485860d779c50c73d3570f6e8015f27232d70ad32eee8ef0
files:
  /etc/cni/net.d/10-default.conflist: {}
  /etc/containerd/certs.d/scaler.local/hosts.toml: {}
  /etc/containerd/config.toml: {}
  /etc/kube-lb/conf/kube-lb.conf: {}
  /etc/kubernetes/ssl/ca.pem: {}
  /etc/sysctl.d/95-k8s.conf: {}
  /etc/systemd/system.conf.d/scaler-lab.conf: {}
  /etc/systemd/system/containerd.service: {}
  /etc/systemd/system/kube-lb.service: {}
  /etc/systemd/system/kube-proxy.service: {}
  /etc/systemd/system/kubelet.service: {}
  /etc/systemd/system/node-routes.service: {}
  /var/lib/kube-proxy/kube-proxy-config.yaml: {}
  /var/lib/kubelet/config.yaml: {}
