"""Name the dummy interfaces on which a node has addresses that are not its own."""

# kube-proxy with IPVS, kube-router and NodeLocal DNSCache put the addresses of Services there, on every node.
SERVICE_INTERFACES = ("kube-ipvs0", "kube-dummy-if", "nodelocaldns")
