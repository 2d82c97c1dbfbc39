from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.kube import inspect
from scaler.nodes.join import file_sources
from tests.fakes.clock import FakeClock
from tests.fakes.context import cluster, hosts, plan
from tests.fakes.kube import FakeKube

if TYPE_CHECKING:
    from pathlib import Path

NEW, W1, W2, W3 = hosts("new", "w1", "w2", "w3")


def chosen(
    tmp_path: Path, changes: dict[str, dict[str, Any]], step: str = "nodes_registered", **more: Any
) -> list[str]:
    kube = FakeKube(FakeClock())
    for name in ("w1", "w2", "w3"):
        kube.add_node(name)
        node, own = kube.of("Node")[name], changes.get(name, {})
        node["spec"]["unschedulable"] = own.get("cordoned", False)
        node["status"]["nodeInfo"] = {"kubeletVersion": own.get("version", "v1.20.2")}
        node["status"]["conditions"] = [{"type": "Ready", "status": own.get("ready", "True")}]
    known = cluster(tmp_path, **{"workers": (W1, W2, W3), **more})
    return list(file_sources.add_to_plan(known, inspect(kube), plan([NEW], step)).file_sources.values())


def test_the_first_ready_worker_serves(tmp_path: Path) -> None:
    assert chosen(tmp_path, {}) == ["w1"]
    assert chosen(tmp_path, {"w1": {"ready": "Unknown"}}) == ["w2"]


def test_a_worker_with_another_version_or_a_cordon_is_the_last_choice(tmp_path: Path) -> None:
    assert chosen(tmp_path, {"w1": {"version": "v1.19.0"}, "w2": {"cordoned": True}}) == ["w3"]
    assert chosen(tmp_path, {name: {"cordoned": True} for name in ("w1", "w2", "w3")}) == ["w1"]


def test_no_master_member_of_etcd_or_load_balancer_serves(tmp_path: Path) -> None:
    assert chosen(tmp_path, {}, masters=(W1,), etcd=(W2,), loadbalancers=(W3,)) == []


def test_a_worker_of_another_architecture_does_not_serve(tmp_path: Path) -> None:
    assert chosen(tmp_path, {}, workers=(W1.model_copy(update={"arch": "arm64"}), W2)) == ["w2"]


def test_nobody_serves_if_that_is_switched_off_or_no_host_gets_files(tmp_path: Path) -> None:
    assert chosen(tmp_path, {}, peer_transfer=False) == []
    assert chosen(tmp_path, {}, step="inventory_written") == []
