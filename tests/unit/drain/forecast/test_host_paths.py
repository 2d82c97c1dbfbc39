from __future__ import annotations

from typing import Any

import pytest

from scaler.drain.forecast.node_data import data_paths
from tests.unit.workloads import pod


def paths_of(path: str, *mounts: dict[str, Any], kind: str = "", key: str = "containers") -> list[str]:
    spec: dict[str, Any] = {key: [{"volumeMounts": [{"name": "host", **mount}]} for mount in mounts or ({},)]}
    user = pod("db-0", volumes=[{"name": "host", "hostPath": {"path": path, "type": kind}}], **spec)
    return data_paths(user, user.spec.volumes[0])


@pytest.mark.parametrize(
    "path",
    [
        "/data/mysql",
        "/data/kafka/logs",
        "/devops",
        "/etc/shop/data",
        "/home/app",
        "/opt",
        "/tmp/hostpath-provisioner/db",  # noqa: S108 - only compared
        "/usr/local/mysql/data",
        "/usr/share/elasticsearch/data",
        "/var/lib/docker/volumes/db",
        "/var/lib/kubelet/shop",
        "/var/lib/mysql",
        "/var/lib/rook/mon-a/data",
        "/var/logs-db",
    ],
)
def test_a_writable_directory_has_data(path: str) -> None:
    assert paths_of(path) == [path]


@pytest.mark.parametrize(
    "path",
    [
        "/",
        "/dev/kvm",
        "/etc",
        "/etc/localtime",
        "/etc/resolv.conf",
        "/etc/ssl/certs",
        "/lib/modules",
        "/opt/agent/agent.sock",
        "/run/containerd",
        "/usr/share/zoneinfo/Asia/Shanghai",
        "/var/lib/docker/containers",
        "/var/lib/kubelet",
        "/var/lib/kubelet/device-plugins",
        "/var/lib/kubelet/plugins/csi.example.test/",
        "/var/log",
        "/var/log/shop",
        "/var/run/docker.sock",
    ],
)
def test_a_mount_of_the_system_has_no_data(path: str) -> None:
    assert paths_of(path) == []


@pytest.mark.parametrize(("kind", "has_data"), [("Socket", False), ("BlockDevice", False), ("FileOrCreate", True)])
def test_sockets_and_devices_have_no_data_wherever_they_are(kind: str, *, has_data: bool) -> None:
    assert bool(paths_of("/srv/app/x", kind=kind)) == has_data


def test_one_writable_mount_is_enough() -> None:
    assert paths_of("/data", {"readOnly": True}) == []
    assert paths_of("/data", {"readOnly": True}, {}) == ["/data"]
    assert paths_of("/data", {"readOnly": True}, key="initContainers") == []


@pytest.mark.parametrize("key", ["subPath", "subPathExpr"])
def test_the_sub_path_decides(key: str) -> None:
    assert paths_of("/var", {key: "lib/mysql"}, {key: "log"}) == ["/var/lib/mysql"]
