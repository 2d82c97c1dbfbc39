---
# The cluster's variables, for all roles. The inventory overrides them.
api_server_port: 6443
bin_dir: /usr/local/bin
bird_dir: /usr/sbin
cgroup_driver: systemd
cluster_domain: cluster.local
cni: routed
cni_as_number: 64512
cni_reflector: false
cni_routing: static
# Whether a master has an etcd member. False if etcd runs on its own hosts.
etcd_wanted: true
cni_bin_dir: /opt/cni/bin
kubernetes_arch: amd64
# With a VIP, listen on all addresses: the load balancer must answer at the VIP before and after Keepalived moves it.
# Also on a host with another address or a name for SSH, since administrators may reach only that one.
lb_bind: "{{ '*' if vip or (node_ip != ansible_host and ':' not in node_ip) else node_ip }}:{{ api_endpoint | split(':') | last }}"
loadbalancer: haproxy
local_api_port: 6443
node_ip: >-
  {{ ip | default(ansible_host if ansible_host is match('[0-9.]+$|.*:')
  else undef(hint=inventory_hostname ~ ' has only a DNS name: set node_ip to its address in the cluster')) }}
node_ip6: "{{ undef(hint=inventory_hostname ~ ' is dual-stack: set its node_ip6') if ',' in pod_cidr else '' }}"
node_name: "{{ inventory_hostname | lower | trim('.') }}"
operating_system: debian
overwrite_files: []
runtime_source: distribution
pause_image: registry.k8s.io/pause:3.9
pod_cidr_node_mask: 24
pod_cidr_node_mask_ipv6: 64
vip: ""
vrrp_router_id: 117

# Directories for plugins that the kubelet and containerd create. They are removed with the node if they are empty.
_created_by_node: [/usr/libexec/kubernetes/kubelet-plugins/volume/exec, /opt/containerd/bin, /opt/containerd/lib]

# Directories to which units and network daemons write. What they add is removed when the host leaves the cluster.
_filled:
  # Not the distribution's own directory of CNI plugins, in which its packages install files.
  network: >-
    {{ ['/var/lib/calico', '/var/log/calico', '/run/calico', '/run/nodeagent', '/run/flannel', '/run/cilium',
    '/var/lib/cilium'] + ([] if cni_bin_dir == _operating_systems[operating_system].cni_dir else [cni_bin_dir]) }}
  worker:
    - /var/lib/kubelet
    - /var/lib/kube-proxy
    - /etc/cni/net.d
    - /var/lib/cni
    - /var/log/containers
    - /var/log/pods
  master:
    - /var/lib/etcd
    - /etc/etcd
    - /var/log/kubernetes
  etcd:
    - /var/lib/etcd
    - /etc/etcd

# Names of packages and paths for each distribution. Debian's are tested on real hosts. The others are the names that
# those distributions use; they have only been rendered.
_operating_systems:
  debian:
    name: Debian
    ids: [debian, ubuntu]
    install: [apt-get, install, --yes]
    packages:
      containerd: [containerd, runc]
      runc: [runc]
      cni_plugins: [containernetworking-plugins]
      conntrack: [conntrack]
      socat: [socat]
      ipset: [ipset]
      ipvsadm: [ipvsadm]
      iptables: [iptables]
      nft: [nftables]
      haproxy: [haproxy]
      nginx: [nginx-light, libnginx-mod-stream]
      keepalived: [keepalived]
      bird: [bird2]
      ca_certificates: [ca-certificates]
    cni_dir: /usr/lib/cni
    ctr: /usr/bin/ctr
    ca_trust: /usr/local/share/ca-certificates
    ca_trust_command: [update-ca-certificates]
    nginx_user: www-data
    nginx_modules: /etc/nginx/modules-enabled/*.conf
  rhel:
    name: the RHEL family
    ids: [rhel, centos, rocky, almalinux, ol, fedora]
    install: [dnf, install, --assumeyes]
    packages:
      # Not in RHEL itself: from Docker's repository, which has runc in the same package.
      containerd: [containerd.io]
      runc: [runc]
      cni_plugins: [containernetworking-plugins]
      conntrack: [conntrack-tools]
      socat: [socat]
      ipset: [ipset]
      ipvsadm: [ipvsadm]
      iptables: [iptables]
      nft: [nftables]
      haproxy: [haproxy]
      nginx: [nginx, nginx-mod-stream]
      keepalived: [keepalived]
      bird: [bird]
      ca_certificates: [ca-certificates]
    cni_dir: /usr/libexec/cni
    ctr: /usr/bin/ctr
    ca_trust: /etc/pki/ca-trust/source/anchors
    ca_trust_command: [update-ca-trust, extract]
    nginx_user: nginx
    nginx_modules: /usr/share/nginx/modules/*.conf
  openeuler:
    name: openEuler
    ids: [openeuler]
    install: [dnf, install, --assumeyes]
    packages:
      containerd: [containerd, runc]
      runc: [runc]
      cni_plugins: [containernetworking-plugins]
      conntrack: [conntrack-tools]
      socat: [socat]
      ipset: [ipset]
      ipvsadm: [ipvsadm]
      iptables: [iptables]
      nft: [nftables]
      haproxy: [haproxy]
      nginx: [nginx, nginx-mod-stream]
      keepalived: [keepalived]
      bird: [bird]
      ca_certificates: [ca-certificates]
    cni_dir: /usr/libexec/cni
    ctr: /usr/bin/ctr
    ca_trust: /etc/pki/ca-trust/source/anchors
    ca_trust_command: [update-ca-trust, extract]
    nginx_user: nginx
    nginx_modules: /usr/share/nginx/modules/*.conf
  # The server edition. The desktop edition has the same name but is based on Debian: set operating_system there.
  kylin:
    name: Kylin
    ids: [kylin]
    install: [dnf, install, --assumeyes]
    packages:
      containerd: [containerd, runc]
      runc: [runc]
      cni_plugins: [containernetworking-plugins]
      conntrack: [conntrack-tools]
      socat: [socat]
      ipset: [ipset]
      ipvsadm: [ipvsadm]
      iptables: [iptables]
      nft: [nftables]
      haproxy: [haproxy]
      nginx: [nginx, nginx-mod-stream]
      keepalived: [keepalived]
      bird: [bird]
      ca_certificates: [ca-certificates]
    cni_dir: /usr/libexec/cni
    ctr: /usr/bin/ctr
    ca_trust: /etc/pki/ca-trust/source/anchors
    ca_trust_command: [update-ca-trust, extract]
    nginx_user: nginx
    nginx_modules: /usr/share/nginx/modules/*.conf
