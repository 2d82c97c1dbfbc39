---
# Kubernetes the hard way since 2025. Its one master is no Node, and is known by a name that only /etc/hosts has. The
# API server's certificate lacks the address, and etcd has no TLS. There is no cluster DNS, the Service network is the
# API server's default, and the routes to pods are typed in. Unlike in the guide, kubelets use cgroupfs.
programs:
  - to: /usr/local/bin
    names: [kubelet, kube-proxy, runc]
  - to: /usr/bin
    names: [containerd, containerd-shim-runc-v2, ctr]
  - to: /opt/cni/bin
    names: [bridge, host-local, loopback, portmap]
  - to: /usr/local/bin
    names: [etcd, etcdctl, kube-apiserver, kube-controller-manager, kube-scheduler, kubectl]
    hosts: masters

cas:
  ca: {certificate: /var/lib/kubernetes/ca.crt, key: /var/lib/kubernetes/ca.key, name: CA, rsa: true, hosts: masters}

certificates:
  - certificate: /var/lib/kubernetes/kube-api-server.crt
    key: /var/lib/kubernetes/kube-api-server.key
    name: kubernetes
    sans: "127.0.0.1 10.32.0.1 {{ api_names }}"
    hosts: masters
  - certificate: /var/lib/kubernetes/service-accounts.crt
    key: /var/lib/kubernetes/service-accounts.key
    name: service-accounts
    hosts: masters
  - certificate: /var/lib/kubelet/kubelet.crt
    key: /var/lib/kubelet/kubelet.key
    name: "system:node:{{ host.name }}"
    organization: system:nodes
    sans: "{{ host.name }} 127.0.0.1"
    ns_cert_type_client: true

