---
# A cluster that kubeadm init and kubeadm join build: the control plane and kube-proxy are pods, whose images have the
# lab's binaries. The kubelet's unit and its drop-in are where the packages put them.
programs:
  - to: /usr/bin
    names: [kubeadm, kubelet, kubectl]
  - to: /usr/local/bin
    names: [containerd, containerd-shim-runc-v2, ctr, runc]
  - to: /opt/cni/bin
    names: [bridge, host-local, loopback, portmap]

images:
  - {name: "etcd:{{ versions.etcd }}", programs: [etcd, etcdctl]}
  - {name: "kube-apiserver:v{{ versions.kubernetes }}", programs: [kube-apiserver]}
  - {name: "kube-controller-manager:v{{ versions.kubernetes }}", programs: [kube-controller-manager]}
  - {name: "kube-scheduler:v{{ versions.kubernetes }}", programs: [kube-scheduler]}
  - {name: "kube-proxy:v{{ versions.kubernetes }}", programs: [kube-proxy], tools: true}

files:
  /usr/lib/systemd/system/kubelet.service:
    text: "{{ service('/usr/bin/kubelet') }}"
  /usr/lib/systemd/system/kubelet.service.d/10-kubeadm.conf:
    text: |
      [Service]
      Environment="KUBELET_KUBECONFIG_ARGS=--bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf"
      Environment="KUBELET_CONFIG_ARGS=--config=/var/lib/kubelet/config.yaml"
      EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
      EnvironmentFile=-/etc/default/kubelet
      ExecStart=
      ExecStart=/usr/bin/kubelet $KUBELET_KUBECONFIG_ARGS $KUBELET_CONFIG_ARGS $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
  /root/kubeadm.yaml:
    hosts: masters
    secret: true
    text: |
      apiVersion: kubeadm.k8s.io/v1beta4
      kind: InitConfiguration
      bootstrapTokens: [{token: "{{ token }}"}]
      localAPIEndpoint: {advertiseAddress: "{{ host.address }}"}
      skipPhases: [preflight, addon/coredns]
      ---
      apiVersion: kubeadm.k8s.io/v1beta4
      kind: ClusterConfiguration
      kubernetesVersion: v{{ versions.kubernetes }}
      imageRepository: scaler.local/lab
      etcd: {local: {imageTag: "{{ versions.etcd }}"}}
      networking: {podSubnet: "{{ pod_cidr }}", serviceSubnet: "{{ service_cidr }}"}
      ---
      apiVersion: kubelet.config.k8s.io/v1beta1
      kind: KubeletConfiguration
      cgroupDriver: cgroupfs
      clusterDNS: [{{ cluster_dns }}]
      {% if on_cgroup_v1 %}
      failCgroupV1: false
      {% endif %}
      ---
      apiVersion: kubeproxy.config.k8s.io/v1alpha1
      kind: KubeProxyConfiguration
      conntrack: {maxPerCore: 0, min: 0}
      mode: {{ proxy_mode }}

nodes:
  masters: {}
  workers: {}

kubeconfig: /etc/kubernetes/admin.conf
single_master: true
init: kubeadm init --config /root/kubeadm.yaml
join: >-
  kubeadm join {{ masters[0].address }}:6443 --token {{ token }} --discovery-token-unsafe-skip-ca-verification
  --skip-phases preflight
units: [kubelet]
