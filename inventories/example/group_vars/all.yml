---
# All variables of a cluster. Those without a default are set. All others are commented out and show their default.
#
# Variables of the whole cluster, like versions and networks, are refused if they differ between hosts, or if only
# some of the hosts that they concern have them. These may differ by host or group:
# * those below "How hosts are reached";
# * those below "Hosts and components", except kube_apiserver_files, etcd_files, kube_apiserver_cert_sans,
#   etcd_cert_sans, control_plane_may_differ, kube_proxy_mode and kube_proxy_ipvs_scheduler;
# * bird_dir, cni_bin_dir, cni_reflector, containerd_restrict_oom_score_adj, images_ctr, kubernetes_arch,
#   pod_routes_python and prefetch_packages.
#
# Ansible evaluates the values, as for a playbook. Put !unsafe before a value whose braces are meant literally.
# A relative path starts at the inventory's directory (the one with hosts.yml).

# ---- The cluster -----------------------------------------------------------------------------------------------------

# Name of the cluster: in certificates, kubeconfigs, and in the path of journals and locks. Lower case letters, digits,
# '-' and '.', at most 63 characters. Needed. Never changes in a cluster.
cluster_name: example

# Version of Kubernetes that hosts get, three numbers, from 1.20 to 1.37. Needed. New nodes may not be newer than the
# API servers, and at most 2 minors older (3 from 1.28 on). Quote it, so that YAML does not take it for a number.
kubernetes_version: "1.28.15"

# Architecture of the hosts and their binaries: amd64 or arm64. Set it for a host or group where it differs.
# kubernetes_arch: amd64

# Version of etcd, three numbers. Needed.
etcd_version: "3.5.9"

# HOST:PORT at which every client reaches the API: the load balancer's. HOST is an IPv4 address or a name that all hosts
# resolve. Needed. It is in every kubeconfig and certificate, so change it only with scaler set-endpoint.
api_endpoint: 192.0.2.10:6443

# The load balancer for the API servers. With haproxy or nginx, it runs on the hosts of group 'loadbalancers' (the
# distribution's package). With local, HAProxy runs on every worker at 127.0.0.1, and api_endpoint is where this machine
# reaches the API. With external, loadbalancer_command updates your own load balancer. Set it before scaler init.
# scaler adopt writes existing or existing-local, which change only the masters' lines in the files that you have.
# loadbalancer: haproxy

# For an external load balancer: a program on this machine and its arguments. It gets JSON on its standard input, see
# docs/how-to/grow-the-control-plane.md.
# loadbalancer_command: []

# Address that Keepalived moves between the hosts of 'loadbalancers'; then it is also the HOST of api_endpoint. Without it
# no Keepalived is set up. In a running cluster, change it only with scaler set-endpoint.
# vip: 192.0.2.10

# Whether scaler add-master makes each new master a load balancer that can hold the VIP. The option --vip without
# --loadbalancers sets it.
# masters_are_loadbalancers: false

# Keepalived's virtual router id, 1 to 255: unlike that of any other VRRP on the same network.
# vrrp_router_id: 117

# Port of the load balancers on the workers with loadbalancer: local or existing-local.
# local_api_port: 6443

# With loadbalancer: existing-local, whether the masters run that load balancer too. scaler adopt sets it.
# local_balancer_on_masters: true

# Port of each master's own API server in an adopted cluster. scaler adopt sets it.
# api_server_port: 6443

# How scaler queries etcd on the hosts of its members, if another installer set it up: files of these hosts, the
# directory of etcdctl, and whether etcd speaks TLS at 127.0.0.1. in_pod: true takes etcdctl from the member's
# container; quota_bytes is the members' quota-backend-bytes, used if they do not report it. scaler adopt writes it.
# For an etcd without TLS, add plain_http: true. scaler then reads its members, but does not change them.
# etcd_client: {ca: /etc/etcd/pki/ca.crt, certificate: /etc/etcd/pki/server.crt, key: /etc/etcd/pki/server.key, loopback: true}

# Snapshots of etcd that are kept on this machine, in scaler's state directory. One is taken before each change of members.
# etcd_snapshots: 3

# Seconds that a new etcd member may make no progress while it catches up. Then it is removed again.
# etcd_stall_seconds: 300

# Seconds that a run's Lease on the cluster is valid without a renewal. It is renewed six times within this time.
# lease_seconds: 60

# Multiplies all of scaler's built-in timeouts, from 1 to 100. Raise it for slow machines or networks.
# timeout_factor: 1.0

