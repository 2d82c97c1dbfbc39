---
# Clusters that kubeasz builds: one CA for all, every certificate issued beforehand, no bootstrap tokens, and nginx
# (kube-lb) on each host in front of the API servers. Nodes of masters are cordoned.
programs:
  - to: /opt/kube/bin
    names: [kubelet, kube-proxy, kubectl]
  - to: /opt/kube/bin/containerd-bin
    names: [containerd, containerd-shim-runc-v2, ctr, runc]
  - to: /opt/kube/bin
    names: [bridge, host-local, loopback, portmap]
  - to: /opt/kube/bin
    names: [etcd, etcdctl, kube-apiserver, kube-controller-manager, kube-scheduler]
    hosts: masters

cas:
  ca: {certificate: /etc/kubernetes/ssl/ca.pem, key: /etc/kubernetes/ssl/ca-key.pem, name: kubernetes-ca}

certificates:
  - certificate: /etc/kubernetes/ssl/kubernetes.pem
    key: /etc/kubernetes/ssl/kubernetes-key.pem
    name: kubernetes
    organization: k8s
    sans: "127.0.0.1 {{ addresses(masters) | join(' ') }} {{ api_service }} {{ api_names }}"
    hosts: masters
  - certificate: /etc/kubernetes/ssl/etcd.pem
    key: /etc/kubernetes/ssl/etcd-key.pem
    name: etcd
    organization: k8s
    sans: "127.0.0.1 {{ addresses(masters) | join(' ') }}"
    hosts: masters
  - certificate: /etc/kubernetes/ssl/aggregator-proxy.pem
    key: /etc/kubernetes/ssl/aggregator-proxy-key.pem
    name: aggregator
    organization: k8s
    hosts: masters
  - certificate: /etc/kubernetes/ssl/kubelet.pem
    key: /etc/kubernetes/ssl/kubelet-key.pem
    name: "system:node:{{ host.name }}"
    organization: system:nodes
    sans: "127.0.0.1 {{ host.address }} {{ host.name }}"

