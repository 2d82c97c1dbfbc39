---
# githubixx's Ansible roles. The controller manager signs with the API server's own certificate, which is no CA's. The
# control plane and etcd have their own users, components listen only at the host's address, masters are Nodes without
# a role, and no host has an administrator's kubeconfig. Unlike with the roles, kubelets use cgroupfs.
programs:
  - to: /usr/local/bin
    names: [kubelet, kube-proxy, kubectl, containerd, containerd-shim-runc-v2, ctr]
  - to: /usr/local/sbin
    names: [runc]
  - to: /opt/cni/bin
    names: [bridge, host-local, loopback, portmap]
  - to: /usr/local/bin
    names: [kube-apiserver, kube-controller-manager, kube-scheduler]
    hosts: masters
  - to: /usr/local/bin
    names: [etcd, etcdctl]
    hosts: etcd

cas:
  ca:
    certificate: /etc/kubernetes/controller/pki/ca-k8s-apiserver.pem
    key: /etc/kubernetes/controller/pki/ca-k8s-apiserver-key.pem
    name: Kubernetes
    rsa: true
    hosts: masters
    copies: {/etc/kubernetes/worker/pki: nodes}
  etcd:
    certificate: /etc/etcd/ca-etcd.pem
    key: /etc/etcd/ca-etcd-key.pem
    name: etcd
    rsa: true
    hosts: etcd
    copies: {/etc/kubernetes/controller/pki: masters}

certificates:
  - certificate: /etc/kubernetes/controller/pki/cert-k8s-apiserver.pem
    key: /etc/kubernetes/controller/pki/cert-k8s-apiserver-key.pem
    name: k8s-apiserver
    organization: Kubernetes
    sans: "localhost 127.0.0.1 {{ addresses(masters) | join(' ') }} {{ api_service }} {{ api_names }}"
    hosts: masters
  - certificate: /etc/kubernetes/controller/pki/cert-k8s-controller-manager-sa.pem
    key: /etc/kubernetes/controller/pki/cert-k8s-controller-manager-sa-key.pem
    name: k8s-service-accounts
    hosts: masters
  - certificate: /etc/kubernetes/controller/pki/cert-k8s-apiserver-etcd.pem
    key: /etc/kubernetes/controller/pki/cert-k8s-apiserver-etcd-key.pem
    name: etcd-client-k8s-apiserver
    ca: etcd
    hosts: masters
  - certificate: /etc/etcd/cert-etcd-server.pem
    key: /etc/etcd/cert-etcd-server-key.pem
    name: etcd-server
    sans: "localhost 127.0.0.1 {{ addresses(members) | join(' ') }}"
    ca: etcd
    hosts: etcd
  - certificate: /etc/etcd/cert-etcd-peer.pem
    key: /etc/etcd/cert-etcd-peer-key.pem
    name: etcd-peer
    sans: "localhost 127.0.0.1 {{ addresses(members) | join(' ') }}"
    ca: etcd
    hosts: etcd
  # The files have the host's name in the inventory, and the Node has the short one.
  - certificate: "/etc/kubernetes/worker/pki/cert-{{ host.name }}.i.example.pem"
    key: "/etc/kubernetes/worker/pki/cert-{{ host.name }}.i.example-key.pem"
    name: "system:node:{{ host.name }}"
    organization: system:nodes
    sans: "{{ host.name }} {{ host.address }}"