# Seconds to wait for a host that answered in this run and then lost its connection, by a network failure or a reboot.
# Increase it if machines take minutes to boot. The other hosts of the step wait as well.
# reconnect_seconds: 60

# Whether requests to the API go through SSH: always, never, or with auto where a server does not answer directly.
# SCALER_API_TUNNEL overrides it on one machine.
# api_tunnel: auto

# Domain of Services. Change it before scaler init only.
# cluster_domain: cluster.local

# Whether the masters also take ordinary pods. With false their Nodes get a NoSchedule taint.
# Change it for a cluster of one host.
# master_is_worker: false

# Whether nodes reserve processor and memory for the system, and masters for the control plane; kubelet_config changes
# the amounts. Not set: scaler init writes true.
# reserve_resources: null

# The paths, file modes and flags of the hosts: cis or legacy. Not set: scaler init writes cis. Do not change it later.
# scaler_profile: null

# Pools of your own machines. The pool of a host in 'standby' or 'workers' is set in hosts.yml (pool: web); the host
# keeps it when it moves between the two groups. min and max limit the size that scaler scale, a job or an autoscaler
# can request; without max there is no upper limit. Each Node of the pool is registered with its labels and taints,
# written as for kubectl. cpu, memory and resources, like {nvidia.com/gpu: 8, ephemeral-storage: 800Gi}, are the size of
# a machine, for an autoscaler that needs it while the pool has no Node. For example:
# {web: {min: 2, max: 10, labels: {disk: ssd}, taints: ["dedicated=web:NoSchedule"], cpu: 8, memory: 32Gi}, batch: {}}
# A pool, like a host, can also have the power settings of docs/how-to/use-power-and-hooks.md, like power: redfish.
# A pool's kubelet_config, containerd_config, registries, registry_mirrors and worker_files are merged over the others.
# pools: {}

# Seconds that a join waits until the Node has the extended resources of its pool, like nvidia.com/gpu. 0: do not wait.
# pool_resources_seconds: 600

# Programs on this machine that run before and after a host is added, drained or removed, with JSON on their standard
# input, see docs/how-to/use-power-and-hooks.md. For example:
# [{name: cmdb, command: [hooks/cmdb, --site, fra], at: [before-add, after-remove], timeout: 30s}]
# hooks: []

# The sections of an HAProxy or nginx whose server lines follow the workers, see docs/how-to/run-ingress-and-load-balancers.md.
# For example: [{section: ingress}, {section: shop, pool: web, hosts: [edge1, edge2]}]
# worker_backends: []

# The directory of the model from which add-node builds workers, in place of scaler's own files. scaler adopt writes it.
# worker_model: layout/worker

# Whether new masters and etcd members get the files of a running one, in place of scaler's own. scaler adopt sets it.
# masters_from_reference: false

# Whether the masters run a kubelet. Only on adopted clusters can it be false.
# masters_are_nodes: true

# Commands that scaler refuses on this cluster, each with the reason. scaler adopt writes them. With
# masters_from_reference, add-node and the changes of masters and etcd members check whether the reason still exists.
# refused_commands: {}

# The tool that built the cluster: kubeasz, kubespray or kubeadm. scaler adopt sets it. Each change then ends with what
# to change in that tool's inventory. With none, scaler does not mention it.
# installer: ""

# The inventory file of kubeasz or kubespray, like /etc/kubeasz/clusters/prod/hosts. scaler edits it after each change,
# and scaler status compares it with the cluster.
# installer_inventory: null

# ---- The cluster's networks ------------------------------------------------------------------------------------------

# Network of all pods. Needed. Overlaps neither the hosts' network nor any route they have. Never changes in a cluster.
# A dual-stack cluster has a pair here and in service_cidr, IPv4 first: 10.244.0.0/16,fd00:10:244::/56
pod_cidr: 10.244.0.0/16

# Bits of the prefix that each node gets out of pod_cidr, 8 to 128. With 24, a /16 holds 256 nodes of 254 pods.
# As the controller manager's --node-cidr-mask-size; set it before scaler init.
# pod_cidr_node_mask: 24

# The same for the IPv6 network of a pair; at most 16 bits longer than the network's own prefix.
# pod_cidr_node_mask_ipv6: 64

# Network of Services. Needed. Its first address is that of the API. Never changes in a cluster.
# The IPv6 network of a pair is /108 or smaller: 10.96.0.0/16,fd00:10:96::/112
service_cidr: 10.96.0.0/16

