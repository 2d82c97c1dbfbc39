---
etcd: [e1]
request: [e2]
allow_even: true
steps:
  - {etcd_steady: [e2]}
  - {etcd_snapshot: [e2]}
  - {master_staged: [e2]}
  - {learner_added: [e2]}
  - {learner_started: [e2]}
  - {learner_caught_up: [e2]}
  - {member_promoted: [e2]}
  - {balancers_updated: [e2]}
  - {etcd_lists_rolled: [e2]}
  - {sets_equal: [e2]}
  - {inventory_written: [e2]}
warnings:
  - "2 voting members tolerate no more failures than 1"
