---
# Kubernetes the hard way, as most of its forks have it: masters are no Nodes, certificates are issued beforehand and
# named after their hosts, no bootstrap tokens, and each worker's pod CIDR is chosen by hand.
programs:
  - to: /usr/local/bin
    names: [kubelet, kube-proxy, containerd, containerd-shim-runc-v2, ctr, runc]
  - to: /opt/cni/bin
    names: [bridge, host-local, loopback, portmap]
  - to: /usr/local/bin
    names: [etcd, etcdctl, kube-apiserver, kube-controller-manager, kube-scheduler, kubectl]
    hosts: masters

cas:
  ca: {certificate: /var/lib/kubernetes/ca.pem, key: /var/lib/kubernetes/ca-key.pem, name: Kubernetes}

certificates:
  - certificate: /var/lib/kubernetes/kubernetes.pem
    key: /var/lib/kubernetes/kubernetes-key.pem
    name: kubernetes
    organization: Kubernetes
    # As the guide had it from 2023 to 2025. OpenSSL refuses such a server.
    ns_cert_type_client: true
    sans: "127.0.0.1 {{ addresses(masters) | join(' ') }} {{ api_service }} {{ api_names }}"
    hosts: masters
  - certificate: /var/lib/kubernetes/service-account.pem
    key: /var/lib/kubernetes/service-account-key.pem
    name: service-accounts
    hosts: masters
  - certificate: "/var/lib/kubelet/{{ host.name }}.pem"
    key: "/var/lib/kubelet/{{ host.name }}-key.pem"
    name: "system:node:{{ host.name }}"
    organization: system:nodes
    sans: "{{ host.name }} {{ host.address }}"

