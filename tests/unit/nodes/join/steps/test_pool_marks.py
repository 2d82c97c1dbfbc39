"""The labels and taints of Nodes follow the inventory, and those of people and controllers stay."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients import kube
from scaler.clients.kube import pods, resources
from scaler.drain.forecast import new_marks
from scaler.errors import PreflightError
from scaler.model.machine_pools import MachinePool
from scaler.model.node_marks import MarksChange, all_marks
from scaler.nodes import marks
from scaler.nodes.join.steps.pool_marks import revert, update
from tests.fakes.controllers import Controllers
from tests.fakes.playbooks import UNITS
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.findings import Finding

WEB = {"labels": {"disk": "ssd", "tier": "a"}, "taints": ["web:PreferNoSchedule"]}
IN_WEB = "scaler.dev/pool=web"
JOINED = {IN_WEB, "disk=ssd", "tier=a", "web:PreferNoSchedule", "team=x"}


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Controllers:
    """Return a cluster whose n1 has joined the pool web, and has got a label by hand."""
    machines = Controllers.of_workers(tmp_path, monkeypatch, "n1", "n2")
    machines.kube.annotate(["m1"], {marks.ANNOTATION: '{"version":1,"master_is_worker":false}'})
    machines.allow_removal("n1")
    set_pools(machines, web=WEB)
    set_hosts(machines, pool="web")
    machines.scaler("add-node", "n1", "--yes")
    machines.kube.label(["n1"], {"team": "x"})
    return machines


def set_pools(machines: Controllers, **pools: object) -> None:
    session = machines.connect()
    parsed = {name: MachinePool.model_validate(pool) for name, pool in pools.items()}
    settings = session.cluster.settings.model_copy(update={"pools": parsed})
    session.cluster = session.cluster.model_copy(update={"settings": settings})


def set_hosts(machines: Controllers, **fields: object) -> None:
    session = machines.connect()
    hosts = session.cluster.hosts()
    session.cluster = session.cluster.with_hosts(hosts[name].model_copy(update=fields) for name in ("n1", "n2"))


def planned(machines: Controllers) -> dict[str, MarksChange]:
    return marks.changes(machines.connect().cluster, kube.inspect(machines.kube))


def follow(machines: Controllers) -> MarksChange:
    """Update n1 twice, as a resumed run does."""
    change = planned(machines)["n1"]
    for _ in range(2):
        update(machines.fakes.context, "n1", change)
    assert planned(machines) == {}
    return change


def words(machines: Controllers, name: str = "n1") -> set[str]:
    (node,) = kube.nodes(machines.kube, [name])
    return {word for word in all_marks(node).words if not word.startswith("kubernetes.io/")}


def forecast(machines: Controllers, *, allow_pending: bool = False) -> list[Finding]:
    workload = pods.workload(machines.kube, kube.nodes(machines.kube))
    return new_marks.check(workload, planned(machines), allow_pending=allow_pending)


def test_added_changed_and_removed_marks_follow_and_are_rolled_back(machines: Controllers) -> None:
    assert planned(machines) == {}
    set_pools(machines, web={"labels": {"tier": "b", "new": ""}, "taints": ["web=1:NoSchedule"]})
    change = follow(machines)
    assert words(machines) == {IN_WEB, "tier=b", "new=", "web=1:NoSchedule", "team=x"}
    for _ in range(2):
        revert(machines.fakes.context, "n1", change)
    assert (words(machines), planned(machines)) == (JOINED, {"n1": change})


def test_a_host_leaves_its_pool_and_zone_but_keeps_a_value_set_by_hand(machines: Controllers) -> None:
    machines.kube.label(["n1"], {"tier": "mine"})
    set_hosts(machines, pool=None, failure_domain="r1")
    follow(machines)
    assert words(machines) == {"topology.kubernetes.io/zone=r1", "tier=mine", "team=x"}
    set_hosts(machines, failure_domain=None)
    follow(machines)
    assert words(machines) == {"tier=mine", "team=x"}


@pytest.mark.parametrize("record", [None, "[", '{"version": 2, "labels": {"team": "x"}}'])
def test_without_a_record_only_the_marks_of_the_former_pool_are_removed(
    machines: Controllers, record: str | None
) -> None:
    machines.kube.annotate(["n1"], {marks.ANNOTATION: record})
    assert planned(machines)["n1"].is_record_only
    set_pools(machines, web={**WEB, "labels": {"tier": "a"}}, db={})
    set_hosts(machines, pool="db")
    warnings = marks.origin_warnings(machines.connect().cluster, kube.inspect(machines.kube), ["n1"])
    assert list(warnings) == [naming("n1", "disk=ssd")]
    follow(machines)
    assert words(machines) == {"scaler.dev/pool=db", "disk=ssd", "team=x"}


def test_a_startup_taint_is_not_set_again(machines: Controllers) -> None:
    set_pools(machines, web={**WEB, "taints": [*WEB["taints"], "node.cilium.io/agent-not-ready=true:NoExecute"]})
    assert planned(machines) == {}


def test_a_taint_of_a_concurrent_writer_stays(machines: Controllers, monkeypatch: pytest.MonkeyPatch) -> None:
    taint = {"key": "node.kubernetes.io/unreachable", "effect": "NoExecute", "timeAdded": "2026-03-01T00:00:00Z"}
    patch = machines.kube.patch

    def patch_after_controller(*arguments: Any) -> object:
        taints = machines.kube.of("Node")["n1"]["spec"]["taints"]
        patch(resources.NODES, "n1", {"spec": {"taints": [*taints, taint]}})
        monkeypatch.setattr(machines.kube, "patch", patch)
        return patch(*arguments)

    monkeypatch.setattr(machines.kube, "patch", patch_after_controller)
    set_pools(machines, web={})
    follow(machines)
    assert machines.kube.of("Node")["n1"]["spec"]["taints"] == [taint]


def test_deleted_marks_do_not_return_from_standby(machines: Controllers) -> None:
    set_pools(machines, web={})
    machines.scaler("remove-node", "n1", "--yes")
    machines.scaler("add-node", "n1", "--yes")
    assert words(machines) == {IN_WEB, "team=x"}


def test_deleted_marks_are_not_inherited(machines: Controllers, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(UNITS, "prefetch.yml", set())
    set_pools(machines, web={})
    machines.scaler("replace-node", "n1", "--yes")
    assert words(machines, "n2") == {IN_WEB, "team=x"}


def test_a_rollback_evicts_no_pod(machines: Controllers) -> None:
    set_pools(machines, web={"taints": ["web:NoExecute"]})
    assert follow(machines).evicts_pods
    set_pools(machines, web={})
    change = follow(machines)
    machines.kube.add_pod("shop", "n1", "ReplicaSet/shop")
    revert(machines.fakes.context, "n1", change)
    assert words(machines) == {IN_WEB, "team=x"}


def test_pods_that_select_a_removed_label_are_named(machines: Controllers) -> None:
    machines.kube.add_pod("shop", "n1", "ReplicaSet/shop", nodeSelector={"disk": "ssd"})
    machines.kube.add_pod("other", "n1", "ReplicaSet/other")
    machines.kube.cordon(["n1"])
    set_pools(machines, web={})
    (warning,) = forecast(machines)
    assert (warning, "default/other" in str(warning)) == (naming("n1", "default/shop"), False)


def test_a_taint_of_the_whole_pool_is_refused_if_pods_have_no_other_node(machines: Controllers) -> None:
    machines.scaler("add-node", "n2", "--yes")
    set_pools(machines, web={**WEB, "taints": ["web:NoExecute"]})
    machines.kube.add_pod("moves", "n1", "ReplicaSet/moves")
    machines.kube.add_pod("stays", "n1", "ReplicaSet/stays", nodeSelector={"disk": "ssd"}, tolerations=[{"key": "web"}])
    assert forecast(machines) == []
    machines.kube.add_pod("shop", "n1", "ReplicaSet/shop", nodeSelector={"disk": "ssd"})
    with pytest.raises(PreflightError, match="default/shop"):
        forecast(machines)
    machines.kube.add_pod("agent", "n2", "DaemonSet/agent")
    assert forecast(machines, allow_pending=True) == [naming("n1", "default/shop"), naming("n2", "default/agent")]
