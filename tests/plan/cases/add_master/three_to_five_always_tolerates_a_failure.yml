---
state:
  - {name: m1, address: 192.0.2.11, cidr: 10.244.0.0/24}
  - {name: w1, address: 192.0.2.21, cidr: 10.244.1.0/24}
masters: [m1, m2, m3]
request: [m4, m5]
steps:
  - {etcd_steady: [m4, m5]}
  - {master_staged: [m4, m5]}
  - {balancers_rehearsed: [m4, m5]}
  - {nodes_registered: [m4, m5]}
  - {credentials_issued: [m4, m5]}
  - {worker_installed: [m4, m5]}
  - {detour_begun: [m4, m5]}
  - {kubelet_joined: [m4, m5]}
  - {join_verified: [m4, m5]}
  - {apiserver_rehearsed: [m4, m5]}
  - {etcd_steady: [m4, m5]}
  - {etcd_snapshot: [m4, m5]}
  - {learner_added: [m4]}
  - {learner_started: [m4]}
  - {learner_caught_up: [m4]}
  - {member_promoted: [m4]}
  - {etcd_steady: [m5]}
  - {etcd_snapshot: [m5]}
  - {learner_added: [m5]}
  - {learner_started: [m5]}
  - {learner_caught_up: [m5]}
  - {member_promoted: [m5]}
  - {control_plane_started: [m4, m5]}
  - {balancers_updated: [m4, m5]}
  - {detour_ended: [m4, m5]}
  - {daemon_pods_started: [m4, m5]}
  - {traffic_started: [m4, m5]}
  - {nodes_opened: [m4, m5]}
  - {etcd_lists_rolled: [m4, m5]}
  - {sets_equal: [m4, m5]}
  - {inventory_written: [m4, m5]}
