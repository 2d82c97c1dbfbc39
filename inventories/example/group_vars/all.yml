---
# All variables of a self-managed cluster. Those that are commented out show their default, or else an example.
# docs/reference/inventory.md has the same explanations as tables, and says which variables may differ between hosts.
#
# Ansible evaluates the values, as for a playbook. Put !unsafe before a value whose braces are meant literally.
# A relative path starts at the inventory's directory (the one with hosts.yml).

# ---- The cluster -----------------------------------------------------------------------------------------------------

# Name of the cluster in certificates, kubeconfigs, and the paths of journals and locks. It has at most 63 lower-case
# letters, digits, hyphens and dots. Do not change it later.
cluster_name: example

# Version of Kubernetes that hosts get, with three numbers, from 1.20 to 1.37. New nodes may not be newer than the API
# servers, and at most 2 minor versions older (3 from 1.28 on).
kubernetes_version: "1.28.15"

# Architecture of the hosts and their binaries: amd64 or arm64. Set it for a host or group where it differs.
# kubernetes_arch: amd64

# Version of etcd, with three numbers.
etcd_version: "3.5.9"

# HOST:PORT at which clients reach the API, usually that of the load balancer. HOST is an IPv4 address or a name that
# all hosts resolve. It is in kubeconfigs and certificates, so change it only with `scaler set-endpoint`.
api_endpoint: 192.0.2.10:6443

# The load balancer for the API servers. With `haproxy` or `nginx`, it runs on the hosts of group `loadbalancers` (the
# distribution's package). With `local`, HAProxy runs on every worker at 127.0.0.1, and api_endpoint is where this
# machine reaches the API. With `external`, loadbalancer_command updates your own load balancer. Set it before scaler
# init. scaler adopt writes `existing` or `existing-local`, which change only the masters' lines in the files that you
# have.
# loadbalancer: haproxy

# With `loadbalancer: external`, a program on this machine and its arguments. It gets JSON on its standard input; see
# docs/how-to/grow-the-control-plane.md.
# loadbalancer_command: []

# Address that Keepalived moves between the hosts of `loadbalancers`; then it is also the HOST of api_endpoint. Without
# it no Keepalived is set up. In a running cluster, change it only with scaler set-endpoint.
# vip: 192.0.2.10

# Whether scaler add-master makes each new master a load balancer that can hold the VIP. The option --vip without
# --loadbalancers sets it.
# masters_are_loadbalancers: false

# Keepalived's virtual router id, from 1 to 255. It must differ from that of any other VRRP router on the network.
# vrrp_router_id: 117

# Port of the load balancers on the workers with `loadbalancer: local` or existing-local.
# local_api_port: 6443

# Number of the snapshots of etcd that scaler keeps in its state directory. One is taken before each change of members.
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

# Whether requests to the API go through SSH: `always`, `never`, or with `auto` only if a server does not answer
# directly. SCALER_API_TUNNEL overrides it on one machine.
# api_tunnel: auto

# Domain of Services. Change it before scaler init only.
# cluster_domain: cluster.local

# Whether the masters also take ordinary pods. With false their Nodes get a NoSchedule taint.
# Change it for a cluster of one host.
# master_is_worker: false

# Whether nodes reserve CPU and memory for the system, and masters for the control plane; kubelet_config changes the
# amounts. If it is not set, scaler init writes true.
# reserve_resources: null

# The paths, file modes and flags of the hosts: cis or legacy. If it is not set, scaler init writes cis. Do not change
# it later.
# scaler_profile: null

# Pools of your own machines, by name. `min` and `max` limit the size that a command, a job or an autoscaler can
# request. The Nodes of a pool get its `labels` and `taints`. `cpu`, `memory` and `resources`, like
# `{nvidia.com/gpu: 8}`, are the size of a machine, which an autoscaler needs while the pool has no Node. A pool can
# also have the power settings of its hosts.
# pools: {}

# Seconds that a join waits until the Node has the extended resources of its pool, like nvidia.com/gpu. With 0, it does
# not wait.
# pool_resources_seconds: 600

