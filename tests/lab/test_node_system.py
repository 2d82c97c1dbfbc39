"""A node shares its host with the system: with its processes, and with services that delete routes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.lab.tools import within
from scaler.model.resources import amount

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.lab.machine import LabMachine
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


@pytest.fixture(scope="module")
def worker(cluster: Cluster) -> Iterator[LabMachine]:
    cluster.have_workers("n1")
    yield cluster.hosts["n1"]
    cluster.pristine()


def routes_to_pods(host: LabMachine) -> str:
    return host.exec(["ip", "route", "show", "proto", "197"]).out


@pytest.mark.parametrize("resource", ["cpu", "memory"])
def test_a_master_reserves_more_than_a_worker(cluster: Cluster, worker: LabMachine, resource: str) -> None:
    def reserved(name: str) -> float:
        status = cluster.nodes()[name]["status"]
        return amount(status["capacity"][resource]) - amount(status["allocatable"][resource])

    # Every kubelet keeps this much memory free by evictions.
    least = amount("100Mi") if resource == "memory" else 0
    assert reserved("m1") > reserved(worker.name) > least


def test_deleted_routes_return_within_seconds(worker: LabMachine) -> None:
    # Twice, since the routes are also written at the end of each watch of the Nodes.
    for _ in range(2):
        worker.exec(["ip", "route", "flush", "proto", "197"])
        assert within(15, lambda: bool(routes_to_pods(worker)), every=0.5)
