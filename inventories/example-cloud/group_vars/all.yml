# A managed cluster: its nodes are machines of a cloud, in pools. There is no hosts.yml. Do not store credentials here:
# they come from the cloud's own credential chain. docs/reference/inventory.md also lists the variables that a managed
# cluster shares with a self-managed one.
---

# The cloud: `ack`, `aks`, `eks`, `gke` or `tke`. Without it, the cluster is self-managed, which is the kind `binary`.
kind: tke

# The cluster's name in scaler: for its journals, its lock and its timers. Each inventory needs its own.
cluster_name: prod-tke

# The cloud's own name of the region. For a zonal GKE cluster, its zone.
region: ap-guangzhou

# The cluster in the cloud's API: its ID for ACK and TKE, its name for AKS, EKS and GKE.
cluster_id: cls-abcd1234

# An administrator's kubeconfig; the path starts at the inventory's directory. If it has fewer rights,
# `scaler pool check` lists those that each command still needs.
admin_kubeconfig: admin.kubeconfig

# The program for `scaler kubectl`, on your PATH or as a path. Use the minor version of the cluster.
# kubectl: kubectl

# Seconds to wait for a change. Then the run ends, while the cloud continues the change. scaler runs resume waits again.
# wait_seconds: 1800

# Seconds between two checks of a change.
# poll_seconds: 10.0

# Programs on this machine that run before and after a node is drained or removed, with JSON on their standard input;
# see docs/how-to/use-power-and-hooks.md.
# hooks: []

# Other addresses of the cloud's services by name, for a private endpoint or a proxy, like
# `{tke: https://tke.internal.tencentcloudapi.com}`.
# endpoints: {}

# With EKS, a profile of the AWS configuration. If it is empty, the environment decides.
# profile: ""

# With GKE, the project.
# project: my-project

# With GKE, the protocol of its API: `grpc`, or `rest` if a proxy allows nothing else.
# transport: grpc

# With AKS, the ID of the subscription, and the resource group.
# subscription: 00000000-0000-0000-0000-000000000000
# resource_group: prod

# With AKS, the version of its API. Set an older one for a cloud that does not support the default yet.
# api_version: 2026-08-01