# Programs on this machine that run before and after a host is added, drained or removed, with JSON on their standard
# input; see docs/how-to/use-power-and-hooks.md. For example:
# `[{name: cmdb, command: [hooks/cmdb, --site, fra], at: [before-add, after-remove], timeout: 30s}]`
# hooks: []

# The sections of an HAProxy or nginx whose server lines follow the workers; see
# docs/how-to/run-ingress-and-load-balancers.md. For example:
# `[{section: ingress}, {section: shop, pool: web, hosts: [edge1, edge2]}]`
# worker_backends: []

# ---- The cluster's networks ------------------------------------------------------------------------------------------

# Network of all pods. It must overlap neither the hosts' network nor their routes, and cannot be changed later. A
# dual-stack cluster has a pair here and in service_cidr, with IPv4 first: `10.244.0.0/16,fd00:10:244::/56`.
pod_cidr: 10.244.0.0/16

# Prefix length of the network that each node gets out of pod_cidr. With 24, a /16 holds 256 nodes. Set it before scaler
# init.
# pod_cidr_node_mask: 24

# Prefix length of each node's IPv6 network in a dual-stack cluster. It is at most 16 bits longer than the prefix of the
# whole network.
# pod_cidr_node_mask_ipv6: 64

# Network of Services, whose first address is that of the API. It cannot be changed later. The IPv6 network of a pair is
# /108 or smaller: `10.96.0.0/16,fd00:10:96::/112`.
service_cidr: 10.96.0.0/16

# Address of the cluster's DNS Service, inside service_cidr. Kubelets configure it in pods, even if no DNS runs yet.
cluster_dns: 10.96.0.10

# The pod network. `routed` is scaler's own. With `calico`, `cilium` or `flannel`, scaler reads that network's
# configuration from the cluster. `none` is any other network, which installs itself on new nodes.
# cni: routed

# Files with the network's objects, as its project publishes them: scaler init applies them as soon as the API answers.
# network_manifests: []

# How the nodes of `cni: routed` learn each other's routes: `static`, `bgp-mesh` or `bgp-reflector`. Set it before
# scaler init.
# cni_routing: static

# With `cni: routed`, whether traffic that leaves the pod network gets the node's address. Without that, pods reach only
# hosts that have a route back to pod_cidr. If it is not set, scaler init writes true.
# cni_masquerade: null

# Networks that see the pods' own addresses in spite of cni_masquerade, like `[192.0.2.0/24]`.
# cni_masquerade_except: []

# Number of the nodes' own autonomous system with bgp-mesh and bgp-reflector.
# cni_as_number: 64512

# Whether the node is a route reflector, with bgp-reflector or Calico's reflectors.
# cni_reflector: false

# Where bird and birdc are on each host (`cni_routing: bgp-mesh` and bgp-reflector).
# bird_dir: /usr/sbin

# Version of the standard CNI plugins (bridge, host-local, loopback, portmap) to install from the store. Without it none
# are installed, and they must be in cni_bin_dir already. Set it for hosts without the distribution's package.
# cni_plugins_version: "1.1.1"

# Directory with the CNI plugins on each host. Debian's package has them in /usr/lib/cni.
# cni_bin_dir: /opt/cni/bin

# Python on the host that runs pod-routes (`cni: routed`). It must be 3.6 or newer.
# pod_routes_python: /usr/bin/python3

# Image of CoreDNS, which scaler init deploys as the cluster's DNS at cluster_dns. If it is empty, deploy a DNS
# yourself; until then, pods cannot resolve names.
# coredns_image: ""

# Name servers to which CoreDNS forwards queries for all other names: addresses, or a file on its nodes. If it is empty,
# CoreDNS forwards nothing.
# coredns_forward: /etc/resolv.conf

# ---- Binaries --------------------------------------------------------------------------------------------------------

# Where binaries come from. It is a directory on this machine with files like `COMPONENT/vVERSION/linux-ARCH/FILE`, or a
# URL below which scaler fetches `vVERSION/bin/linux/ARCH/FILE` into its cache. With the default URL, etcd, containerd,
# runc and the CNI plugins come from their releases on GitHub.
# binaries: https://dl.k8s.io/release

# File with the SHA-256 digest and the path of each binary, as `sha256sum` writes them. scaler installs a binary only if
# this file has its digest. `scaler inventory digests` adds the missing ones.
# binaries_manifest: binaries.sha256

