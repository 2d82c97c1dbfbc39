"""An inventory with runtime settings, and the files that its hosts get."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import yaml

from scaler.inventory import reading, role_files

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster

CRI = "io.containerd.grpc.v1.cri"
IMAGES = "io.containerd.cri.v1.images"
RUNTIME = "io.containerd.cri.v1.runtime"
NVIDIA = {"default_runtime_name": "nvidia", "runtimes": {"nvidia": {"options": {"BinaryName": "/usr/bin/nvidia"}}}}
# The same settings in both forms.
VERSION_2 = {
    "root": "/data/containerd",
    "plugins": {CRI: {"max_concurrent_downloads": 7, "containerd": {**NVIDIA, "discard_unpacked_layers": True}}},
}
VERSION_3 = {
    "root": "/data/containerd",
    "plugins": {
        IMAGES: {"max_concurrent_downloads": 7, "discard_unpacked_layers": True},
        RUNTIME: {"containerd": NVIDIA},
    },
}
_HOSTS = """
[masters]
m1 ansible_host=127.0.0.11 node_ip=192.0.2.11 pool=gpu
[workers]
n1 ansible_host=127.0.0.21 node_ip=192.0.2.21
[standby]
g1 ansible_host=127.0.0.31 node_ip=192.0.2.31 pool=gpu
"""
_VARIABLES = {
    "cluster_name": "prod",
    "kubernetes_version": "1.30.4",
    "etcd_version": "3.5.9",
    "api_endpoint": "192.0.2.10:6443",
    "pod_cidr": "10.244.0.0/16",
    "service_cidr": "10.96.0.0/16",
    "cluster_dns": "10.96.0.10",
    "pools": {"gpu": {}},
}


def cluster_with(directory: Path, **variables: Any) -> Cluster:
    """Write and read an inventory: the master m1, the worker n1, and g1 of the pool gpu on standby."""
    (directory / "group_vars").mkdir(parents=True, exist_ok=True)
    (directory / "hosts.ini").write_text(_HOSTS)
    (directory / "group_vars" / "all.yml").write_text(yaml.safe_dump(_VARIABLES | variables))
    return reading.read(directory)


def files_of(cluster: Cluster, name: str) -> dict[str, role_files.RoleFile]:
    bundle = role_files.render(cluster, cluster.hosts()[name], "worker", {"node_pod_cidr": "10.244.1.0/24"})
    return {file.path: file for file in bundle.files}
