---
state:
  - {name: m1, address: 192.0.2.11, cidr: 10.244.0.0/24}
  - {name: w1, address: 192.0.2.21, cidr: 10.244.1.0/24}
request: [m1, m2, m3]
steps:
  - {etcd_steady: [m2, m3]}
  - {master_staged: [m2, m3]}
  - {balancers_rehearsed: [m2, m3]}
  - {nodes_registered: [m2, m3]}
  - {credentials_issued: [m2, m3]}
  - {worker_installed: [m2, m3]}
  - {detour_begun: [m2, m3]}
  - {kubelet_joined: [m2, m3]}
  - {join_verified: [m2, m3]}
  - {apiserver_rehearsed: [m2, m3]}
  - {etcd_steady: [m2, m3]}
  - {etcd_snapshot: [m2, m3]}
  - {learner_added: [m2]}
  - {learner_started: [m2]}
  - {learner_caught_up: [m2]}
  - {member_promoted: [m2]}
  - {etcd_steady: [m3]}
  - {etcd_snapshot: [m3]}
  - {learner_added: [m3]}
  - {learner_started: [m3]}
  - {learner_caught_up: [m3]}
  - {member_promoted: [m3]}
  - {control_plane_started: [m2, m3]}
  - {balancers_updated: [m2, m3]}
  - {detour_ended: [m2, m3]}
  - {daemon_pods_started: [m2, m3]}
  - {traffic_started: [m2, m3]}
  - {nodes_opened: [m2, m3]}
  - {etcd_lists_rolled: [m2, m3]}
  - {sets_equal: [m2, m3]}
  - {inventory_written: [m2, m3]}
present: [m1]
warnings:
  - "until m3 votes"