# Whether new hosts get binaries and images from a running worker, from the mirror and from each other, and the TCP port
# on which hosts serve them. With false, this machine sends them to each host.
# peer_transfer: true
# peer_transfer_port: 10270

# Directory for binaries on the hosts.
# bin_dir: /usr/local/bin

# Files on hosts that scaler may overwrite although they were changed by hand, as paths or as patterns with `*`. It
# keeps a copy of each.
# overwrite_files: []

# Container images to import on every worker, for hosts that reach no registry. Each is a docker archive below
# `binaries`, like `COMPONENT/vVERSION/linux-ARCH/FILE`.
# images: []

# Path of ctr on the hosts, for the import of images. The default is /usr/bin/ctr with `runtime_source: distribution`,
# and otherwise ctr in bin_dir.
# images_ctr: /usr/bin/ctr

# ---- The container runtime -------------------------------------------------------------------------------------------

# Where containerd and runc come from. With `store`, scaler installs them, with its own unit. With `distribution`, the
# host has the package already, and scaler only configures it.
# runtime_source: distribution

# Versions of containerd and runc, which `runtime_source: store` requires. With `distribution`, containerd_version only
# selects the format of containerd's configuration; set it to 2.0 or later if the package is.
containerd_version: "1.6.20"
runc_version: "1.4.5"

# Whether `runtime_source: store` installs containerd from its static archive. Set it to true if hosts have an older
# glibc than the usual archive needs, like RHEL 8, Kylin V10 and Ubuntu 20.04; then run scaler inventory digests.
# containerd_static: false

# Proxy through which containerd pulls images, like `http://proxy.example.com:3128`. It may have a login, as in
# `http://USER:PASSWORD@HOST:PORT`; then encrypt it with Ansible Vault. If it is empty, scaler sets no proxy.
# containerd_proxy: ""

# Hosts, domains and networks that containerd reaches without the proxy, like `[registry.example.com, 192.0.2.0/24]`.
# scaler adds loopback, the node's address, api_endpoint, pod_cidr, service_cidr, .svc and cluster_domain.
# containerd_no_proxy: []

# Mirrors by registry, like `{registry.example.net: [https://mirror.example.com]}`. containerd tries them in order, and
# then the registry itself. A path with `/v2/`, as for Harbor's proxy caches, is the root of the registry's API.
# registry_mirrors: {}

# The `ca`, `username` and `password` of registries and mirrors, by HOST or HOST:PORT. Encrypt a password with Ansible
# Vault, or take it from the environment with a lookup.
# registries: {}

# Packages that scaler prefetch installs on a host that has no containerd yet, with `runtime_source: distribution`.
# prefetch_packages: [containerd]

# Cgroup driver of containerd and kubelet: systemd or cgroupfs. Use cgroupfs if systemd does not manage the cgroup tree,
# as on a host that is a container.
# cgroup_driver: systemd

# Image of the sandbox container that every pod has. Change it to a registry that hosts reach, or to one of `images`.
# pause_image: registry.k8s.io/pause:3.9

# Whether containerd must not lower oom scores. Set to true on a host that is a container.
# containerd_restrict_oom_score_adj: false

# ---- Smoke tests and drains ------------------------------------------------------------------------------------------

# Image of the test pods, which must contain busybox. Change it if the nodes cannot reach Docker Hub.
# verify_image: docker.io/library/busybox:1.36

# What the cluster's admission policies require of the test pods; see docs/how-to/add-a-worker.md. For example:
# `{namespace: platform, labels: {team: platform}}`
# verify_pods: {}

# TCP addresses that pods must reach, like `["db.example.com:5432"]`. The smoke tests and scaler verify connect to each.
# verify_addresses: []

# If a DaemonSet runs on other nodes and fails on a new one, `warn` names its pod in the result. `require` waits for the
# pod, and keeps the node cordoned without it.
# verify_daemonsets: warn

# Seconds for load balancers to notice that a node leaves, and for its running requests to end; at most 3600. scaler
# waits only if the node has a NodePort or a hostPort.
# traffic_wait_seconds: 20

