"""What the plan of remove-node reads and refuses, before the first eviction."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from scaler.clients.kube import pods
from scaler.drain.steps import drain_nodes
from scaler.errors import PreflightError
from scaler.model.drain import Drain
from scaler.nodes.leave import delete_nodes
from scaler.workers.remove.planning import prepare
from tests.fakes import context
from tests.fakes.leaving import inhabit
from tests.fakes.session import FakeSession, session

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.plans.plan import Plan

WORKERS = context.hosts("n1", "n2", "w1")
LVM = "topology.lvm.example.test/node"


@pytest.fixture
def live(tmp_path: Path) -> FakeSession:
    result = session(tmp_path, WORKERS, workers=WORKERS)
    inhabit(result.fakes, tmp_path, "n1", "n2", "w1")
    result.cluster = result.fakes.context.cluster
    for name, node in result.fakes.kube.of("Node").items():
        node["metadata"]["labels"] |= {LVM: name, "kubernetes.io/hostname": name}
        node["status"]["allocatable"] = {"cpu": "0" if name == "m1" else "1", "pods": "110"}
    return result


def plan(live: FakeSession, *names: str, **options: Any) -> Plan:
    return prepare(live, names, drain=Drain(**options), max_unavailable=1, dead=False, progress=lambda _: None)


def add_pods(live: FakeSession, *nodes: str, cpu: str) -> None:
    for number, node in enumerate(nodes):
        containers = [{"resources": {"requests": {"cpu": cpu}}}]
        live.fakes.kube.add_pod(f"web-{number}", node, "ReplicaSet/web", containers=containers)


def add_volume(live: FakeSession, key: str, *nodes: str) -> None:
    terms = [{"matchExpressions": [{"key": key, "operator": "In", "values": nodes}]}]
    spec = {
        "claimRef": {"namespace": "default", "name": "data"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": terms}},
    }
    live.fakes.kube.add("PersistentVolume", "pv-1", spec=spec)


def add_database(live: FakeSession) -> None:
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
    live.fakes.kube.add_pod("db-0", "n1", "StatefulSet/db", volumes=volumes)


def test_the_pods_of_all_leaving_nodes_are_packed_together(live: FakeSession) -> None:
    add_pods(live, "n1", "n2", cpu="600m")
    assert not plan(live, "n1").empty
    with pytest.raises(PreflightError, match="600m cpu") as error:
        plan(live, "n1", "n2")
    assert "--allow-pending" in error.value.hint
    assert [pod.pending for pod in plan(live, "n1", "n2", allow_pending=True).pods].count(True) == 1


@pytest.mark.parametrize(("cpu", "reads_all"), [("1", False), ("2", True)])
def test_a_large_cluster_lists_all_pods_only_if_a_few_nodes_have_no_room(
    live: FakeSession, monkeypatch: pytest.MonkeyPatch, cpu: str, *, reads_all: bool
) -> None:
    kube, by_node = live.fakes.kube, Mock(wraps=pods.by_node)
    for number in range(200):
        kube.add_node(f"x{number}")["status"]["allocatable"] = {"cpu": "2" if number == 0 else "1"}
    add_pods(live, "n1", cpu=cpu)
    monkeypatch.setattr(pods, "by_node", by_node)
    assert plan(live, "n1").pods[0].room_on
    assert any(call.args[2:] in ((), (None,)) for call in by_node.call_args_list) is reads_all


def test_a_job_that_is_not_retried_is_refused(live: FakeSession) -> None:
    live.fakes.kube.add("Job", "once", "default", spec={"backoffLimit": 0})["metadata"]["uid"] = "uid-once"
    live.fakes.kube.add_pod("once-1", "n1", "Job/once", restartPolicy="Never")
    with pytest.raises(PreflightError, match=r"Job once .*backoffLimit 0"):
        plan(live, "n1")


def test_a_volume_that_its_drivers_label_ties_to_the_node_is_refused(live: FakeSession) -> None:
    add_volume(live, LVM, "n1")
    add_database(live)
    with pytest.raises(PreflightError, match=r"local volume .*claim data"):
        plan(live, "n1")


def test_a_volume_that_a_remaining_node_can_use_needs_no_option(live: FakeSession) -> None:
    add_volume(live, "kubernetes.io/hostname", "n1", "w1")
    add_database(live)
    assert plan(live, "n1").pods[0].loses == ()


def test_a_local_volume_without_a_pod_is_refused(live: FakeSession) -> None:
    add_volume(live, "kubernetes.io/hostname", "n1")
    with pytest.raises(PreflightError, match=r"pv-1 .*default/data"):
        plan(live, "n1")


def test_a_pod_with_two_budgets_is_refused(live: FakeSession) -> None:
    live.fakes.kube.add_pod("two-1", "n1", "ReplicaSet/two", labels={"app": "two"})
    for name in "ab":
        live.fakes.kube.add("PodDisruptionBudget", name, "default", spec={"selector": {"matchLabels": {"app": "two"}}})
    with pytest.raises(PreflightError, match=r"default/a .*default/b"):
        plan(live, "n1")


def test_the_plan_names_the_finalizers_of_the_node(live: FakeSession) -> None:
    live.fakes.kube.of("Node")["n1"]["metadata"]["finalizers"] = ["example.test/node"]
    assert any("example.test/node" in each.message for each in plan(live, "n1").findings)


def test_a_pod_that_tolerates_the_cordon_is_named_and_replaced_once_the_node_is_deleted(live: FakeSession) -> None:
    fakes = live.fakes
    fakes.kube.add_pod("operator-1", "n1", "ReplicaSet/operator", tolerations=[{"operator": "Exists"}])
    fakes.context.plan = wanted = plan(live, "n1")
    assert "node.kubernetes.io/unschedulable" in drain_nodes.DRAIN_NODES.describe(wanted, live.cluster.settings)[-1]
    assert drain_nodes.DRAIN_NODES.apply(fakes.context, wanted.hosts) == {}
    assert delete_nodes.DELETE_NODES.apply(fakes.context, wanted.hosts) == {}
    assert [pod["spec"]["nodeName"] != "n1" for pod in fakes.kube.of("Pod").values()] == [True]
