---
argument_specs:
  main:
    short_description: Every role knows the cluster
    options:
      bin_dir:
        type: str
        description: Where binaries go.
      bird_dir:
        type: str
        description: Where bird and birdc are.
      cgroup_driver:
        type: str
        description: Cgroup driver, the same for containerd and kubelet.
      cluster_domain:
        type: str
        description: Domain of Services.
      cni:
        type: str
        description: The CNI driver.
      cni_as_number:
        type: int
        description: Number of the nodes' own autonomous system, where routes are distributed over BGP.
      cni_reflector:
        type: bool
        description: Whether the node is a BGP route reflector.
      cni_routing:
        type: str
        description: How routed nodes learn each other's routes; static, bgp-mesh or bgp-reflector.
      cni_bin_dir:
        type: str
        description: Where the CNI plugins are.
      etcd_wanted:
        type: bool
        description: Whether a master has a member of etcd.
      kubernetes_arch:
        type: str
        description: Architecture of the binaries.
      lb_bind:
        type: str
        description: Address and port of the load balancer that clients use.
      api_server_port:
        type: int
        description: Port of the API servers of an adopted cluster, for the backends of load balancers.
      loadbalancer:
        type: str
        description: What stands before the API servers; haproxy, nginx, local or external.
      local_api_port:
        type: int
        description: Port of the balancers on the workers.
      node_ip:
        type: str
        description: The Node's InternalIP.
      node_ip6:
        type: str
        description: The Node's IPv6 InternalIP in a dual-stack cluster.
      node_name:
        type: str
        description: The Node's name.
      operating_system:
        type: str
        description: Whose package names and paths hold on the host; debian, rhel, openeuler or kylin.
      overwrite_files:
        type: list
        description: Paths or patterns of files that are overwritten although they were changed by hand.
      runtime_source:
        type: str
        description: Where containerd and runc come from; store or distribution.
      pause_image:
        type: str
        description: Image of the sandbox container.
      pod_cidr_node_mask:
        type: int
        description: Prefix length of a node's part of the pod network.
      pod_cidr_node_mask_ipv6:
        type: int
        description: Prefix length of a node's part of the IPv6 pod network in a dual-stack cluster.
      vip:
        type: str
        description: Address that Keepalived moves between the load balancers; empty for none.
      vrrp_router_id:
        type: int
        description: Keepalived's virtual router id.
