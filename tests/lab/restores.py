"""Clusters with three masters for the tests of ``scaler restore``, and what these tests verify."""

from __future__ import annotations

import json
import os
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import resources
from scaler.clients.local.files import sha256
from scaler.clients.local.places import cache_dir
from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from scaler.lab.tools import within
from tests.lab import foreign
from tests.lab.conftest import Cluster, keep_labs, running_cluster
from tests.lab.endpoints import MovingCluster

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

NAME = os.environ.get("SCALER_TEST_LAB", "") + "restore"
VIP_ON_MASTERS = ("--vip", "--loadbalancers", "0")


@contextmanager
def own_cluster(
    state: Path, *up: str, grow: tuple[str, ...] = ("add-master", "m2", "m3"), code: int = 0
) -> Iterator[MovingCluster]:
    """Create a cluster with the worker n1, and grow its control plane; n2 and n3 are on standby."""
    with running_cluster(NAME, state, keep=keep_labs(), up=("--masters", "3", "--workers", "3", *up)) as cluster:
        found = MovingCluster(cluster.where, cluster.where.inventory, cluster.environment)
        found.does("add-node", "n1", "--yes")
        found.does(*grow, "--yes", code=code)
        yield found


@contextmanager
def kubeasz_cluster(home: Path, *up: str) -> Iterator[MovingCluster]:
    """Adopt three masters and the worker n1. No member has etcdutl, and the lab's store has it."""
    with foreign.adopted(LabLayout.kubeasz, home, ["--masters", "3", "--workers", "2", *up], []) as found:
        found.move_registry("n1")
        allow_etcdutl(home / "prod")
        yield MovingCluster(Lab(foreign.NAME), home / "prod", found.environment)


def allow_etcdutl(inventory: Path) -> None:
    """Add the digests of the store's etcdutl to an adopted inventory."""
    store = cache_dir() / "store"
    with (inventory / "binaries.sha256").open("a") as manifest:
        for path in store.glob("etcd/*/*/etcdutl"):
            manifest.write(f"{sha256(path)}  {path.relative_to(store)}\n")


def namespaces(cluster: MovingCluster) -> set[str]:
    return {each["metadata"]["name"] for each in cluster.kube.get(resources.NAMESPACES)}


def revision(cluster: MovingCluster) -> int:
    return int(json.loads(cluster.kubectl("get", "--raw=/api/v1/namespaces"))["metadata"]["resourceVersion"])


def databases(cluster: MovingCluster, name: str) -> set[str]:
    """Return the inode of each database in the data directory of a host, without temporary copies."""
    line = "find /var/lib/etcd -path '*/member*/snap/db' ! -path '*/scaler-restore/*' -printf '%i\n'"
    return set(cluster.hosts[name].exec(["sh", "-c", line]).out.split())


def must_be_healthy(cluster: MovingCluster) -> Any:
    status = cluster.does("status", "--wait=3m")
    assert len({member["cluster_id"] for member in status["etcd"]["members"]}) == 1
    return status


def old_masters_must_serve(cluster: MovingCluster, *names: str) -> None:
    """Switch lost masters on, and wait until they have formed their own cluster."""
    for name in names:
        cluster.hosts[name].power_on()

    def ready() -> bool:
        return not any(cluster.kube.at(cluster.server(name)).within(2).why_not_ready() for name in names)

    assert within(180, ready, every=1)


def save_snapshot(cluster: Cluster) -> str:
    done = cluster.scaler("snapshot", "--cluster", cluster.where.name, "--output", "json")
    assert done.status == 0, done.out
    return str(json.loads(done.out)["data"]["snapshot"])


def work_left(data: dict[str, Any]) -> dict[str, str]:
    """Return a result's ``later``, except the advice that is only about a member's old data."""
    with_old_data = data["measures"].get("old_data", {})
    later = data["later"].items()
    return {name: text for name, text in later if name not in with_old_data or "scaler " in text}
