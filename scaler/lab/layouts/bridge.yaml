---
# A pod network without a DaemonSet: a bridge on each node, and static routes.
files:
  /etc/cni/net.d/10-default.conflist: {text: "{{ bridge }}"}
  /etc/systemd/system/node-routes.service: {text: "{{ routes }}"}

units: [node-routes]
