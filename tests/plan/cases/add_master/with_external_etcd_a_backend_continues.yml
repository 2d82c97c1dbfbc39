---
state:
  - {name: m1, address: 192.0.2.11, cidr: 10.244.0.0/24}
  - {name: w1, address: 192.0.2.21, cidr: 10.244.1.0/24}
etcd: [e1]
backends: [m1, m2]
request: [m2]
steps:
  - {nodes_registered: [m2]}
  - {credentials_issued: [m2]}
  - {worker_installed: [m2]}
  - {detour_begun: [m2]}
  - {kubelet_joined: [m2]}
  - {join_verified: [m2]}
  - {control_plane_started: [m2]}
  - {balancers_updated: [m2]}
  - {detour_ended: [m2]}
  - {daemon_pods_started: [m2]}
  - {traffic_started: [m2]}
  - {nodes_opened: [m2]}
  - {etcd_lists_rolled: [m2]}
  - {sets_equal: [m2]}
  - {inventory_written: [m2]}
