---
state:
  - {name: m1, address: 192.0.2.11, cidr: 10.244.0.0/24}
  - {name: w1, address: 192.0.2.21, cidr: 10.244.1.0/24}
  - {name: n1, address: 192.0.2.31, cidr: 10.244.2.0/24}
request: [n1]
steps:
  - {join_verified: [n1]}
  - {inventory_written: [n1]}