files:
  /etc/hosts:
    hosts: all
    text: |
      127.0.0.1 localhost
      127.0.1.1 {{ host.name }}.kubernetes.local {{ host.name }}
      {{ masters[0].address }} scaler.local
      {% for each in hosts %}
      {{ each.address }} {{ each.name }}.kubernetes.local {{ each.name }}
      {% endfor %}
  /var/lib/kubelet/ca.crt:
    text: "{{ cas.ca.certificate.decode() }}"
  /root/admin.kubeconfig:
    hosts: masters
    secret: true
    text: "{{ kubeconfig('https://127.0.0.1:6443', 'admin', 'system:masters') }}"
  /var/lib/kubernetes/kube-controller-manager.kubeconfig:
    hosts: masters
    secret: true
    text: "{{ kubeconfig(api, 'system:kube-controller-manager') }}"
  /var/lib/kubernetes/kube-scheduler.kubeconfig:
    hosts: masters
    secret: true
    text: "{{ kubeconfig(api, 'system:kube-scheduler') }}"
  /var/lib/kubelet/kubeconfig:
    secret: true
    text: "{{ kubeconfig(api, 'system:node:' ~ host.name, 'system:nodes') }}"
  /var/lib/kube-proxy/kubeconfig:
    secret: true
    text: "{{ kubeconfig(api, 'system:kube-proxy', 'system:node-proxier') }}"
  /var/lib/kubernetes/encryption-config.yaml:
    hosts: masters
    secret: true
    text: |
      kind: EncryptionConfiguration
      apiVersion: apiserver.config.k8s.io/v1
      resources:
        - resources: [secrets]
          providers:
            - aescbc: {keys: [{name: key1, secret: "{{ encryption_key }}"}]}
            - identity: {}

  /etc/systemd/system/etcd.service:
    hosts: masters
    text: |
      {% filter service %}
      /usr/local/bin/etcd
      --name controller
      --data-dir=/var/lib/etcd
      --listen-client-urls http://127.0.0.1:2379
      --advertise-client-urls http://127.0.0.1:2379
      --listen-peer-urls http://127.0.0.1:2380
      --initial-advertise-peer-urls http://127.0.0.1:2380
      --initial-cluster controller=http://127.0.0.1:2380
      {% endfilter %}
  /etc/systemd/system/kube-apiserver.service:
    hosts: masters
    text: |
      {% filter service %}
      /usr/local/bin/kube-apiserver
      --allow-privileged=true
      --authorization-mode=Node,RBAC
      --bind-address=0.0.0.0
      --client-ca-file=/var/lib/kubernetes/ca.crt
      --enable-admission-plugins=NodeRestriction
      --encryption-provider-config=/var/lib/kubernetes/encryption-config.yaml
      --etcd-servers=http://127.0.0.1:2379
      --kubelet-certificate-authority=/var/lib/kubernetes/ca.crt
      --kubelet-client-certificate=/var/lib/kubernetes/kube-api-server.crt
      --kubelet-client-key=/var/lib/kubernetes/kube-api-server.key
      --runtime-config='api/all=true'
      --service-account-issuer={{ api }}
      --service-account-key-file=/var/lib/kubernetes/service-accounts.crt
      --service-account-signing-key-file=/var/lib/kubernetes/service-accounts.key
      --tls-cert-file=/var/lib/kubernetes/kube-api-server.crt
      --tls-private-key-file=/var/lib/kubernetes/kube-api-server.key
      {% endfilter %}
  /etc/systemd/system/kube-controller-manager.service:
    hosts: masters
    text: |
      {% filter service %}
      /usr/local/bin/kube-controller-manager
      --cluster-cidr={{ pod_cidr }}
      --cluster-signing-cert-file=/var/lib/kubernetes/ca.crt
      --cluster-signing-key-file=/var/lib/kubernetes/ca.key
      --kubeconfig=/var/lib/kubernetes/kube-controller-manager.kubeconfig
      --root-ca-file=/var/lib/kubernetes/ca.crt
      --service-account-private-key-file=/var/lib/kubernetes/service-accounts.key
      --service-cluster-ip-range=10.32.0.0/24
      --use-service-account-credentials=true
      {% endfilter %}
  /etc/kubernetes/config/kube-scheduler.yaml:
    hosts: masters
    text: |
      kind: KubeSchedulerConfiguration
      apiVersion: kubescheduler.config.k8s.io/v1
      clientConnection:
        kubeconfig: "/var/lib/kubernetes/kube-scheduler.kubeconfig"
  /etc/systemd/system/kube-scheduler.service:
    hosts: masters
    text: |
      {% filter service %}
      /usr/local/bin/kube-scheduler
      --config=/etc/kubernetes/config/kube-scheduler.yaml
      {% endfilter %}

  /etc/sysctl.d/95-k8s.conf:
    text: |
      net.bridge.bridge-nf-call-iptables = 1
      net.bridge.bridge-nf-call-ip6tables = 1
  /etc/modules:
    text: "br-netfilter\n"
  /etc/cni/net.d/10-bridge.conf:
    text: |
      {"cniVersion": "1.0.0", "type": "bridge", "name": "bridge", "bridge": "cni0", "ipMasq": true, "isGateway": true,
       "ipam": {"type": "host-local", "routes": [{"dst": "0.0.0.0/0"}], "ranges": [[{"subnet": "{{ host.pod_cidr }}"}]]}}
  /etc/cni/net.d/99-loopback.conf:
    text: '{"cniVersion": "1.1.0", "type": "loopback", "name": "lo"}'
  /etc/containerd/config.toml:
    text: |
      version = 2
      [plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = "{{ pause_image }}"
        restrict_oom_score_adj = true
      [plugins."io.containerd.grpc.v1.cri".registry]
        config_path = "/etc/containerd/certs.d"
      [plugins."io.containerd.grpc.v1.cri".cni]
        bin_dir = "/opt/cni/bin"
        conf_dir = "/etc/cni/net.d"
  /etc/systemd/system/containerd.service:
    text: |
      [Service]
      ExecStartPre=-/sbin/modprobe overlay
      Delegate=yes
      KillMode=process
      Type=notify
      {{ service("/bin/containerd") }}
  /var/lib/kubelet/kubelet-config.yaml:
    text: |
      kind: KubeletConfiguration
      apiVersion: kubelet.config.k8s.io/v1beta1
      {% if on_cgroup_v1 %}
      failCgroupV1: false
      {% endif %}
      authentication:
        x509:
          clientCAFile: "/var/lib/kubelet/ca.crt"
      containerRuntimeEndpoint: "unix:///var/run/containerd/containerd.sock"
      failSwapOn: false
      maxPods: 16
      resolvConf: "/etc/resolv.conf"
      tlsCertFile: "/var/lib/kubelet/kubelet.crt"
      tlsPrivateKeyFile: "/var/lib/kubelet/kubelet.key"
  /etc/systemd/system/kubelet.service:
    text: |
      [Unit]
      Requires=containerd.service
      After=containerd.service
      {% filter service %}
      /usr/local/bin/kubelet
      --config=/var/lib/kubelet/kubelet-config.yaml
      --kubeconfig=/var/lib/kubelet/kubeconfig
      {% endfilter %}
  /var/lib/kube-proxy/kube-proxy-config.yaml:
    text: |
      kind: KubeProxyConfiguration
      apiVersion: kubeproxy.config.k8s.io/v1alpha1
      conntrack: {maxPerCore: 0, min: 0}
      mode: "{{ proxy_mode }}"
      clusterCIDR: "{{ pod_cidr }}"
      clientConnection:
        kubeconfig: "/var/lib/kube-proxy/kubeconfig"
  /etc/systemd/system/kube-proxy.service:
    text: |
      {% filter service %}
      /usr/local/bin/kube-proxy
      --config=/var/lib/kube-proxy/kube-proxy-config.yaml
      {% endfilter %}

# The guide installs no ctr, so no image can be copied from a node.
script: |
  rm -f /usr/bin/ctr /usr/bin/containerd-shim /usr/bin/containerd-shim-runc-v1
  {% for each in workers if each != host %}
  ip route add {{ each.pod_cidr }} via {{ each.address }}
  {% endfor %}

api_name: m1.kubernetes.local
single_master: true
own_network: true
pulls_images: true
kubeconfig: /root/admin.kubeconfig

nodes:
  workers: {pod_cidr: false}

objects: |
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRole
  metadata: {name: kubelet-access}
  rules:
    - {apiGroups: [""], resources: [nodes/log, nodes/metrics, nodes/proxy, nodes/spec, nodes/stats], verbs: ["*"]}
  ---
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: "system:kube-apiserver"}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: kubelet-access}
  subjects:
    - {apiGroup: rbac.authorization.k8s.io, kind: User, name: kubernetes}

control_plane: [etcd, kube-apiserver]
units: [kubelet, kube-proxy]
units_of_masters: [kube-controller-manager, kube-scheduler]
