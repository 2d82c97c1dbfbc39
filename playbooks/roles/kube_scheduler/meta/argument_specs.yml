---
argument_specs:
  main:
    short_description: Kube-scheduler runs
    options:
      kube_scheduler_pki:
        type: str
        description: Directory on this machine with the credentials for this host; empty to leave what is there.
      kube_scheduler_extra_args:
        type: dict
        description: Flags of kube-scheduler, in place of scaler's or beside them.
      kube_scheduler_environment:
        type: list
        elements: str
        description: Environment of kube-scheduler, as NAME=VALUE.
