---
state:
  - {name: m1, address: 192.0.2.11, cidr: 10.244.0.0/24}
  - {name: w1, address: 192.0.2.21, cidr: 10.244.1.0/24}
  - {name: m2, address: 192.0.2.12, ready: false}
request: [m2, m3]
refusal: "m2 is a node already, not Ready, and was not created by scaler"