files:
  /etc/hosts:
    hosts: all
    text: |
      127.0.0.1 localhost
      127.0.1.1 {{ host.name }}
      {{ masters[0].address }} scaler.local
  /root/admin.kubeconfig:
    hosts: first_master
    secret: true
    text: "{{ kubeconfig(api, 'admin', 'system:masters') }}"
  /etc/kubernetes/controller/kube-controller-manager/kubeconfig:
    hosts: masters
    secret: true
    text: "{{ kubeconfig(api, 'system:kube-controller-manager', 'system:kube-controller-manager') }}"
  /etc/kubernetes/controller/kube-scheduler/kubeconfig:
    hosts: masters
    secret: true
    text: "{{ kubeconfig(api, 'system:kube-scheduler', 'system:kube-scheduler') }}"
  /etc/kubernetes/worker/kubelet/kubeconfig:
    secret: true
    text: "{{ kubeconfig(api, 'system:node:' ~ host.name, 'system:nodes') }}"
  /etc/kubernetes/worker/kube-proxy/kubeconfig:
    secret: true
    text: "{{ kubeconfig(api, 'system:kube-proxy', 'system:node-proxier') }}"
  /etc/kubernetes/controller/kube-apiserver/encryption-config.yaml:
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
    hosts: etcd
    text: |
      [Service]
      User=etcd
      Group=etcd
      ProtectHome=true
      ProtectSystem=full
      PrivateTmp=true
      {% filter service %}
      /usr/local/bin/etcd
      --name="{{ host.name }}"
      --data-dir="/var/lib/etcd"
      --wal-dir=""
      --quota-backend-bytes="0"
      --listen-client-urls="https://{{ host.address }}:2379,https://127.0.0.1:2379"
      --advertise-client-urls="https://{{ host.address }}:2379"
      --listen-peer-urls="https://{{ host.address }}:2380"
      --initial-advertise-peer-urls="https://{{ host.address }}:2380"
      --initial-cluster="{{ initial_cluster }}"
      --cert-file="/etc/etcd/cert-etcd-server.pem"
      --key-file="/etc/etcd/cert-etcd-server-key.pem"
      --trusted-ca-file="/etc/etcd/ca-etcd.pem"
      --client-cert-auth="true"
      --peer-cert-file="/etc/etcd/cert-etcd-peer.pem"
      --peer-key-file="/etc/etcd/cert-etcd-peer-key.pem"
      --peer-trusted-ca-file="/etc/etcd/ca-etcd.pem"
      --peer-client-cert-auth="true"
      {% endfilter %}
  /etc/systemd/system/kube-apiserver.service:
    hosts: masters
    text: |
      [Service]
      User=k8s
      Group=k8s
      ProtectHome=true
      ProtectSystem=full
      PrivateTmp=true
      {% filter service %}
      /usr/local/bin/kube-apiserver
      --advertise-address={{ host.address }}
      --allow-privileged=true
      --authorization-mode=Node,RBAC
      --bind-address={{ host.address }}
      --client-ca-file=/etc/kubernetes/controller/pki/ca-k8s-apiserver.pem
      --enable-admission-plugins=NodeRestriction
      --encryption-provider-config=/etc/kubernetes/controller/kube-apiserver/encryption-config.yaml
      --etcd-cafile=/etc/kubernetes/controller/pki/ca-etcd.pem
      --etcd-certfile=/etc/kubernetes/controller/pki/cert-k8s-apiserver-etcd.pem
      --etcd-keyfile=/etc/kubernetes/controller/pki/cert-k8s-apiserver-etcd-key.pem
      --etcd-servers={{ etcd_servers }}
      --kubelet-certificate-authority=/etc/kubernetes/controller/pki/ca-k8s-apiserver.pem
      --kubelet-client-certificate=/etc/kubernetes/controller/pki/cert-k8s-apiserver.pem
      --kubelet-client-key=/etc/kubernetes/controller/pki/cert-k8s-apiserver-key.pem
      --kubelet-preferred-address-types=InternalIP,Hostname,ExternalIP
      --runtime-config=api/all=true
      --service-account-issuer=https://{{ masters[0].name }}.i.example:6443
      --service-account-key-file=/etc/kubernetes/controller/pki/cert-k8s-controller-manager-sa.pem
      --service-account-signing-key-file=/etc/kubernetes/controller/pki/cert-k8s-controller-manager-sa-key.pem
      --service-cluster-ip-range={{ service_cidr }}
      --tls-cert-file=/etc/kubernetes/controller/pki/cert-k8s-apiserver.pem
      --tls-private-key-file=/etc/kubernetes/controller/pki/cert-k8s-apiserver-key.pem
      {% endfilter %}
  /etc/systemd/system/kube-controller-manager.service:
    hosts: masters
    text: |
      [Service]
      User=k8s
      Group=k8s
      ProtectHome=true
      ProtectSystem=full
      PrivateTmp=true
      {% filter service %}
      /usr/local/bin/kube-controller-manager
      --allocate-node-cidrs=true
      --bind-address={{ host.address }}
      --client-ca-file=/etc/kubernetes/controller/pki/cert-k8s-apiserver.pem
      --cluster-cidr={{ pod_cidr }}
      --cluster-signing-cert-file=/etc/kubernetes/controller/pki/cert-k8s-apiserver.pem
      --cluster-signing-key-file=/etc/kubernetes/controller/pki/cert-k8s-apiserver-key.pem
      --kubeconfig=/etc/kubernetes/controller/kube-controller-manager/kubeconfig
      --root-ca-file=/etc/kubernetes/controller/pki/ca-k8s-apiserver.pem
      --service-account-private-key-file=/etc/kubernetes/controller/pki/cert-k8s-controller-manager-sa-key.pem
      --service-cluster-ip-range={{ service_cidr }}
      --use-service-account-credentials=true
      {% endfilter %}
  /etc/kubernetes/controller/kube-scheduler/kube-scheduler.yaml:
    hosts: masters
    text: |
      kind: KubeSchedulerConfiguration
      apiVersion: kubescheduler.config.k8s.io/v1
      clientConnection:
        kubeconfig: "/etc/kubernetes/controller/kube-scheduler/kubeconfig"
  /etc/systemd/system/kube-scheduler.service:
    hosts: masters
    text: |
      [Service]
      User=k8s
      Group=k8s
      ProtectHome=true
      ProtectSystem=full
      PrivateTmp=true
      {% filter service %}
      /usr/local/bin/kube-scheduler
      --bind-address={{ host.address }}
      --config=/etc/kubernetes/controller/kube-scheduler/kube-scheduler.yaml
      {% endfilter %}

  /etc/containerd/config.toml:
    text: |
      {% set plugin = 'io.containerd.cri.v1.runtime' if has_containerd_2 else 'io.containerd.grpc.v1.cri' %}
      {% if has_containerd_2 %}
      version = 3
      [plugins.'io.containerd.cri.v1.images'.pinned_images]
        sandbox = '{{ pause_image }}'
      [plugins.'io.containerd.cri.v1.images'.registry]
        config_path = '/etc/containerd/certs.d'
      [plugins.'{{ plugin }}']
      {% else %}
      version = 2
      [plugins.'{{ plugin }}'.registry]
        config_path = '/etc/containerd/certs.d'
      [plugins.'{{ plugin }}']
        sandbox_image = '{{ pause_image }}'
      {% endif %}
        restrict_oom_score_adj = true
      [plugins.'{{ plugin }}'.containerd.runtimes.runc]
        runtime_type = 'io.containerd.runc.v2'
      [plugins.'{{ plugin }}'.containerd.runtimes.runc.options]
        BinaryName = '/usr/local/sbin/runc'
      [plugins.'{{ plugin }}'.cni]
        bin_dir = '/opt/cni/bin'
        conf_dir = '/etc/cni/net.d'
  /etc/systemd/system/containerd.service:
    text: |
      [Service]
      ExecStartPre=-/sbin/modprobe overlay
      Delegate=yes
      KillMode=process
      Type=notify
      {{ service("/usr/local/bin/containerd") }}
  /etc/kubernetes/worker/kubelet/kubelet-config.yaml:
    secret: true
    text: |
      kind: KubeletConfiguration
      apiVersion: kubelet.config.k8s.io/v1beta1
      {% if on_cgroup_v1 %}
      failCgroupV1: false
      {% endif %}
      address: {{ host.address }}
      healthzBindAddress: "{{ host.address }}"
      authentication:
        x509:
          clientCAFile: "/etc/kubernetes/worker/pki/ca-k8s-apiserver.pem"
      clusterDomain: "cluster.local"
      clusterDNS:
        - "{{ cluster_dns }}"
      tlsCertFile: "/etc/kubernetes/worker/pki/cert-{{ host.name }}.i.example.pem"
      tlsPrivateKeyFile: "/etc/kubernetes/worker/pki/cert-{{ host.name }}.i.example-key.pem"
  /etc/systemd/system/kubelet.service:
    text: |
      [Unit]
      Requires=containerd.service network-online.target
      After=containerd.service network-online.target
      [Service]
      WatchdogSec=30s
      {% filter service %}
      /usr/local/bin/kubelet
      --config=/etc/kubernetes/worker/kubelet/kubelet-config.yaml
      --kubeconfig=/etc/kubernetes/worker/kubelet/kubeconfig
      --node-ip={{ host.address }}
      {% endfilter %}
  /etc/kubernetes/worker/kube-proxy/kubeproxy-config.yaml:
    secret: true
    text: |
      kind: KubeProxyConfiguration
      apiVersion: kubeproxy.config.k8s.io/v1alpha1
      conntrack: {maxPerCore: 0, min: 0}
      mode: "{{ proxy_mode }}"
      clusterCIDR: "{{ pod_cidr }}"
      bindAddress: {{ host.address }}
      healthzBindAddress: {{ host.address }}:10256
      iptables: {masqueradeAll: true}
      clientConnection:
        kubeconfig: "/etc/kubernetes/worker/kube-proxy/kubeconfig"
  /etc/systemd/system/kube-proxy.service:
    text: |
      {% filter service %}
      /usr/local/bin/kube-proxy
      --config=/etc/kubernetes/worker/kube-proxy/kubeproxy-config.yaml
      {% endfilter %}

private_directories:
  /etc/kubernetes/worker/kubelet: nodes
  /etc/kubernetes/worker/kube-proxy: nodes

script: |
  {% if host in masters %}
  useradd --system --user-group k8s
  useradd --system --user-group etcd
  chgrp -R k8s /etc/kubernetes/controller
  chgrp -R etcd /etc/etcd
  chmod -R g+rX,o= /etc/kubernetes/controller /etc/etcd
  install -d -m 0700 -o etcd -g etcd /var/lib/etcd
  {% endif %}

kubeconfig: /root/admin.kubeconfig
kubeconfig_stays: false

nodes:
  masters: {}
  workers: {}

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
    - {apiGroup: rbac.authorization.k8s.io, kind: User, name: k8s-apiserver}

control_plane: [etcd, kube-apiserver]
units: [kubelet, kube-proxy]
units_of_masters: [kube-controller-manager, kube-scheduler]
