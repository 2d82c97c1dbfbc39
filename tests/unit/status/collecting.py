"""Collect the status of a fake cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler import status as use_case
from scaler.status.health import problems
from tests.fakes.control_plane import APISERVER, FakeControlPlane

if TYPE_CHECKING:
    from scaler.model.status import Status


def add_dns(cluster: FakeControlPlane, *, behind: int = 2, ready: int = 2) -> None:
    meta = {"name": "kube-dns", "namespace": "kube-system"}
    behind_it = [{"ip": f"10.244.0.{n + 2}"} for n in range(behind)]
    for manifest in (
        {"kind": "Service", "metadata": dict(meta), "spec": {"clusterIP": "10.96.0.10"}},
        {"kind": "Endpoints", "metadata": dict(meta), "subsets": [{"addresses": behind_it}]},
        {
            "kind": "Deployment",
            "metadata": {**meta, "name": "coredns"},
            "spec": {"replicas": 2},
            "status": {"readyReplicas": ready},
        },
    ):
        cluster.fakes.kube._store(manifest)


def collect(cluster: FakeControlPlane) -> Status:
    return use_case.collect(cluster.session())


def messages(seen: Status, *, warnings: bool = False) -> list[str]:
    return [problem.message for problem in problems(seen) if warnings or problem.kind == "unmet"]


def power_off(cluster: FakeControlPlane, *names: str) -> None:
    for name in names:
        cluster.fakes.ssh.machines[name].unreachable = True
        cluster._stop(cluster.machines[name], APISERVER)
        cluster.etcd.stop(cluster.machines[name].host.address)