# Whether a drain starts the replacement of a Deployment's last Ready pod before it evicts that pod. The annotation
# `scaler.dev/surge: "false"` switches this off for one pod.
# drain_surge: true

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

# ---- A host and its Node ---------------------------------------------------------------------------------------------

# Name of the host's Node, if it is not its name in the inventory. kubeasz's k8s_nodename counts too.
# node_name: w1

# The host's address in the cluster, if it is not the one for SSH. kubespray's `ip` counts too.
# node_ip: 192.0.2.21

# The host's IPv6 address in a dual-stack cluster. By default, scaler chooses a permanent address of the interface that
# has node_ip. Set it if you run ansible-playbook by hand.
# node_ip6: 2001:db8::21

# Labels and taints of the host's Node, on top of those of its pool. scaler add-node --label and --taint write them.
# node_labels: {}
# node_taints: []

# The pool of a worker, or of a host on standby. The host keeps it when it moves between the two groups.
# pool: web

# Hosts that fail together, like those in a rack, have the same value. scaler scale spreads workers over the failure
# domains, and the Node gets the value as its label `topology.kubernetes.io/zone`.
# failure_domain: rack-2

# The child groups that a host on standby has left. scaler writes it. The host keeps their login and pool, and returns
# there when it joins again.
# standby_from: workers_batch

# ---- How hosts are reached -------------------------------------------------------------------------------------------

# The host's IP address or DNS name for SSH. By default, it is the host's name in the inventory.
# ansible_host: 192.0.2.21

# User that logs in. Any other than root needs sudo without requiretty, and without a password unless
# ansible_become_password is set or you type it on a terminal.
# ansible_user: root

# Passwords for SSH and for sudo, if there is no key or sudo needs one. Encrypt them: `ansible-vault encrypt_string`.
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

# Arguments of ssh. scaler reads only `-F`, ProxyJump and ProxyCommand here. The rest is for ansible-playbook by hand,
# whose paths start at your working directory.
# ansible_ssh_common_args: -o UserKnownHostsFile=inventories/example/known_hosts -o StrictHostKeyChecking=yes

# It has an effect only if you run ansible-playbook by hand. scaler uses sudo for any user other than root.
# ansible_become: false

# ---- Power settings --------------------------------------------------------------------------------------------------
# These can also be keys of a pool. A variable overrides the pool's key, even if it is set for all hosts.

# How scaler switches the host on and off: `redfish`, `ipmi` or `command`; see docs/how-to/use-power-and-hooks.md. With
# `none`, the other power settings are ignored.
# power: none

# The host's BMC as HOST or HOST:PORT; an IPv6 address needs brackets. For a Redfish BMC with several systems, it is a
# URL like `https://bmc-7/redfish/v1/Systems/2`. Redfish and IPMI require it.
# power_address: ""

# The login of the BMC. Redfish and IPMI require it.
# power_user: ""
# power_password: ""

# With Redfish, a file with the CA of the BMC. Without it, the public CAs are trusted.
# power_ca: bmc-ca.crt

# With Redfish and without power_ca, whether any certificate is accepted. Whoever intercepts the connection then gets
# the password.
# power_insecure: false

# Further options of ipmitool, like `[-C, "17"]`.
# power_ipmi_options: []

# With `power: command`, the program on this machine and its arguments.
# power_command: []

# How long a boot may take until SSH answers, and a shutdown until the host is off.
# power_timeout: 10m

# With `off`, a removed worker is shut down.
# standby_power: "on"

# ---- Hosts and components --------------------------------------------------------------------------------------------

# Distribution of the hosts, for package names and paths: debian (also for Ubuntu), rhel (its whole family), openeuler
# or kylin.
# operating_system: debian

# User of nginx's workers, and the files that load its modules. The defaults depend on operating_system.
# nginx_user: www-data
# nginx_modules: /etc/nginx/modules-enabled/*.conf

# Whether scaler fixes swap, missing packages and /etc/hosts on new hosts without --prepare, also in jobs.
# prepare_hosts: false

# Kernel modules that workers load at boot. Your list replaces the default, so keep those three in it. Use `[]` if
# modules cannot be loaded, as on a host that is a container.
# host_modules: [overlay, br_netfilter, nf_conntrack]

