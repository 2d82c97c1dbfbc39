---
# The layout of many tutorials: everything in /opt/kubernetes and /opt/etcd, units of two lines with their flags in
# environment files, a CA of its own for etcd, which listens on the host's address only, and kubeconfigs that name files.
programs:
  - to: /opt/kubernetes/bin
    names: [kubelet, kube-proxy]
  - to: /usr/bin
    names: [kubectl]
  - to: /usr/bin
    names: [containerd, containerd-shim-runc-v2, ctr, runc]
    runtime: containerd
  - to: /usr/bin
    names: [docker, docker-proxy, dockerd]
    runtime: docker
  - to: /opt/cni/bin
    names: [bridge, host-local, loopback, portmap]
  - to: /opt/kubernetes/bin
    names: [kube-apiserver, kube-controller-manager, kube-scheduler]
    hosts: masters
  - to: /opt/etcd/bin
    names: [etcd, etcdctl]
    hosts: etcd

cas:
  ca: {certificate: /opt/kubernetes/ssl/ca.pem, key: /opt/kubernetes/ssl/ca-key.pem, name: kubernetes}
  etcd: {certificate: /opt/etcd/ssl/ca.pem, key: /opt/etcd/ssl/ca-key.pem, name: etcd CA}

certificates:
  - certificate: /opt/kubernetes/ssl/server.pem
    key: /opt/kubernetes/ssl/server-key.pem
    name: kubernetes
    organization: k8s
    sans: "127.0.0.1 {{ addresses(masters) | join(' ') }} {{ api_service }} {{ api_names }}"
    hosts: masters
  - certificate: /opt/kubernetes/ssl/admin.pem
    key: /opt/kubernetes/ssl/admin-key.pem
    name: admin
    organization: system:masters
    hosts: masters
  - certificate: /opt/kubernetes/ssl/kube-controller-manager.pem
    key: /opt/kubernetes/ssl/kube-controller-manager-key.pem
    name: system:kube-controller-manager
    organization: system:masters
    hosts: masters
  - certificate: /opt/kubernetes/ssl/kube-scheduler.pem
    key: /opt/kubernetes/ssl/kube-scheduler-key.pem
    name: system:kube-scheduler
    organization: system:masters
    hosts: masters
  - certificate: /opt/kubernetes/ssl/kube-proxy.pem
    key: /opt/kubernetes/ssl/kube-proxy-key.pem
    name: system:kube-proxy
    organization: k8s
  - certificate: /opt/etcd/ssl/server.pem
    key: /opt/etcd/ssl/server-key.pem
    name: etcd
    sans: "{{ addresses(members) | join(' ') }}"
    ca: etcd
    hosts: all