# Address of the cluster's DNS Service, inside service_cidr. Kubelets configure it in pods. Needed, even if no DNS runs
# yet.
cluster_dns: 10.96.0.10

# How pods reach each other. routed: the bridge plugin and a route for each other node, for hosts on one link. calico,
# cilium, flannel: the cluster has that network, and scaler reads its configuration from the cluster. none: another
# network, which installs itself on new nodes. docs/reference/inventory.md explains each.
# cni: routed

# Files with the network's objects, as its project publishes them: scaler init applies them as soon as the API answers.
# network_manifests: []

# How routed nodes learn each other's routes. static: from the API. bgp-mesh, bgp-reflector: over BGP with BIRD 2, whose
# package must be on every host. Set it before scaler init.
# cni_routing: static

# Whether traffic that leaves the pod network gets the node's address (cni: routed). Without that, pods reach only hosts
# that have a route back to pod_cidr. Not set: scaler init writes true.
# cni_masquerade: null

# Networks that see the pods' own addresses nevertheless, like [192.0.2.0/24, "2001:db8::/32"].
# cni_masquerade_except: []

# Number of the nodes' own autonomous system with bgp-mesh and bgp-reflector.
# cni_as_number: 64512

# Whether the node is a route reflector, with bgp-reflector or Calico's reflectors. Per host in hosts.yml.
# cni_reflector: false

# Where bird and birdc are on each host (cni_routing: bgp-mesh and bgp-reflector).
# bird_dir: /usr/sbin

# Version of the standard CNI plugins (bridge, host-local, loopback, portmap) to install from the store. Without it none
# are installed, and they must be in cni_bin_dir already. Set it for hosts without the distribution's package.
# cni_plugins_version: "1.1.1"

# Directory with the CNI plugins on each host. Debian's package has them in /usr/lib/cni.
# cni_bin_dir: /opt/cni/bin

# Python on the host that runs pod-routes (cni: routed). 3.6 or newer.
# pod_routes_python: /usr/bin/python3

# ---- Binaries --------------------------------------------------------------------------------------------------------

# Where binaries come from. A directory <component>/v<version>/linux-<arch>/<file> on this machine, or an http(s) address
# from which <address>/v<version>/bin/linux/<arch>/<file> is fetched into scaler's cache. With the default
# address, etcd, containerd, runc and the CNI plugins come from their releases on GitHub.
# binaries: https://dl.k8s.io/release

# File with the SHA-256 of every binary: lines '<sha256>  <component>/v<version>/linux-<arch>/<file>', as sha256sum
# writes them. The digests come from here, never from the place the binaries came from.
# binaries_manifest: binaries.sha256

# Whether new hosts get binaries and images from a running worker, from the mirror and from each other, and the TCP port
# on which hosts serve them. With false, this machine sends them to each host.
# peer_transfer: true
# peer_transfer_port: 10270

# Directory for binaries on the hosts.
# bin_dir: /usr/local/bin

# Files on hosts that scaler may overwrite although they were changed by hand: paths, or patterns with *. It keeps a
# copy of each.
# overwrite_files: []

# Container images to import on every worker: docker archives, as paths in the store with four parts
# (<component>/v<version>/linux-<arch>/<file>). Use it if hosts reach no registry.
# images: []

# Path of ctr on the hosts, for the import of images. By default /usr/bin/ctr with runtime_source distribution (as shown
# here), and ctr in bin_dir with store.
# images_ctr: /usr/bin/ctr

# ---- The container runtime -------------------------------------------------------------------------------------------

# Where containerd and runc come from. store: scaler installs them, with its own unit. distribution: the host has the
# package already, and scaler writes only /etc/containerd/config.toml.
# runtime_source: distribution

# Versions of containerd and runc. Needed with runtime_source: store. Each Kubernetes version supports certain versions
# of containerd; preflight checks that. With distribution, containerd_version only selects the format of containerd's
# file, which is version 3 from 2.0 on. Set it to 2.0 or later if the package is.
containerd_version: "1.6.20"
runc_version: "1.4.5"

# Whether runtime_source: store installs containerd from its static archive. Set it to true if hosts have an older glibc
# than the usual archive needs, like RHEL 8, Kylin V10 and Ubuntu 20.04; then run scaler inventory digests.
# containerd_static: false

# Proxy through which containerd pulls images, like http://proxy.example.com:3128 or http://USER:PASSWORD@HOST:PORT.
# Encrypt one with a password: ansible-vault encrypt_string. Empty: none, or what the hosts have set up.
# containerd_proxy: ""

