---
etcd: [e1]
request: [e1, e2, e3]
steps:
  - {etcd_steady: [e2, e3]}
  - {etcd_snapshot: [e2, e3]}
  - {master_staged: [e2, e3]}
  - {learner_added: [e2]}
  - {learner_started: [e2]}
  - {learner_caught_up: [e2]}
  - {member_promoted: [e2]}
  - {etcd_steady: [e3]}
  - {etcd_snapshot: [e3]}
  - {learner_added: [e3]}
  - {learner_started: [e3]}
  - {learner_caught_up: [e3]}
  - {member_promoted: [e3]}
  - {balancers_updated: [e2, e3]}
  - {etcd_lists_rolled: [e2, e3]}
  - {sets_equal: [e2, e3]}
  - {inventory_written: [e2, e3]}
present: [e1]
warnings:
  - "until e3 votes"