# Further lines for /etc/sysctl.d/90-kubernetes.conf on workers, like `"vm.max_map_count = 262144"`.
# host_sysctls: []

# Maximum number of pods on a node. It must not be more than the node's pod CIDR has addresses.
# kubelet_max_pods: 110

# Seconds between the kubelet's checks of its own status (nodeStatusUpdateFrequency). It reports only changes to the
# API, so a small number causes no load there. A large one can make a join that much longer.
# kubelet_status_seconds: 4

# Environment of kubelet.service: one NAME=VALUE in each entry, which scaler quotes. The default saves kubelets up to
# 1.26 ten seconds at every start. Your list replaces it; leave its entry out on EC2.
# kubelet_environment: [AWS_EC2_METADATA_DISABLED=true]

# Resolver configuration on which that of pods is based. If it is empty, it is /etc/resolv.conf, or
# /run/systemd/resolve/resolv.conf if the former has the stub of systemd-resolved.
# kubelet_resolv_conf: ""

# Fields of the configuration files of the kubelet, containerd, kube-proxy and etcd, like `{failCgroupV1: false}`. They
# are merged over scaler's own, and `null` removes a field.
# kubelet_config: {}
# containerd_config: {}
# kube_proxy_config: {}
# etcd_config: {}

# Flags of the kubelet and of the control plane's components. They are merged over scaler's own: `null` removes a flag,
# and a list repeats it.
# kubelet_extra_args: {}
# kube_apiserver_extra_args: {}
# kube_controller_manager_extra_args: {}
# kube_scheduler_extra_args: {}

# Files that flags or settings name. Each key is a path on the host, and its value a file on this machine.
# kube_apiserver_files also serves the controller manager and the scheduler.
# kube_apiserver_files: {}
# etcd_files: {}

# Further files for nodes. Each key is a path on the host. Its value is a file on this machine, or a mapping with that
# file in `src`, a `mode`, and the `units` that restart when the file changes.
# worker_files: {}

# More DNS names and IP addresses for the certificates of API servers and etcd members. Running ones get them with
# `scaler certs renew --all`. New ones also get the names that the running ones have.
# kube_apiserver_cert_sans: []
# etcd_cert_sans: []

# Flags, settings, environment variables and names in certificates in which masters or etcd members may differ, like
# `[audit-log-maxage, GOMAXPROCS]`. Any other difference is refused.
# control_plane_may_differ: []

# Environment of the control plane's components, like `[HTTPS_PROXY=http://proxy.example.com:3128]`.
# kube_apiserver_environment: []
# kube_controller_manager_environment: []
# kube_scheduler_environment: []
# etcd_environment: []

# Mode of kube-proxy: iptables, ipvs, nftables, or none if something replaces kube-proxy. If it is empty, a new node
# gets the mode of the existing nodes, and the first node of a cluster gets iptables. add-node refuses a mode that
# differs from that of the existing nodes; scaler apply changes it.
# kube_proxy_mode: ""

# Scheduler of the mode ipvs, like rr, wrr or lc. If it is empty, a new node gets that of the existing nodes, and the
# first node of a cluster gets rr.
# kube_proxy_ipvs_scheduler: ""

# Number of tracked connections for each core, and the minimum number in all. If both are 0, the kernel keeps its own
# limits, as it must on a host that is a container.
# kube_proxy_conntrack_max_per_core: 32768
# kube_proxy_conntrack_min: 131072

# Whether the API server answers /readyz without a certificate. HAProxy's checks need it.
# kube_apiserver_anonymous_auth: true

# Issuer in service account tokens. The default is derived from cluster_domain. It cannot be changed later.
# kube_apiserver_issuer: https://kubernetes.default.svc.cluster.local

# Maximum number of connections of HAProxy. Each needs two file descriptors.
# haproxy_maxconn: 20000

# Maximum number of connections of one nginx worker process, of which there is one for each core. A client needs two
# connections, its own and one to a master.
# nginx_worker_connections: 4096

# Maximum number of connections of a worker's load balancer, with `loadbalancer: local`. Each needs two file
# descriptors.
# kube_lb_maxconn: 4000