files:
  /root/.kube/config:
    text: "{{ kubeconfig('https://' ~ masters[0].address ~ ':6443', 'admin', 'system:masters') }}"
    secret: true
  /etc/kubernetes/kubelet.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:6443', 'system:node:' ~ host.name, 'system:nodes') }}"
    secret: true
  /etc/kubernetes/kube-proxy.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:6443', 'system:kube-proxy', 'k8s') }}"
    secret: true
  /etc/kubernetes/kube-controller-manager.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:6443', 'system:kube-controller-manager', 'system:kube-controller-manager') }}"
    secret: true
    hosts: masters
  /etc/kubernetes/kube-scheduler.kubeconfig:
    text: "{{ kubeconfig('https://127.0.0.1:6443', 'system:kube-scheduler', 'system:kube-scheduler') }}"
    secret: true
    hosts: masters

  /etc/kube-lb/conf/kube-lb.conf:
    text: |
      load_module /usr/lib/nginx/modules/ngx_stream_module.so;
      user root;
      worker_processes 1;
      pid /etc/kube-lb/logs/nginx.pid;
      error_log /etc/kube-lb/logs/error.log warn;
      events {
          worker_connections 1000;
      }
      stream {
          upstream backend {
      {% for each in masters %}
              server {{ each.address }}:6443 max_fails=2 fail_timeout=3s;
      {% endfor %}
          }
          server {
              listen 127.0.0.1:6443;
              proxy_connect_timeout 1s;
              proxy_pass backend;
          }
      }
  /etc/kube-lb/logs/error.log:
    text: ""
  /etc/systemd/system/kube-lb.service:
    text: |
      [Unit]
      Description=nginx in front of the API servers
      After=network-online.target

      [Service]
      Type=forking
      ExecStart=/usr/sbin/nginx -c /etc/kube-lb/conf/kube-lb.conf -p /etc/kube-lb
      ExecReload=/usr/sbin/nginx -c /etc/kube-lb/conf/kube-lb.conf -p /etc/kube-lb -s reload
      PrivateTmp=true
      Restart=always
      RestartSec=3

      [Install]
      WantedBy=multi-user.target

  /etc/systemd/system/etcd.service:
    hosts: masters
    text: |
      [Unit]
      Description=etcd
      After=network-online.target

      [Service]
      Type=notify
      WorkingDirectory=/var/lib/etcd
      ExecStart=/opt/kube/bin/etcd \
        --name=etcd-{{ host.address }} \
        --cert-file=/etc/kubernetes/ssl/etcd.pem \
        --key-file=/etc/kubernetes/ssl/etcd-key.pem \
        --peer-cert-file=/etc/kubernetes/ssl/etcd.pem \
        --peer-key-file=/etc/kubernetes/ssl/etcd-key.pem \
        --trusted-ca-file=/etc/kubernetes/ssl/ca.pem \
        --peer-trusted-ca-file=/etc/kubernetes/ssl/ca.pem \
        --initial-advertise-peer-urls=https://{{ host.address }}:2380 \
        --listen-peer-urls=https://{{ host.address }}:2380 \
        --listen-client-urls=https://{{ host.address }}:2379,http://127.0.0.1:2379 \
        --advertise-client-urls=https://{{ host.address }}:2379 \
        --initial-cluster-token=etcd-cluster-0 \
        --initial-cluster={% for each in masters %}etcd-{{ each.address }}=https://{{ each.address }}:2380{{ '' if loop.last else ',' }}{% endfor %} \
        --initial-cluster-state=new \
        --data-dir=/var/lib/etcd \
        --auto-compaction-mode=periodic \
        --auto-compaction-retention=1 \
        --max-request-bytes=10485760 \
        --quota-backend-bytes=8589934592
      Restart=always
      RestartSec=3
      LimitNOFILE=65536

      [Install]
      WantedBy=multi-user.target

  /etc/systemd/system/kube-apiserver.service:
    hosts: masters
    text: |
      [Unit]
      Description=Kubernetes API server
      After=network-online.target

      [Service]
      Type=notify
      ExecStart=/opt/kube/bin/kube-apiserver \
        --allow-privileged=true \
        --anonymous-auth=false \
        --api-audiences=api,istio-ca \
        --authorization-mode=Node,RBAC \
        --bind-address={{ host.address }} \
        --client-ca-file=/etc/kubernetes/ssl/ca.pem \
        --endpoint-reconciler-type=lease \
        --etcd-cafile=/etc/kubernetes/ssl/ca.pem \
        --etcd-certfile=/etc/kubernetes/ssl/kubernetes.pem \
        --etcd-keyfile=/etc/kubernetes/ssl/kubernetes-key.pem \
        --etcd-servers={% for each in masters %}https://{{ each.address }}:2379{{ '' if loop.last else ',' }}{% endfor %} \
        --kubelet-certificate-authority=/etc/kubernetes/ssl/ca.pem \
        --kubelet-client-certificate=/etc/kubernetes/ssl/kubernetes.pem \
        --kubelet-client-key=/etc/kubernetes/ssl/kubernetes-key.pem \
        --secure-port=6443 \
        --service-account-issuer=https://kubernetes.default.svc \
        --service-account-signing-key-file=/etc/kubernetes/ssl/ca-key.pem \
        --service-account-key-file=/etc/kubernetes/ssl/ca.pem \
        --service-cluster-ip-range={{ service_cidr }} \
        --service-node-port-range=30000-32767 \
        --tls-cert-file=/etc/kubernetes/ssl/kubernetes.pem \
        --tls-private-key-file=/etc/kubernetes/ssl/kubernetes-key.pem \
        --requestheader-client-ca-file=/etc/kubernetes/ssl/ca.pem \
        --requestheader-allowed-names="aggregator" \
        --requestheader-extra-headers-prefix=X-Remote-Extra- \
        --requestheader-group-headers=X-Remote-Group \
        --requestheader-username-headers=X-Remote-User \
        --proxy-client-cert-file=/etc/kubernetes/ssl/aggregator-proxy.pem \
        --proxy-client-key-file=/etc/kubernetes/ssl/aggregator-proxy-key.pem \
        --enable-aggregator-routing=true \
        --v=2
      Restart=always
      RestartSec=3
      LimitNOFILE=65536

      [Install]
      WantedBy=multi-user.target

  /etc/systemd/system/kube-controller-manager.service:
    hosts: masters
    text: |
      [Unit]
      Description=Kubernetes controller manager

      [Service]
      ExecStart=/opt/kube/bin/kube-controller-manager \
        --allocate-node-cidrs=true \
        --authentication-kubeconfig=/etc/kubernetes/kube-controller-manager.kubeconfig \
        --authorization-kubeconfig=/etc/kubernetes/kube-controller-manager.kubeconfig \
        --bind-address=0.0.0.0 \
        --cluster-cidr={{ pod_cidr }} \
        --cluster-name=kubernetes \
        --cluster-signing-cert-file=/etc/kubernetes/ssl/ca.pem \
        --cluster-signing-key-file=/etc/kubernetes/ssl/ca-key.pem \
        --kubeconfig=/etc/kubernetes/kube-controller-manager.kubeconfig \
        --leader-elect=true \
        --node-cidr-mask-size=24 \
        --root-ca-file=/etc/kubernetes/ssl/ca.pem \
        --service-account-private-key-file=/etc/kubernetes/ssl/ca-key.pem \
        --service-cluster-ip-range={{ service_cidr }} \
        --use-service-account-credentials=true \
        --v=2
      Restart=always
      RestartSec=3

      [Install]
      WantedBy=multi-user.target

  /etc/systemd/system/kube-scheduler.service:
    hosts: masters
    text: |
      [Unit]
      Description=Kubernetes scheduler

      [Service]
      ExecStart=/opt/kube/bin/kube-scheduler \
        --authentication-kubeconfig=/etc/kubernetes/kube-scheduler.kubeconfig \
        --authorization-kubeconfig=/etc/kubernetes/kube-scheduler.kubeconfig \
        --bind-address=0.0.0.0 \
        --kubeconfig=/etc/kubernetes/kube-scheduler.kubeconfig \
        --leader-elect=true \
        --v=2
      Restart=always
      RestartSec=3

      [Install]
      WantedBy=multi-user.target

  /var/lib/kubelet/config.yaml:
    text: |
      kind: KubeletConfiguration
      apiVersion: kubelet.config.k8s.io/v1beta1
      address: 0.0.0.0
      authentication:
        anonymous:
          enabled: false
        webhook:
          cacheTTL: 2m0s
          enabled: true
        x509:
          clientCAFile: /etc/kubernetes/ssl/ca.pem
      authorization:
        mode: Webhook
      cgroupDriver: cgroupfs
      clusterDNS:
      - {{ cluster_dns }}
      clusterDomain: cluster.local
      containerRuntimeEndpoint: unix:///run/containerd/containerd.sock
      eventBurst: 10
      {% if on_cgroup_v1 %}
      failCgroupV1: false
      {% endif %}
      failSwapOn: true
      maxPods: 110
      readOnlyPort: 0
      resolvConf: /etc/resolv.conf
      tlsCertFile: /etc/kubernetes/ssl/kubelet.pem
      tlsPrivateKeyFile: /etc/kubernetes/ssl/kubelet-key.pem
  /etc/systemd/system/kubelet.service:
    text: |
      [Unit]
      Description=Kubernetes kubelet

      [Service]
      WorkingDirectory=/var/lib/kubelet
      ExecStart=/opt/kube/bin/kubelet \
        --config=/var/lib/kubelet/config.yaml \
        --hostname-override={{ host.name }} \
        --kubeconfig=/etc/kubernetes/kubelet.kubeconfig \
        --root-dir=/var/lib/kubelet \
        --v=2
      Restart=always
      RestartSec=3

      [Install]
      WantedBy=multi-user.target

  /var/lib/kube-proxy/kube-proxy-config.yaml:
    text: |
      kind: KubeProxyConfiguration
      apiVersion: kubeproxy.config.k8s.io/v1alpha1
      bindAddress: 0.0.0.0
      clientConnection:
        kubeconfig: "/etc/kubernetes/kube-proxy.kubeconfig"
      clusterCIDR: "{{ pod_cidr }}"
      conntrack:
        maxPerCore: 0
        min: 0
      healthzBindAddress: 0.0.0.0:10256
      hostnameOverride: "{{ host.name }}"
      metricsBindAddress: 0.0.0.0:10249
      mode: "iptables"
  /etc/systemd/system/kube-proxy.service:
    text: |
      [Unit]
      Description=Kubernetes kube-proxy
      After=network.target

      [Service]
      WorkingDirectory=/var/lib/kube-proxy
      ExecStart=/opt/kube/bin/kube-proxy --config=/var/lib/kube-proxy/kube-proxy-config.yaml
      Restart=always
      RestartSec=3

      [Install]
      WantedBy=multi-user.target

nodes:
  masters: {labels: {kubernetes.io/role: master}, cordoned: true}
  workers: {labels: {kubernetes.io/role: node}}

objects: |
  apiVersion: rbac.authorization.k8s.io/v1
  kind: ClusterRoleBinding
  metadata: {name: kubernetes-crb}
  roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kubelet-api-admin"}
  subjects:
    - {apiGroup: rbac.authorization.k8s.io, kind: User, name: kubernetes}

control_plane: [etcd, kube-apiserver]
units: [kube-lb, node-routes, kubelet, kube-proxy]
units_of_masters: [kube-controller-manager, kube-scheduler]
