---
# The layout of cby's documents: three CAs, etcd with a configuration file, dual stack, kubelets that bootstrap with one
# long-lived token, and nginx (kube-nginx) on each host in front of the API servers. Masters have no role label.
programs:
  - to: /usr/local/bin
    names: [kubelet, kube-proxy, containerd, containerd-shim-runc-v2, ctr, runc]
  - to: /opt/cni/bin
    names: [bridge, host-local, loopback, portmap]
  - to: /usr/local/bin
    names: [etcd, etcdctl, kube-apiserver, kube-controller-manager, kube-scheduler, kubectl]
    hosts: masters

dual_stack: true

cas:
  ca: {certificate: /etc/kubernetes/pki/ca.pem, key: /etc/kubernetes/pki/ca-key.pem, name: kubernetes}
  etcd: {certificate: /etc/etcd/ssl/etcd-ca.pem, key: /etc/etcd/ssl/etcd-ca-key.pem, name: etcd}
  front-proxy:
    certificate: /etc/kubernetes/pki/front-proxy-ca.pem
    key: /etc/kubernetes/pki/front-proxy-ca-key.pem
    name: kubernetes

certificates:
  - certificate: /etc/kubernetes/pki/apiserver.pem
    key: /etc/kubernetes/pki/apiserver-key.pem
    name: kube-apiserver
    organization: Kubernetes
    sans: "127.0.0.1 {{ addresses(masters) | join(' ') }} {{ api_service }} {{ api_names }}"
    hosts: masters
  - certificate: /etc/etcd/ssl/etcd.pem
    key: /etc/etcd/ssl/etcd-key.pem
    name: etcd
    organization: etcd
    sans: "127.0.0.1 {{ addresses(masters) | join(' ') }}"
    ca: etcd
    hosts: masters
  - certificate: /etc/kubernetes/pki/front-proxy-client.pem
    key: /etc/kubernetes/pki/front-proxy-client-key.pem
    name: front-proxy-client
    ca: front-proxy
    hosts: masters
  - {certificate: /etc/kubernetes/pki/sa.pub, key: /etc/kubernetes/pki/sa.key, name: service-accounts, hosts: masters}