# Hosts, domains and networks that containerd reaches without the proxy, like [registry.example.com, 192.0.2.0/24].
# scaler adds loopback, the node's address, api_endpoint, pod_cidr, service_cidr, .svc and cluster_domain.
# containerd_no_proxy: []

# Mirrors of registries. containerd tries them in order, and then the registry itself. For example:
# {docker.io: [https://mirror.example.com], registry.k8s.io: [https://harbor.example.com/v2/k8s]}
# registry_mirrors: {}

# The CA and the login of registries and mirrors, by HOST or HOST:PORT. Encrypt a password with ansible-vault
# encrypt_string, or take it from the environment as in this example:
# {registry.example.com: {ca: files/ca.crt, username: nodes, password: "{{ lookup('env', 'REGISTRY_PASSWORD') }}"}}
# registries: {}

# Packages that scaler prefetch installs on a host that has no containerd yet, with runtime_source distribution.
# prefetch_packages: [containerd]

# Cgroup driver of containerd and kubelet: systemd or cgroupfs. Use cgroupfs if systemd does not manage the cgroup tree,
# as on a host that is a container. It can differ between hosts.
# cgroup_driver: systemd

# Image of the sandbox container that every pod has. Change it to a registry that hosts reach, or to one of images.
# pause_image: registry.k8s.io/pause:3.9

# Image of the pods for smoke tests. Any small one with sh, head, nc, wc and httpd. Change it like pause_image.
# verify_image: docker.io/library/busybox:1.36

# What the cluster's admission policies require of the test pods; see docs/how-to/add-a-worker.md. For example:
# {namespace: platform, labels: {team: platform}}
# verify_pods: {}

# TCP addresses that pods must reach, like ["db.example.com:5432"]. The smoke tests and scaler verify connect to each.
# verify_addresses: []

# If a DaemonSet runs on other nodes and fails on a new one, warn names its pod in the result. require waits for the
# pod, and keeps the node cordoned without it.
# verify_daemonsets: warn

# Seconds for load balancers to notice that a node leaves, and for its running requests to end; at most 3600. scaler
# waits only if the node has a NodePort or a hostPort.
# traffic_wait_seconds: 20

# Whether a drain starts the replacement of a Deployment's last Ready pod before it evicts that pod. The annotation
# scaler.dev/surge: "false" switches this off for one pod.
# drain_surge: true

# Image of CoreDNS, like registry.k8s.io/coredns/coredns:v1.12.1: scaler init deploys it as the cluster's DNS at
# cluster_dns. Empty: deploy a DNS yourself. Until then, pods cannot resolve names.
# coredns_image: ""

# Name servers to which CoreDNS forwards queries for all other names: addresses, or a file on its nodes. Empty: none.
# coredns_forward: /etc/resolv.conf

# Whether containerd must not lower oom scores. Set to true on a host that is a container.
# containerd_restrict_oom_score_adj: false

# ---- Files of this machine -------------------------------------------------------------------------------------------

# Directory with the cluster's CAs (ca, etcd-ca, front-proxy-ca: .crt and .key), sa.pub, sa.key and encryption.yaml.
# scaler init creates them or keeps existing ones; add-node reads at most ca.crt. Only you may have read access to the
# keys.
# pki_dir: pki

# Kubeconfig of an administrator, through api_endpoint. scaler init writes it; for a cluster that scaler did not create,
# put it there yourself. It contains a credential.
# admin_kubeconfig: admin.kubeconfig

# Known SSH host keys. scaler trusts no others. scaler trust writes this file.
# known_hosts: known_hosts

# ---- How hosts are reached: per cluster here, or per host in hosts.yml ------------------------------------------------

# Name of the host's Node, if it is not its name in the inventory. Per host in hosts.yml.
# node_name: w1

# The host's address in the cluster, if it is not the one for SSH. Per host in hosts.yml; kubespray's ip counts too.
# node_ip: 192.0.2.21

# The host's IPv6 address in a dual-stack cluster. Per host in hosts.yml. By default scaler chooses one of the interface
# that has node_ip. Needed if you run ansible-playbook by hand.
# node_ip6: 2001:db8::21

# Labels and taints of the host's Node, on top of those of its pool. scaler add-node --label and --taint write them.
# node_labels: {}
# node_taints: []

# User that logs in, also like jane.doe, jane@corp.example or 'CORP\jane'. Any other than root needs sudo without
# requiretty, and without a password unless ansible_become_password is set.
# ansible_user: root

