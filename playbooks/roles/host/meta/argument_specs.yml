---
argument_specs:
  main:
    short_description: Kernel settings a Kubernetes node needs
    options:
      host_accept_ra:
        type: list
        elements: str
        description: Sysctls that are set to 2 before IPv6 forwarding, to keep routes from router advertisements.
      host_modules:
        type: list
        description: Kernel modules loaded at boot.
        elements: str
      host_sysctls:
        type: list
        description: Further lines of the sysctl file.
        elements: str
      worker_files:
        type: dict
        description: Further files by their path on the host, each a file of this machine or its src, mode and units.