# Interface for the VIP and for the VRRP advertisements between the load balancers.
# keepalived_interface: eth0

# Bits of the VIP's prefix on that interface. 32 adds the address alone, without a route to its network.
# keepalived_prefix: 32

# The load balancer with the highest priority, from 61 to 254, has the VIP. If priorities are equal, the VIP stays where
# it is. A load balancer that reaches no ready API server has 60 less.
# keepalived_priority: 100

# Python on the load balancers, with which Keepalived checks the API. It must be 3.6 or newer.
# keepalived_python: /usr/bin/python3

# ---- Adopted clusters ------------------------------------------------------------------------------------------------

# The directory of the model from which add-node builds workers, in place of scaler's own files. scaler adopt writes it.
# worker_model: layout/worker

# Whether new masters and etcd members get the files of a running one, in place of scaler's own. scaler adopt sets it.
# masters_from_reference: false

# Whether the masters run a kubelet. Only on adopted clusters can it be false.
# masters_are_nodes: true

# With `loadbalancer: existing-local`, whether the masters run that load balancer too. scaler adopt sets it.
# local_balancer_on_masters: true

# Port of each master's own API server in an adopted cluster. scaler adopt sets it.
# api_server_port: 6443

# How scaler queries etcd on the hosts of its members, if another installer set it up: files of these hosts, the
# directory of etcdctl, and whether etcd speaks TLS at 127.0.0.1. `in_pod: true` takes etcdctl from the member's
# container; quota_bytes is the members' quota-backend-bytes, used if they do not report it. scaler adopt writes it. For
# an etcd without TLS, add `plain_http: true`. scaler then reads its members, but does not change them.
# etcd_client: {ca: /etc/etcd/pki/ca.crt, certificate: /etc/etcd/pki/server.crt, key: /etc/etcd/pki/server.key, loopback: true}

# Commands that scaler refuses on this cluster, each with the reason. scaler adopt writes them. With
# masters_from_reference, add-node and the changes of masters and etcd members check whether the reason still exists.
# refused_commands: {}

# The tool that built the cluster: kubeasz, kubespray or kubeadm. scaler adopt sets it. Each change then ends with what
# to change in that tool's inventory. With none, scaler does not mention it.
# installer: ""

# The inventory file of kubeasz or kubespray, like /etc/kubeasz/clusters/prod/hosts. scaler edits it after each change,
# and scaler status compares it with the cluster.
# installer_inventory: null

# ---- Only for playbooks that you run by hand -------------------------------------------------------------------------
# scaler sets these for each host itself. Leave them out of an inventory, where a value would apply to every host.

# The Node's pod CIDR, or its pair. If it is empty, the host keeps its CNI configuration.
# node_pod_cidr: ""

# Sysctls like net/ipv6/conf/eth0/accept_ra that a dual-stack node sets to 2, to keep routes from router advertisements.
# host_accept_ra: []

# The CA's certificate on this machine. By default ca.crt in pki_dir.
# ca_certificate: pki/ca.crt

# Kubeconfigs of kubelet (with a bootstrap token) and kube-proxy, on this machine. If the value is empty, the host keeps
# what it has.
# kubelet_bootstrap_kubeconfig: ""
# kube_proxy_kubeconfig: ""

# Directories on this machine with one master's own certificates. If the value is empty, the host keeps what it has.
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

# Whether a master gets an etcd member. Set it to false if etcd runs on its own hosts.
# etcd_wanted: true

# Client URLs of etcd for the API server, the local member first. By default the local member.
# kube_apiserver_etcd_servers: ["https://192.0.2.11:2379"]

# Address and port of the load balancer, and its backends (also those of the workers' own load balancers). By default
# the host's address and the port of api_endpoint; `*` with a vip, or if node_ip is not ansible_host. The masters have
# no default.
# lb_bind: 192.0.2.10:6443
# lb_masters: [{name: m1, address: 192.0.2.11}]

# Whether a worker has its own load balancer. By default only with `loadbalancer: local`, and never on a master.
# kube_lb_wanted: false

# Addresses of the other load balancers, for Keepalived's unicast. By default those of group `loadbalancers`.
# keepalived_peers: [192.0.2.12]