files:
  /root/admin.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:6443', 'admin', 'system:masters') }}"
    secret: true
    hosts: masters
  /var/lib/kubernetes/kube-controller-manager.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:6443', 'system:kube-controller-manager', 'system:kube-controller-manager') }}"
    secret: true
    hosts: masters
  /var/lib/kubernetes/kube-scheduler.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:6443', 'system:kube-scheduler', 'system:kube-scheduler') }}"
    secret: true
    hosts: masters
  /var/lib/kubelet/kubeconfig:
    text: "{{ kubeconfig(api, 'system:node:' ~ host.name, 'system:nodes') }}"
    secret: true
  /var/lib/kube-proxy/kubeconfig:
    text: "{{ kubeconfig(api, 'system:kube-proxy', 'system:node-proxier') }}"
    secret: true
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
      --name {{ host.name }}
      --cert-file=/var/lib/kubernetes/kubernetes.pem
      --key-file=/var/lib/kubernetes/kubernetes-key.pem
      --peer-cert-file=/var/lib/kubernetes/kubernetes.pem
      --peer-key-file=/var/lib/kubernetes/kubernetes-key.pem
      --trusted-ca-file=/var/lib/kubernetes/ca.pem
      --peer-trusted-ca-file=/var/lib/kubernetes/ca.pem
      --peer-client-cert-auth
      --client-cert-auth
      --initial-advertise-peer-urls https://{{ host.address }}:2380
      --listen-peer-urls https://{{ host.address }}:2380
      --listen-client-urls https://{{ host.address }}:2379,https://127.0.0.1:2379
      --advertise-client-urls https://{{ host.address }}:2379
      --initial-cluster {{ initial_cluster }}
      --initial-cluster-state new
      --data-dir=/var/lib/etcd
      {% endfilter %}
  /etc/systemd/system/kube-apiserver.service:
    hosts: masters
    text: |
      {% filter service %}
      /usr/local/bin/kube-apiserver
      --advertise-address={{ host.address }}
      --allow-privileged=true
      --authorization-mode=Node,RBAC
      --client-ca-file=/var/lib/kubernetes/ca.pem
      --enable-admission-plugins=NodeRestriction
      --etcd-cafile=/var/lib/kubernetes/ca.pem
      --etcd-certfile=/var/lib/kubernetes/kubernetes.pem
      --etcd-keyfile=/var/lib/kubernetes/kubernetes-key.pem
      --etcd-servers={{ etcd_servers }}
      --encryption-provider-config=/var/lib/kubernetes/encryption-config.yaml
      --kubelet-certificate-authority=/var/lib/kubernetes/ca.pem
      --kubelet-client-certificate=/var/lib/kubernetes/kubernetes.pem
      --kubelet-client-key=/var/lib/kubernetes/kubernetes-key.pem
      --service-account-key-file=/var/lib/kubernetes/service-account.pem
      --service-account-signing-key-file=/var/lib/kubernetes/service-account-key.pem
      --service-account-issuer={{ api }}
      --service-cluster-ip-range={{ service_cidr }}
      --tls-cert-file=/var/lib/kubernetes/kubernetes.pem
      --tls-private-key-file=/var/lib/kubernetes/kubernetes-key.pem
      {% endfilter %}
  /etc/systemd/system/kube-controller-manager.service:
    hosts: masters
    text: |
      {% filter service %}
      /usr/local/bin/kube-controller-manager
      --cluster-cidr={{ pod_cidr }}
      --cluster-signing-cert-file=/var/lib/kubernetes/ca.pem
      --cluster-signing-key-file=/var/lib/kubernetes/ca-key.pem
      --kubeconfig=/var/lib/kubernetes/kube-controller-manager.kubeconfig
      --root-ca-file=/var/lib/kubernetes/ca.pem
      --service-account-private-key-file=/var/lib/kubernetes/service-account-key.pem
      --service-cluster-ip-range={{ service_cidr }}
      --use-service-account-credentials=true
      {% endfilter %}
  /etc/systemd/system/kube-scheduler.service:
    hosts: masters
    text: "{{ service('/usr/local/bin/kube-scheduler --kubeconfig=/var/lib/kubernetes/kube-scheduler.kubeconfig') }}"

  /var/lib/kubelet/kubelet-config.yaml:
    text: |
      kind: KubeletConfiguration
      apiVersion: kubelet.config.k8s.io/v1beta1
      authentication:
        x509:
          clientCAFile: "/var/lib/kubernetes/ca.pem"
      clusterDomain: "cluster.local"
      clusterDNS:
        - "{{ cluster_dns }}"
      {% if on_cgroup_v1 %}
      failCgroupV1: false
      {% endif %}
      podCIDR: "{{ host.pod_cidr }}"
      {% if vm %}
      resolvConf: "/run/systemd/resolve/resolv.conf"
      {% endif %}
      tlsCertFile: "/var/lib/kubelet/{{ host.name }}.pem"
      tlsPrivateKeyFile: "/var/lib/kubelet/{{ host.name }}-key.pem"
  /etc/systemd/system/kubelet.service:
    text: |
      {% filter service %}
      /usr/local/bin/kubelet
      --config=/var/lib/kubelet/kubelet-config.yaml
      --kubeconfig=/var/lib/kubelet/kubeconfig
      --register-node=true
      {% endfilter %}
  /var/lib/kube-proxy/kube-proxy-config.yaml:
    text: |
      kind: KubeProxyConfiguration
      apiVersion: kubeproxy.config.k8s.io/v1alpha1
      clientConnection:
        kubeconfig: "/var/lib/kube-proxy/kubeconfig"
      conntrack: {maxPerCore: 0, min: 0}
      mode: "{{ proxy_mode }}"
      # The masters have no routes to pods.
      iptables: {masqueradeAll: true}
      clusterCIDR: "{{ pod_cidr }}"
  /etc/systemd/system/kube-proxy.service:
    text: "{{ service('/usr/local/bin/kube-proxy --config=/var/lib/kube-proxy/kube-proxy-config.yaml') }}"

  /etc/haproxy/haproxy.cfg:
    hosts: balancers
    text: |
      global
          maxconn 1000
      defaults
          mode tcp
          timeout connect 1s
          timeout client 1h
          timeout server 1h
      frontend kubernetes
          bind {{ host.address }}:6443
          default_backend kubernetes-master-nodes
      backend kubernetes-master-nodes
          balance roundrobin
      {% for each in masters %}
          server master-{{ loop.index }} {{ each.address }}:6443 check fall 3 rise 2
      {% endfor %}
      listen ingress
          bind :80
          server ingress-1 {{ masters[0].address }}:30080

options: [--loadbalancer, --vm]
balancer_units: [haproxy]

nodes:
  workers: {pod_cidr: false}

objects: |
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: "system:kube-apiserver"}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kubelet-api-admin"}
  subjects:
    - {apiGroup: rbac.authorization.k8s.io, kind: User, name: kubernetes}

kubeconfig: /root/admin.kubeconfig
control_plane: [etcd, kube-apiserver]
units: [kubelet, kube-proxy]
units_of_masters: [kube-controller-manager, kube-scheduler]
