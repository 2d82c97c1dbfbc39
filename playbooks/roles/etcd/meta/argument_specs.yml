---
argument_specs:
  main:
    short_description: Etcd runs as a member
    options:
      etcd_initial_cluster:
        type: str
        description: As member add answered.
      etcd_initial_cluster_state:
        type: str
        description: new or existing.
      etcd_start_seconds:
        type: int
        description: Seconds after which a start that is still under way goes on by itself; 0 waits for its end.
      etcd_pki:
        type: str
        description: Directory on this machine with the certificates for this host; empty to leave what is there.
      etcd_config:
        type: dict
        description: Fields of etcd's file for members that are added, in place of scaler's or beside them.
      etcd_environment:
        type: list
        elements: str
        description: Environment of etcd, as NAME=VALUE.
      etcd_files:
        type: dict
        description: Files that those fields name, each path on the member's host with the file on this machine.