# Passwords for SSH and for sudo, if there is no key or sudo needs one. Encrypt them: ansible-vault encrypt_string.
# ansible_password: ""
# ansible_become_password: ""

# Name or path of sudo on the host, like sudo.ws. The program must take the options of sudo.
# ansible_become_exe: sudo

# TCP port of SSH.
# ansible_port: 22

# Private key for SSH. Without it the agent's and your own default keys are tried.
# ansible_ssh_private_key_file: ~/.ssh/id_ed25519

# HOST:PORT of a jump host, if hosts cannot be reached directly.
# ssh_jump: 192.0.2.1:22

# User on the jump host.
# ssh_jump_user: root

# Private key for the jump host. Without it, the jump host must accept the key of the host.
# ssh_jump_key: ~/.ssh/bastion

# An SSH configuration with aliases, users, ports, keys and jump hosts: a file, or "default" for your usual one.
# use_ssh_config: none

# Python on the host: 3.6 or newer, standard library only. If there is no /usr/bin/python3, scaler finds RHEL's
# /usr/libexec/platform-python by itself.
# ansible_python_interpreter: /usr/bin/python3

# scaler reads -F, ProxyJump and ProxyCommand here. The rest is only for ansible-playbook by hand, whose paths start at
# your working directory.
# ansible_ssh_common_args: -o UserKnownHostsFile=inventories/example/known_hosts -o StrictHostKeyChecking=yes
# ansible_become: false

# ---- Hosts and components --------------------------------------------------------------------------------------------

# Distribution of the hosts, for package names and paths: debian (also for Ubuntu), rhel (its whole family), openeuler
# or kylin.
# operating_system: debian

# User of nginx' workers, and the files that load its modules. By default those of operating_system, here Debian's.
# nginx_user: www-data
# nginx_modules: /etc/nginx/modules-enabled/*.conf

# Fix swap, missing packages and /etc/hosts on new hosts, like --prepare. Otherwise preflight refuses such a host.
# prepare_hosts: false

# Kernel modules loaded at boot on workers. Use [] if modules cannot be loaded, as on a host that is a container.
# Your list replaces this one, so keep these three in it.
# host_modules: [overlay, br_netfilter, nf_conntrack]

# Further lines for /etc/sysctl.d/90-kubernetes.conf on workers, like "vm.max_map_count = 262144".
# host_sysctls: []

# Maximum number of pods on a node. Not more than its pod CIDR has addresses.
# kubelet_max_pods: 110

# Seconds between the kubelet's checks of its own status (nodeStatusUpdateFrequency). It reports only changes to the
# API, so a small number causes no load there. A large one can make a join that much longer.
# kubelet_status_seconds: 4

# Environment of kubelet.service: one NAME=VALUE in each entry, which scaler quotes. The default saves kubelets up to
# 1.26 ten seconds at every start. Your list replaces it; leave its entry out on EC2.
# kubelet_environment: [AWS_EC2_METADATA_DISABLED=true]

# Resolver configuration on which that of pods is based. Empty: /etc/resolv.conf, or /run/systemd/resolve/resolv.conf if
# the former has the stub of systemd-resolved.
# kubelet_resolv_conf: ""

# Settings for which scaler has no variable: fields of the configuration files and flags of the programs, like
# {failCgroupV1: false}. They replace scaler's own or are added to them. docs/reference/inventory.md has examples.
# kubelet_config: {}
# kubelet_extra_args: {}
# containerd_config: {}
# kube_proxy_config: {}
# kube_apiserver_extra_args: {}
# kube_controller_manager_extra_args: {}
# kube_scheduler_extra_args: {}
# etcd_config: {}

# Files that flags or settings name: each path on the host with the file on this machine, relative to this inventory's
# directory. The first is for the API server, the controller manager and the scheduler.
# kube_apiserver_files: {}
# etcd_files: {}

# Further files for nodes, written in the same way, or with a mode and the units that restart when the file changes:
# {/etc/multipath.conf: {src: files/multipath.conf, mode: "0644", units: [multipathd.service]}}
# worker_files: {}

# More DNS names and IP addresses for the certificates of API servers and etcd members. Running ones get them with
# scaler certs renew --all. New ones also get the names that the running ones have.
# kube_apiserver_cert_sans: []
# etcd_cert_sans: []

# Flags, settings, environment variables and names in certificates in which masters or etcd members may differ, like
# [audit-log-maxage, GOMAXPROCS]. Any other difference is refused.
# control_plane_may_differ: []

