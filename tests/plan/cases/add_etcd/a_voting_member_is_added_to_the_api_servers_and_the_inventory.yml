---
etcd: [e1]
voters: [e1, e2]
request: [e2, e3]
steps:
  - {etcd_steady: [e3]}
  - {etcd_snapshot: [e3]}
  - {master_staged: [e3]}
  - {learner_added: [e3]}
  - {learner_started: [e3]}
  - {learner_caught_up: [e3]}
  - {member_promoted: [e3]}
  - {balancers_updated: [e2, e3]}
  - {etcd_lists_rolled: [e2, e3]}
  - {sets_equal: [e2, e3]}
  - {inventory_written: [e2, e3]}
