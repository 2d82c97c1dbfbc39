# A managed cluster: its nodes are machines of a cloud, in pools. scaler inventory new --kind writes this file.
# There is no hosts.yml. Do not store credentials here: they come from the cloud's own credential chain, see
# docs/reference/clouds.
---
# The cloud: ack, aks, eks, gke or tke. A cluster of your own hosts is of kind "binary", which is the default.
kind: tke

# The cluster's name in scaler: for its journals, its lock and its timers. Each inventory needs its own.
cluster_name: prod-tke

# The cloud's own name of the region. For a zonal GKE cluster, its zone.
region: ap-guangzhou

# The cluster in the cloud's API: its ID for ACK and TKE, its name for AKS, EKS and GKE.
cluster_id: cls-abcd1234

# An administrator's kubeconfig; the path starts at this directory. If it has fewer rights, `scaler pool check` lists
# those that each command still needs.
admin_kubeconfig: admin.kubeconfig

# The program for `scaler kubectl`, on your PATH or as a path. Use the minor version of the cluster.
# kubectl: kubectl

# Seconds to wait for a change. Then the run ends, while the cloud continues the change. scaler runs resume waits again.
# wait_seconds: 1800

# Seconds between two checks of a change.
# poll_seconds: 10.0

# Seconds that a Lease in the cluster is valid without a renewal.
# lease_seconds: 60

# Multiplies all of scaler's built-in timeouts, from 1 to 100. Raise it for slow machines or networks.
# timeout_factor: 1.0

# The image of the pods for the smoke tests of --verify: any with sh, date, nc, wc and httpd, for Linux. Use a mirror if
# nodes cannot reach Docker Hub.
# verify_image: docker.io/library/busybox:1.36

# What the cluster's admission policies require of the test pods; see docs/how-to/add-a-worker.md. For example
# {namespace: platform, labels: {team: platform}}.
# verify_pods: {}

# TCP addresses that pods must reach, like ["db.example.com:5432"]. The smoke tests and scaler verify connect to each.
# verify_addresses: []

# If a DaemonSet runs on other nodes and fails on a new one, warn names its pod in the result. require waits for the
# pod, and the node fails --verify without it.
# verify_daemonsets: warn

# Seconds for load balancers to notice that a node leaves, and for its running requests to end; at most 3600. scaler
# waits only if the node has a NodePort or a hostPort.
# traffic_wait_seconds: 20

# Whether a drain starts the replacement of a Deployment's last Ready pod before it evicts that pod. The annotation
# scaler.dev/surge: "false" switches this off for one pod.
# drain_surge: true

# Programs on this machine that run before and after a node is drained, with JSON on their standard input, see
# docs/how-to/use-power-and-hooks.md. For example:
# [{name: alerts, command: [hooks/silence], at: [before-drain, undo-drain, after-remove], timeout: 30s}]
# hooks: []

# Other addresses of the cloud's services, by name: a private endpoint or a proxy.
# endpoints:
#   tke: https://tke.internal.tencentcloudapi.com

# EKS only: a profile of the AWS configuration.
# profile: prod

# GKE only: the project, and the protocol of its API: grpc, or rest if a proxy allows nothing else.
# project: my-project
# transport: grpc

# AKS only.
# subscription: 00000000-0000-0000-0000-000000000000
# resource_group: prod
# The version of the AKS API. Set an older one for a cloud that does not support this one yet.
# api_version: 2026-08-01
