---
argument_specs:
  main:
    short_description: Containerd runs with the configuration kubelet needs
    options:
      containerd_restrict_oom_score_adj:
        type: bool
        description: True where the host may not lower oom scores (inside a container).
      containerd_static:
        type: bool
        description: Whether the store's containerd is that of the static archive, which needs no glibc.
      containerd_proxy:
        type: str
        description: URL of the proxy through which images are pulled; empty for none.
      containerd_no_proxy:
        type: list
        elements: str
        description: Hosts, domains and networks that are reached without the proxy, beside the cluster's own.
      registry_mirrors:
        type: dict
        description: URLs of the mirrors of each registry, in the order in which they are tried.
      registries:
        type: dict
        description: The ca, username and password of each registry or mirror that needs them.
      containerd_config:
        type: dict
        description: Further settings of config.toml, in the form of its version 2 or 3.