files:
  /etc/kubernetes/admin.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:8443', 'admin', 'system:masters') }}"
    secret: true
    hosts: masters
  /etc/kubernetes/controller-manager.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:8443', 'system:kube-controller-manager', 'system:kube-controller-manager') }}"
    secret: true
    hosts: masters
  /etc/kubernetes/scheduler.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:8443', 'system:kube-scheduler', 'system:kube-scheduler') }}"
    secret: true
    hosts: masters
  /etc/kubernetes/kube-proxy.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:8443', 'system:kube-proxy', 'system:kube-proxy') }}"
    secret: true
  /etc/kubernetes/bootstrap-kubelet.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:8443', 'tls-bootstrap-token-user', token=token) }}"
    secret: true

  /usr/local/nginx/conf/kube-nginx.conf:
    text: |
      load_module /usr/lib/nginx/modules/ngx_stream_module.so;
      daemon off;
      pid logs/nginx.pid;
      events {}
      stream {
          upstream backend {
              least_conn;
      {% for each in masters %}
              server {{ each.address }}:6443 max_fails=3 fail_timeout=30s;
      {% endfor %}
          }
          server {
              listen 127.0.0.1:8443;
              proxy_connect_timeout 1s;
              proxy_pass backend;
          }
      }
  /usr/local/nginx/logs/error.log:
    text: ""
  /etc/systemd/system/kube-nginx.service:
    text: "{{ service('/usr/sbin/nginx -c /usr/local/nginx/conf/kube-nginx.conf -p /usr/local/nginx') }}"

  /etc/etcd/etcd.config.yml:
    hosts: masters
    text: |
      name: '{{ host.name }}'
      data-dir: /var/lib/etcd
      wal-dir: /var/lib/etcd/wal
      listen-peer-urls: 'https://{{ host.address }}:2380'
      listen-client-urls: 'https://{{ host.address }}:2379,http://127.0.0.1:2379'
      initial-advertise-peer-urls: 'https://{{ host.address }}:2380'
      advertise-client-urls: 'https://{{ host.address }}:2379'
      initial-cluster: '{{ initial_cluster }}'
      initial-cluster-token: 'etcd-lab'
      initial-cluster-state: 'new'
      strict-reconfig-check: false
      {% for side in ('client', 'peer') %}
      {{ side }}-transport-security:
        cert-file: '/etc/etcd/ssl/etcd.pem'
        key-file: '/etc/etcd/ssl/etcd-key.pem'
        client-cert-auth: true
        trusted-ca-file: '/etc/etcd/ssl/etcd-ca.pem'
      {% endfor %}
  /usr/lib/systemd/system/etcd.service:
    hosts: masters
    text: "{{ service('/usr/local/bin/etcd --config-file=/etc/etcd/etcd.config.yml') }}"
  /usr/lib/systemd/system/kube-apiserver.service:
    hosts: masters
    text: |
      {% filter service %}
      /usr/local/bin/kube-apiserver
      --allow-privileged=true
      --advertise-address={{ host.address }}
      --service-cluster-ip-range={{ service_cidr }},fd00:1111::/112
      --etcd-servers={{ etcd_servers }}
      --etcd-cafile=/etc/etcd/ssl/etcd-ca.pem
      --etcd-certfile=/etc/etcd/ssl/etcd.pem
      --etcd-keyfile=/etc/etcd/ssl/etcd-key.pem
      --client-ca-file=/etc/kubernetes/pki/ca.pem
      --tls-cert-file=/etc/kubernetes/pki/apiserver.pem
      --tls-private-key-file=/etc/kubernetes/pki/apiserver-key.pem
      --kubelet-client-certificate=/etc/kubernetes/pki/apiserver.pem
      --kubelet-client-key=/etc/kubernetes/pki/apiserver-key.pem
      --kubelet-preferred-address-types=InternalIP,ExternalIP,Hostname
      --service-account-key-file=/etc/kubernetes/pki/sa.pub
      --service-account-signing-key-file=/etc/kubernetes/pki/sa.key
      --service-account-issuer=https://kubernetes.default.svc.cluster.local
      --enable-admission-plugins=NodeRestriction
      --authorization-mode=Node,RBAC
      --enable-bootstrap-token-auth=true
      --requestheader-client-ca-file=/etc/kubernetes/pki/front-proxy-ca.pem
      --proxy-client-cert-file=/etc/kubernetes/pki/front-proxy-client.pem
      --proxy-client-key-file=/etc/kubernetes/pki/front-proxy-client-key.pem
      --requestheader-allowed-names=aggregator
      --requestheader-username-headers=X-Remote-User
      {% endfilter %}
  /usr/lib/systemd/system/kube-controller-manager.service:
    hosts: masters
    text: |
      {% filter service %}
      /usr/local/bin/kube-controller-manager
      --root-ca-file=/etc/kubernetes/pki/ca.pem
      --cluster-signing-cert-file=/etc/kubernetes/pki/ca.pem
      --cluster-signing-key-file=/etc/kubernetes/pki/ca-key.pem
      --service-account-private-key-file=/etc/kubernetes/pki/sa.key
      --kubeconfig=/etc/kubernetes/controller-manager.kubeconfig
      --use-service-account-credentials=true
      --allocate-node-cidrs=true
      --service-cluster-ip-range={{ service_cidr }},fd00:1111::/112
      --cluster-cidr={{ pod_cidr }},{{ pod_cidr6 }}
      --node-cidr-mask-size-ipv4=24
      --node-cidr-mask-size-ipv6=120
      {% endfilter %}
  /usr/lib/systemd/system/kube-scheduler.service:
    hosts: masters
    text: "{{ service('/usr/local/bin/kube-scheduler --kubeconfig=/etc/kubernetes/scheduler.kubeconfig') }}"

  /etc/kubernetes/kubelet-conf.yml:
    text: |
      apiVersion: kubelet.config.k8s.io/v1beta1
      kind: KubeletConfiguration
      authentication:
        anonymous:
          enabled: true
        x509:
          clientCAFile: /etc/kubernetes/pki/ca.pem
      authorization:
        mode: AlwaysAllow
      clusterDNS:
      - {{ cluster_dns }}
      clusterDomain: cluster.local
      {% if on_cgroup_v1 %}
      failCgroupV1: false
      {% endif %}
      rotateCertificates: true
  /usr/lib/systemd/system/kubelet.service:
    text: |
      {% filter service %}
      /usr/local/bin/kubelet
      --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.kubeconfig
      --kubeconfig=/etc/kubernetes/kubelet.kubeconfig
      --config=/etc/kubernetes/kubelet-conf.yml
      --node-labels=node.kubernetes.io/node=
      --node-ip={{ host.address }},{{ host.address6 }}
      {% endfilter %}
  /etc/kubernetes/kube-proxy.yaml:
    text: |
      apiVersion: kubeproxy.config.k8s.io/v1alpha1
      kind: KubeProxyConfiguration
      clientConnection:
        kubeconfig: /etc/kubernetes/kube-proxy.kubeconfig
      clusterCIDR: {{ pod_cidr }},{{ pod_cidr6 }}
      conntrack: {maxPerCore: 0, min: 0}
      mode: "{{ proxy_mode }}"
  /usr/lib/systemd/system/kube-proxy.service:
    text: "{{ service('/usr/local/bin/kube-proxy --config=/etc/kubernetes/kube-proxy.yaml') }}"

nodes:
  masters: {labels: {node.kubernetes.io/node: ""}}
  workers: {labels: {node.kubernetes.io/node: ""}}

objects: |
  apiVersion: v1
  kind: Secret
  type: bootstrap.kubernetes.io/token
  metadata: {name: "bootstrap-token-{{ token[:6] }}", namespace: kube-system}
  stringData: {token-id: "{{ token[:6] }}", token-secret: "{{ token[7:] }}", usage-bootstrap-authentication: "true"}
  {% for name, role, group in (
    ('kubelet-bootstrap', 'system:node-bootstrapper', 'system:bootstrappers'),
    ('node-autoapprove-bootstrap', 'system:certificates.k8s.io:certificatesigningrequests:nodeclient', 'system:bootstrappers'),
    ('node-autoapprove-rotation', 'system:certificates.k8s.io:certificatesigningrequests:selfnodeclient', 'system:nodes')) %}
  ---
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: {{ name }}}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "{{ role }}"}
  subjects:
    - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "{{ group }}"}
  {% endfor %}

kubeconfig: /etc/kubernetes/admin.kubeconfig
control_plane: [etcd, kube-apiserver, kube-nginx]
units: [kube-nginx, kubelet, kube-proxy]
units_of_masters: [kube-controller-manager, kube-scheduler]
