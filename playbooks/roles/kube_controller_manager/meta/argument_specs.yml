---
argument_specs:
  main:
    short_description: Kube-controller-manager runs
    options:
      kube_controller_manager_pki:
        type: str
        description: Directory on this machine with the credentials for this host; empty to leave what is there.
      kube_controller_manager_extra_args:
        type: dict
        description: Flags of kube-controller-manager, in place of scaler's or beside them.
      kube_controller_manager_environment:
        type: list
        elements: str
        description: Environment of kube-controller-manager, as NAME=VALUE.
