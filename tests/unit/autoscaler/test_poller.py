from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.autoscaler import node_groups, poller
from scaler.autoscaler.model import State
from scaler.autoscaler.poller import Poller
from scaler.clients.kube import Kube, ObjectChangedError, resources
from tests.fakes.clock import FakeClock
from tests.fakes.fleet import Fleet
from tests.fakes.kube import FakeKube, Request
from tests.unit.autoscaler.server import MARK

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.inventory import Cluster


DEDICATED = {"key": "dedicated", "value": "web", "effect": "NoSchedule"}


@pytest.fixture
def inventory(tmp_path: Path) -> Path:
    (tmp_path / "hosts.yml").write_text("all: {}\n")
    (tmp_path / "group_vars").mkdir()
    (tmp_path / "group_vars" / "all.yml").write_text("{}\n")
    return tmp_path


@pytest.fixture
def reads() -> list[str]:
    return []


@pytest.fixture
def api() -> FakeKube:
    kube = FakeKube(FakeClock())
    for name, provider_id in {"web-1": "", "web-2": "scaler://prod/web-2", "m1": ""}.items():
        kube.add_node(name)
        kube.of("Node")[name]["spec"] = {"providerID": provider_id, "taints": [DEDICATED, MARK]}
    return kube


@pytest.fixture
def polling(inventory: Path, api: FakeKube, reads: list[str], monkeypatch: pytest.MonkeyPatch) -> Poller:
    cluster = Fleet().inspect().cluster.model_copy(update={"directory": inventory})

    def read(name: str) -> Cluster:
        reads.append(name)
        return cluster

    monkeypatch.setattr(poller, "read_cluster", read)
    monkeypatch.setattr(Kube, "connect", lambda _, **__: api)
    return Poller("prod", cluster, FakeClock())


def test_a_host_whose_join_failed_on_another_machine_is_not_chosen(polling: Poller, api: FakeKube) -> None:
    def chosen() -> str:
        snapshot = polling.inspect()
        return node_groups.increase(snapshot, State(), "batch", 1, snapshot.at).wishes[0].host

    first = polling.inspect().cluster.hosts()[chosen()]
    record = {"version": 1, "address": first.address, "run": "20260101-020000-aaaa", "at": "2026-01-01T02:00:00Z"}
    metadata = {"name": "scaler-standby-failed-joins", "namespace": "kube-system"}
    data = {first.name: json.dumps(record)}
    api.create([{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}])
    assert chosen() != first.name


def test_the_inventory_is_read_when_it_has_changed_and_nodes_each_time(
    polling: Poller, inventory: Path, api: FakeKube, reads: list[str]
) -> None:
    requests: list[Request] = []
    api.refuse = requests.append
    node = polling.inspect().node("web-1")
    assert node
    assert node.spec.provider_id == "scaler://prod/web-1"
    polling.inspect()
    assert (reads, [each.name for each in requests if each.verb == "patch"]) == (["prod"], ["web-1"])
    (inventory / "group_vars" / "all.yml").write_text("pools: {}\n")
    polling.inspect()
    assert reads == ["prod", "prod"]


def test_untaints_only_the_nodes_that_stay(polling: Poller, api: FakeKube) -> None:
    polling.untaint(["web-2"])
    polling.untaint([])
    taints = {name: node["spec"]["taints"] for name, node in api.of("Node").items()}
    assert taints == {"web-1": [DEDICATED, MARK], "web-2": [DEDICATED], "m1": [DEDICATED, MARK]}


def test_does_not_overwrite_a_taint_that_was_added_since_the_read(polling: Poller, api: FakeKube) -> None:
    def add_taint(request: Request) -> None:
        if request.verb == "patch":
            api.refuse = lambda _: None
            api.patch(resources.NODES, "web-2", {"spec": {"taints": [DEDICATED, MARK, {**MARK, "key": "new"}]}})

    api.refuse = add_taint
    with pytest.raises(ObjectChangedError):
        polling.untaint(["web-2"])
    polling.untaint(["web-2"])
    assert [taint["key"] for taint in api.of("Node")["web-2"]["spec"]["taints"]] == ["dedicated", "new"]


def test_keeps_the_taint_of_a_node_that_a_run_has_out_of_service(polling: Poller, api: FakeKube) -> None:
    api.annotate(["web-2"], {"scaler.dev/out-of-service": "label taint"})
    polling.untaint(["web-2"])
    assert MARK in api.of("Node")["web-2"]["spec"]["taints"]
