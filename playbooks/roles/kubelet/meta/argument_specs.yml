---
argument_specs:
  main:
    short_description: Kubelet runs and asks for its certificate
    options:
      ca_certificate:
        type: str
        description: The cluster CA's certificate on this machine.
      kubelet_bootstrap_kubeconfig:
        type: str
        description: A kubeconfig with a bootstrap token on this machine; empty to leave what is there.
      kubelet_max_pods:
        type: int
        description: Pods the node takes at most.
      kubelet_resolv_conf:
        type: str
        description: The resolver configuration pods start from; empty for the host's, without systemd-resolved's stub.
      kubelet_environment:
        type: list
        elements: str
        description: Environment of the unit, NAME=VALUE.
      kubelet_status_seconds:
        type: int
        description: Seconds between the looks of the kubelet at itself.
      kubelet_config:
        type: dict
        description: Fields of KubeletConfiguration, in place of scaler's or beside them.
      kubelet_extra_args:
        type: dict
        description: Flags of the kubelet, in place of scaler's or beside them.
      reserve_resources:
        type: bool
        description: Whether processor and memory are reserved for the system; by default as the node has it.
