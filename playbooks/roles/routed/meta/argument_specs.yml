---
argument_specs:
  main:
    short_description: Pods are routed between nodes
    options:
      cni_masquerade:
        type: bool
        description: Whether traffic that leaves the pod network gets the node's address; by default as the node has it.
      cni_masquerade_except:
        type: list
        elements: str
        description: Networks that see the pods' own addresses.
      node_pod_cidr:
        type: str
        description: The Node's pod CIDR; empty to leave the CNI configuration that is there.
      pod_routes_python:
        type: str
        description: Python of the host.