files:
  /root/.kube/config:
    text: "{{ kubeconfig_of_files(api, '/opt/kubernetes/ssl/ca.pem', '/opt/kubernetes/ssl/admin') }}"
    hosts: masters
  /opt/kubernetes/cfg/kube-controller-manager.kubeconfig:
    text: "{{ kubeconfig_of_files(api, '/opt/kubernetes/ssl/ca.pem', '/opt/kubernetes/ssl/kube-controller-manager') }}"
    hosts: masters
  /opt/kubernetes/cfg/kube-scheduler.kubeconfig:
    text: "{{ kubeconfig_of_files(api, '/opt/kubernetes/ssl/ca.pem', '/opt/kubernetes/ssl/kube-scheduler') }}"
    hosts: masters
  /opt/kubernetes/cfg/kube-proxy.kubeconfig:
    text: "{{ kubeconfig_of_files(api, '/opt/kubernetes/ssl/ca.pem', '/opt/kubernetes/ssl/kube-proxy') }}"
  /opt/kubernetes/cfg/bootstrap.kubeconfig:
    text: |
      apiVersion: v1
      kind: Config
      clusters:
      - {name: kubernetes, cluster: {server: "{{ api }}", certificate-authority: /opt/kubernetes/ssl/ca.pem}}
      users:
      - {name: kubelet-bootstrap, user: {token: c47ffb939f5ca36231d9e3121a252940}}
      contexts:
      - {name: default, context: {cluster: kubernetes, user: kubelet-bootstrap}}
      current-context: default
    secret: true
  /opt/kubernetes/cfg/token.csv:
    text: |
      c47ffb939f5ca36231d9e3121a252940,kubelet-bootstrap,10001,"system:node-bootstrapper"
    secret: true
    hosts: masters

  /opt/etcd/cfg/etcd.conf:
    hosts: etcd
    text: |
      #[Member]
      ETCD_NAME="{{ host.name }}"
      ETCD_DATA_DIR="/var/lib/etcd/default.etcd"
      ETCD_LISTEN_PEER_URLS="https://{{ host.address }}:2380"
      ETCD_LISTEN_CLIENT_URLS="https://{{ host.address }}:2379"

      #[Clustering]
      ETCD_INITIAL_ADVERTISE_PEER_URLS="https://{{ host.address }}:2380"
      ETCD_ADVERTISE_CLIENT_URLS="https://{{ host.address }}:2379"
      ETCD_INITIAL_CLUSTER="{% for each in members %}{{ each.name }}=https://{{ each.address }}:2380{{ '' if loop.last else ',' }}{% endfor %}"
      ETCD_INITIAL_CLUSTER_TOKEN="etcd-cluster"
      ETCD_INITIAL_CLUSTER_STATE="new"
  /usr/lib/systemd/system/etcd.service:
    hosts: etcd
    text: |
      [Unit]
      Description=etcd
      After=network-online.target

      [Service]
      Type=notify
      EnvironmentFile=/opt/etcd/cfg/etcd.conf
      ExecStart=/opt/etcd/bin/etcd \
        --cert-file=/opt/etcd/ssl/server.pem \
        --key-file=/opt/etcd/ssl/server-key.pem \
        --peer-cert-file=/opt/etcd/ssl/server.pem \
        --peer-key-file=/opt/etcd/ssl/server-key.pem \
        --trusted-ca-file=/opt/etcd/ssl/ca.pem \
        --peer-trusted-ca-file=/opt/etcd/ssl/ca.pem \
        --logger=zap
      Restart=on-failure
      RestartSec=3
      LimitNOFILE=65536

      [Install]
      WantedBy=multi-user.target

  /opt/kubernetes/cfg/kube-apiserver.conf:
    hosts: masters
    text: |
      KUBE_APISERVER_OPTS="--v=2 \
      --etcd-servers={% for each in members %}https://{{ each.address }}:2379{{ '' if loop.last else ',' }}{% endfor %} \
      --bind-address={{ host.address }} \
      --secure-port=6443 \
      --advertise-address={{ host.address }} \
      --allow-privileged=true \
      --service-cluster-ip-range={{ service_cidr }} \
      --enable-admission-plugins=NodeRestriction \
      --authorization-mode=RBAC,Node \
      --enable-bootstrap-token-auth=true \
      --token-auth-file=/opt/kubernetes/cfg/token.csv \
      --service-node-port-range=30000-32767 \
      --kubelet-client-certificate=/opt/kubernetes/ssl/server.pem \
      --kubelet-client-key=/opt/kubernetes/ssl/server-key.pem \
      --tls-cert-file=/opt/kubernetes/ssl/server.pem \
      --tls-private-key-file=/opt/kubernetes/ssl/server-key.pem \
      --client-ca-file=/opt/kubernetes/ssl/ca.pem \
      --service-account-key-file=/opt/kubernetes/ssl/ca-key.pem \
      --service-account-issuer=api \
      --service-account-signing-key-file=/opt/kubernetes/ssl/ca-key.pem \
      --etcd-cafile=/opt/etcd/ssl/ca.pem \
      --etcd-certfile=/opt/etcd/ssl/server.pem \
      --etcd-keyfile=/opt/etcd/ssl/server-key.pem \
      --requestheader-client-ca-file=/opt/kubernetes/ssl/ca.pem \
      --proxy-client-cert-file=/opt/kubernetes/ssl/server.pem \
      --proxy-client-key-file=/opt/kubernetes/ssl/server-key.pem \
      --requestheader-allowed-names=kubernetes \
      --requestheader-extra-headers-prefix=X-Remote-Extra- \
      --requestheader-group-headers=X-Remote-Group \
      --requestheader-username-headers=X-Remote-User \
      --enable-aggregator-routing=true"
  /opt/kubernetes/cfg/kube-controller-manager.conf:
    hosts: masters
    text: |
      KUBE_CONTROLLER_MANAGER_OPTS="--v=2 \
      --leader-elect=true \
      --kubeconfig=/opt/kubernetes/cfg/kube-controller-manager.kubeconfig \
      --bind-address=127.0.0.1 \
      --allocate-node-cidrs=true \
      --cluster-cidr={{ pod_cidr }} \
      --service-cluster-ip-range={{ service_cidr }} \
      --cluster-signing-cert-file=/opt/kubernetes/ssl/ca.pem \
      --cluster-signing-key-file=/opt/kubernetes/ssl/ca-key.pem \
      --root-ca-file=/opt/kubernetes/ssl/ca.pem \
      --service-account-private-key-file=/opt/kubernetes/ssl/ca-key.pem \
      --cluster-signing-duration=87600h0m0s"
  /opt/kubernetes/cfg/kube-scheduler.conf:
    hosts: masters
    text: |
      KUBE_SCHEDULER_OPTS="--v=2 \
      --leader-elect \
      --kubeconfig=/opt/kubernetes/cfg/kube-scheduler.kubeconfig \
      --bind-address=127.0.0.1"
  /opt/kubernetes/cfg/kubelet.conf:
    text: |
      KUBELET_OPTS="--v=2 \
      --hostname-override={{ host.name }} \
      --kubeconfig=/opt/kubernetes/cfg/kubelet.kubeconfig \
      --bootstrap-kubeconfig=/opt/kubernetes/cfg/bootstrap.kubeconfig \
      --config=/opt/kubernetes/cfg/kubelet-config.yml \
      {% if runtime == 'docker' %}
      --network-plugin=cni \
      --pod-infra-container-image={{ pause_image }} \
      {% endif %}
      --cert-dir=/opt/kubernetes/ssl"
  /opt/kubernetes/cfg/kubelet-config.yml:
    text: |
      kind: KubeletConfiguration
      apiVersion: kubelet.config.k8s.io/v1beta1
      address: 0.0.0.0
      port: 10250
      readOnlyPort: 10255
      cgroupDriver: cgroupfs
      clusterDNS:
      - {{ cluster_dns }}
      clusterDomain: cluster.local
      {% if runtime == 'containerd' %}
      containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
      {% if on_cgroup_v1 %}
      failCgroupV1: false
      {% endif %}
      {% endif %}
      failSwapOn: false
      authentication:
        anonymous:
          enabled: false
        webhook:
          cacheTTL: 2m0s
          enabled: true
        x509:
          clientCAFile: /opt/kubernetes/ssl/ca.pem
      authorization:
        mode: Webhook
      maxPods: 110
  /opt/kubernetes/cfg/kube-proxy.conf:
    text: |
      KUBE_PROXY_OPTS="--v=2 \
      --config=/opt/kubernetes/cfg/kube-proxy-config.yml"
  /opt/kubernetes/cfg/kube-proxy-config.yml:
    text: |
      kind: KubeProxyConfiguration
      apiVersion: kubeproxy.config.k8s.io/v1alpha1
      bindAddress: 0.0.0.0
      metricsBindAddress: {{ host.address }}:10249
      clientConnection:
        kubeconfig: /opt/kubernetes/cfg/kube-proxy.kubeconfig
      conntrack:
        maxPerCore: 0
        min: 0
      hostnameOverride: {{ host.name }}
      clusterCIDR: {{ pod_cidr }}
      {% if proxy_mode != 'iptables' %}
      mode: {{ proxy_mode }}
      {% endif %}
  /usr/lib/systemd/system/kube-apiserver.service:
    hosts: masters
    text: |
      [Unit]
      Description=Kubernetes API Server

      [Service]
      EnvironmentFile=/opt/kubernetes/cfg/kube-apiserver.conf
      ExecStart=/opt/kubernetes/bin/kube-apiserver $KUBE_APISERVER_OPTS
      Restart=on-failure
      RestartSec=3

      [Install]
      WantedBy=multi-user.target
  /usr/lib/systemd/system/kube-controller-manager.service:
    hosts: masters
    text: |
      [Unit]
      Description=Kubernetes Controller Manager

      [Service]
      EnvironmentFile=/opt/kubernetes/cfg/kube-controller-manager.conf
      ExecStart=/opt/kubernetes/bin/kube-controller-manager $KUBE_CONTROLLER_MANAGER_OPTS
      Restart=on-failure
      RestartSec=3

      [Install]
      WantedBy=multi-user.target
  /usr/lib/systemd/system/kube-scheduler.service:
    hosts: masters
    text: |
      [Unit]
      Description=Kubernetes Scheduler

      [Service]
      EnvironmentFile=/opt/kubernetes/cfg/kube-scheduler.conf
      ExecStart=/opt/kubernetes/bin/kube-scheduler $KUBE_SCHEDULER_OPTS
      Restart=on-failure
      RestartSec=3

      [Install]
      WantedBy=multi-user.target
  /usr/lib/systemd/system/kubelet.service:
    text: |
      [Unit]
      Description=Kubernetes Kubelet

      [Service]
      EnvironmentFile=/opt/kubernetes/cfg/kubelet.conf
      ExecStart=/opt/kubernetes/bin/kubelet $KUBELET_OPTS
      Restart=on-failure
      RestartSec=3

      [Install]
      WantedBy=multi-user.target
  /usr/lib/systemd/system/kube-proxy.service:
    text: |
      [Unit]
      Description=Kubernetes Proxy

      [Service]
      EnvironmentFile=/opt/kubernetes/cfg/kube-proxy.conf
      ExecStart=/opt/kubernetes/bin/kube-proxy $KUBE_PROXY_OPTS
      Restart=on-failure
      RestartSec=3

      [Install]
      WantedBy=multi-user.target

  /etc/nginx/nginx.conf:
    hosts: balancers
    text: |
      pid /run/nginx.pid;
      include /etc/nginx/modules-enabled/*.conf;
      events {}
      stream {
          include /etc/nginx/k8s.conf;
      }
      http {
          server { listen 80; return 200 "another site"; }
      }
  /etc/nginx/k8s.conf:
    hosts: balancers
    text: |
      upstream k8s-apiserver {
      {% for each in masters %}
          server {{ each.address }}:6443;  # {{ each.name }}
      {% endfor %}
      }
      server {
          listen {{ api_port }};
          proxy_connect_timeout 300ms;
          proxy_pass k8s-apiserver;
      }
  /etc/keepalived/keepalived.conf:
    hosts: balancers
    text: |
      vrrp_instance VI_1 {
          interface host0
          virtual_router_id 51
          priority 100
          authentication {
              auth_type PASS
              auth_pass 1111
          }
          virtual_ipaddress {
              {{ endpoint }}/24
          }
      }

options: [--vip, --etcd, --runtime, --vm]
balancer_units: [nginx, keepalived]

nodes:
  masters: {}
  workers: {}

objects: |
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: kubelet-bootstrap}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:node-bootstrapper"}
  subjects:
    - {apiGroup: rbac.authorization.k8s.io, kind: User, name: kubelet-bootstrap}
  ---
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: node-client-auto-approve-csr}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:certificates.k8s.io:certificatesigningrequests:nodeclient"}
  subjects:
    - {apiGroup: rbac.authorization.k8s.io, kind: User, name: kubelet-bootstrap}
  ---
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: apiserver-to-kubelet}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kubelet-api-admin"}
  subjects:
    - {apiGroup: rbac.authorization.k8s.io, kind: User, name: kubernetes}

control_plane: [etcd, kube-apiserver]
units: [kubelet, kube-proxy]
units_of_masters: [kube-controller-manager, kube-scheduler]