# Environment of the control plane's components, like [HTTPS_PROXY=http://proxy.example.com:3128].
# kube_apiserver_environment: []
# kube_controller_manager_environment: []
# kube_scheduler_environment: []
# etcd_environment: []

# Mode of kube-proxy: iptables, ipvs, nftables (from 1.29 on), or none if something replaces kube-proxy. Empty: a new
# node gets the mode of the existing nodes, the first node of a cluster gets iptables. A mode that differs from the
# existing nodes is refused by add-node; scaler apply changes it.
# kube_proxy_mode: ""

# Scheduler of mode ipvs: rr, wrr, lc, sh and so on. Empty: that of the existing nodes, or rr for the first node of a
# cluster.
# kube_proxy_ipvs_scheduler: ""

# Connections tracked, for each core and at least. 0 and 0 leave the kernel's own limits, as on a host that is a
# container.
# kube_proxy_conntrack_max_per_core: 32768
# kube_proxy_conntrack_min: 131072

# Whether the API server answers /readyz without a certificate. HAProxy's checks need it.
# kube_apiserver_anonymous_auth: true

# Issuer in service account tokens. By default derived from cluster_domain; the value here is for cluster.local. Never
# changes in a cluster.
# kube_apiserver_issuer: https://kubernetes.default.svc.cluster.local

# Maximum number of connections of HAProxy. Each needs two file descriptors.
# haproxy_maxconn: 20000

# Maximum number of connections of one nginx worker process, of which there is one for each core. A client needs two
# connections, its own and one to a master.
# nginx_worker_connections: 4096

# Maximum number of connections of a worker's load balancer, with loadbalancer: local. Each needs two file descriptors.
# kube_lb_maxconn: 4000

# Interface for the vip and for the VRRP advertisements between the load balancers. Per host in hosts.yml if they
# differ.
# keepalived_interface: eth0

# Bits of the vip's prefix on that interface. 32 adds the address alone, no route to its network.
# keepalived_prefix: 32

# The load balancer with the highest priority has the vip. If priorities are equal, it stays where it is. 61 to 254: a
# load balancer that reaches no ready API server has 60 less. Per host in hosts.yml.
# keepalived_priority: 100

# Python on the load balancers, with which Keepalived checks the API. 3.6 or newer.
# keepalived_python: /usr/bin/python3

# ---- What scaler sets for each host itself ---------------------------------------------------------------------------
# Only if you run ansible-playbook by hand. Leave them out of an inventory: a value here would apply to every host.

# The Node's pod CIDR, or its pair. Empty leaves the CNI configuration that is on the host.
# node_pod_cidr: ""

# Sysctls like net/ipv6/conf/eth0/accept_ra that a dual-stack node sets to 2, to keep routes from router advertisements.
# host_accept_ra: []

# The CA's certificate on this machine. By default ca.crt in pki_dir.
# ca_certificate: pki/ca.crt

# Kubeconfigs of kubelet (with a bootstrap token) and kube-proxy, on this machine. Empty leaves what is on the host.
# kubelet_bootstrap_kubeconfig: ""
# kube_proxy_kubeconfig: ""

# Directories on this machine with one master's own certificates. Empty leaves what is on the host.
# etcd_pki: ""
# kube_apiserver_pki: ""
# kube_controller_manager_pki: ""
# kube_scheduler_pki: ""

# For the first start of an etcd member: the members that it starts with (by default only itself), and whether the
# cluster is new or existing. Ignored once the member has data.
# etcd_initial_cluster: m1=https://192.0.2.11:2380
# etcd_initial_cluster_state: new
# Seconds to wait for the start of etcd. After that, the start continues by itself. 0 waits until it has ended.
# etcd_start_seconds: 0

# Whether a master gets an etcd member. By default yes. Set it to false if etcd runs on its own hosts.
# etcd_wanted: true

# Client URLs of etcd for the API server, the local member first. By default the local member.
# kube_apiserver_etcd_servers: ["https://192.0.2.11:2379"]

# Address and port of the load balancer, and its backends (also those of the workers' own load balancers). By default
# the host's address and the port of api_endpoint; '*' with a vip, or if node_ip is not ansible_host. The masters have
# no default.
# lb_bind: 192.0.2.10:6443
# lb_masters: [{name: m1, address: 192.0.2.11}]

# Whether a worker has its own load balancer. By default only with loadbalancer: local, and never on a master.
# kube_lb_wanted: false

# Addresses of the other load balancers, for Keepalived's unicast. By default those of group 'loadbalancers'.
# keepalived_peers: [192.0.2.12]
