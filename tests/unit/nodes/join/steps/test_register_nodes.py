from __future__ import annotations

from dataclasses import replace
from datetime import date
from typing import TYPE_CHECKING

import pytest

from scaler.install.workers import POD_CIDRS, TOKEN_IDS
from scaler.model.node_marks import Marks
from scaler.model.plans.plan import FromModel
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.nodes.join.steps.register_nodes import REGISTER_NODES as STEP
from scaler.nodes.join.steps.register_nodes import joining_node_manifest
from scaler.smoke_tests.objects import verification_namespace
from tests.fakes.context import RUN, Fakes, host, hosts
from tests.fakes.kubelets import serving_spec
from tests.unit.install.reference.workers import model_of, worker

if TYPE_CHECKING:
    from pathlib import Path

EARLIER = "20260228-120000-1234"
LABELS = {"kubernetes.io/os": "linux", "node.kubernetes.io/exclude-from-external-load-balancers": "true"}
SIGNAL = {"key": "ToBeDeletedByClusterAutoscaler", "value": "1772330400", "effect": "PreferNoSchedule"}


@pytest.fixture
def fakes(tmp_path: Path) -> Fakes:
    return Fakes(tmp_path, hosts("n1", "n2"))


def test_a_node_is_created_cordoned_and_annotated_with_the_run(fakes: Fakes) -> None:
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    for node in fakes.kube.of("Node").values():
        assert node["spec"]["unschedulable"] is True
        assert node["metadata"]["annotations"] == {RUN_ANNOTATION: RUN, "scaler.dev/out-of-service": "label taint"}
        assert node["metadata"]["labels"] == {"kubernetes.io/hostname": node["metadata"]["name"], **LABELS}


@pytest.mark.parametrize(("change", "cordoned"), [("init", False), ("add-node", True)])
def test_only_the_first_node_is_schedulable_for_ciliums_operator(
    tmp_path: Path, change: str, *, cordoned: bool
) -> None:
    fakes = Fakes(tmp_path, hosts("n1"), cni="cilium")
    context = replace(fakes.context, plan=fakes.context.plan.model_copy(update={"change": change}))
    for _ in range(2):
        assert STEP.apply(context, fakes.hosts) == {}
        assert fakes.kube.of("Node")["n1"]["spec"]["unschedulable"] is cordoned


def test_a_node_has_from_the_beginning_what_kubelets_and_the_node_lifecycle_write_into(fakes: Fakes) -> None:
    STEP.apply(fakes.context, fakes.hosts)
    status = fakes.kube.of("Node")["n1"]["status"]
    (condition,) = status["conditions"]
    assert (condition["type"], condition["status"]) == ("Ready", "False")
    assert condition["lastHeartbeatTime"] == condition["lastTransitionTime"] == "2026-03-01T02:00:00Z"
    assert status["capacity"]
    assert status["allocatable"]


def test_the_pod_cidrs_are_known_once_all_are_allocated(fakes: Fakes) -> None:
    fakes.kube.cidr_delay = 20
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.context[POD_CIDRS] == {"n1": "10.244.1.0/24", "n2": "10.244.2.0/24"}
    assert fakes.clock.monotonic() > 19


def test_a_node_that_gets_no_pod_cidr_fails_alone_with_a_hint(fakes: Fakes) -> None:
    fakes.kube.cidrs = ["10.244.1.0/24"]
    failures = STEP.apply(fakes.context, fakes.hosts)
    assert set(failures) == {"n2"}
    assert "CIDRNotAvailable" in failures["n2"]


def test_a_node_of_an_earlier_run_is_cordoned_and_marked_as_this_runs(fakes: Fakes) -> None:
    fakes.kube.add_node("n1", cidr="10.244.7.0/24", annotations={RUN_ANNOTATION: EARLIER})
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    node = fakes.kube.of("Node")["n1"]
    assert node["spec"]["unschedulable"] is True
    assert node["metadata"]["annotations"] == {RUN_ANNOTATION: RUN}
    assert fakes.context[POD_CIDRS]["n1"] == "10.244.7.0/24"


def test_what_an_earlier_run_left_of_its_verification_is_deleted_and_nothing_else(fakes: Fakes) -> None:
    fakes.kube.add_node("n1", cidr="10.244.7.0/24", annotations={RUN_ANNOTATION: EARLIER})
    for name in (verification_namespace(EARLIER), verification_namespace("another")):
        fakes.kube.add("Namespace", name)
    STEP.apply(fakes.context, fakes.hosts)
    assert set(fakes.kube.of("Namespace")) == {"default", "kube-system", verification_namespace("another")}


def test_a_step_that_is_repeated_changes_nothing(fakes: Fakes) -> None:
    STEP.apply(fakes.context, fakes.hosts)
    before = {name: node["metadata"]["uid"] for name, node in fakes.kube.of("Node").items()}
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert {name: node["metadata"]["uid"] for name, node in fakes.kube.of("Node").items()} == before


@pytest.mark.parametrize(
    ("version", "labels", "taint"),
    [
        ("1.20.2", {"control-plane", "master"}, "node-role.kubernetes.io/master"),
        ("1.24.0", {"control-plane", "master"}, "node-role.kubernetes.io/master"),
        ("1.25.0", {"control-plane"}, "node-role.kubernetes.io/control-plane"),
        ("1.37.0", {"control-plane"}, "node-role.kubernetes.io/control-plane"),
    ],
)
def test_a_master_has_the_role_labels_and_taint_of_its_version(
    tmp_path: Path, version: str, labels: set[str], taint: str
) -> None:
    fakes = Fakes(tmp_path, [host("m1", 1)], kubernetes_version=version)
    STEP.apply(fakes.context, fakes.hosts)
    node = fakes.kube.of("Node")["m1"]
    roles = {key.rpartition("/")[2] for key in node["metadata"]["labels"] if key.startswith("node-role")}
    assert roles == labels
    assert node["spec"]["taints"] == [{"key": taint, "effect": "NoSchedule"}, SIGNAL]


def test_a_master_that_is_a_worker_too_has_no_taint(tmp_path: Path) -> None:
    fakes = Fakes(tmp_path, [host("m1", 1)], master_is_worker=True)
    STEP.apply(fakes.context, fakes.hosts)
    assert fakes.kube.of("Node")["m1"]["spec"]["taints"] == [SIGNAL]


def test_undo_deletes_the_node_of_this_run(fakes: Fakes) -> None:
    STEP.apply(fakes.context, fakes.hosts)
    STEP.undo(fakes.context, fakes.hosts[0])
    assert set(fakes.kube.of("Node")) == {"n2"}


@pytest.mark.parametrize("annotations", [{}, {RUN_ANNOTATION: EARLIER}])
def test_undo_keeps_a_node_that_is_not_this_runs(fakes: Fakes, annotations: dict[str, str]) -> None:
    fakes.kube.add_node("n1", annotations=annotations)
    STEP.undo(fakes.context, fakes.hosts[0])
    assert set(fakes.kube.of("Node")) == {"n1"}


def test_undo_of_a_node_that_was_never_created_is_no_error(fakes: Fakes) -> None:
    STEP.undo(fakes.context, fakes.hosts[0])
    assert fakes.kube.of("Node") == {}


def test_a_node_carries_its_pool_and_its_failure_domain_from_the_beginning(tmp_path: Path) -> None:
    n1 = host("n1", 11).model_copy(update={"pool": "web", "failure_domain": "rack-2"})
    pools = {"web": {"labels": {"disk": "ssd"}, "taints": ["dedicated=web:NoSchedule", "new:NoExecute"]}}
    fakes = Fakes(tmp_path, [n1], pools=pools)
    assert STEP.apply(fakes.context, [n1]) == {}
    node = fakes.kube.of("Node")["n1"]
    assert node["metadata"]["labels"] == {
        "kubernetes.io/hostname": "n1",
        **LABELS,
        "scaler.dev/pool": "web",
        "disk": "ssd",
        "topology.kubernetes.io/zone": "rack-2",
    }
    # What the node lifecycle taints is beside them.
    ours = [taint for taint in node["spec"]["taints"] if not taint["key"].startswith("node.kubernetes.io/")]
    assert ours == [
        {"key": "dedicated", "value": "web", "effect": "NoSchedule"},
        {"key": "new", "effect": "NoExecute"},
        SIGNAL,
        {"key": "startup-taint.cluster-autoscaler.kubernetes.io/scaler-joining", "effect": "NoSchedule"},
    ]
    assert "Node n1: scaler.dev/pool=web" in STEP.describe(fakes.context.plan, fakes.context.cluster.settings)[-1]


def test_a_master_is_in_its_failure_domain_and_in_no_pool(tmp_path: Path) -> None:
    n1 = host("n1", 11).model_copy(update={"pool": "web", "failure_domain": "rack-2"})
    fakes = Fakes(tmp_path, [n1], pools={"web": {"taints": ["dedicated=web:NoSchedule"]}})
    fakes.context.plan = fakes.context.plan.model_copy(update={"adds_to": "masters"})
    STEP.apply(fakes.context, [n1])
    node = fakes.kube.of("Node")["n1"]
    assert node["metadata"]["labels"]["topology.kubernetes.io/zone"] == "rack-2"
    assert "scaler.dev/pool" not in node["metadata"]["labels"]
    assert "dedicated" not in [taint["key"] for taint in node["spec"]["taints"]]


@pytest.mark.parametrize(("ours", "left"), [(True, {"of-n2"}), (False, {"of-n1", "of-token", "of-n2"})])
def test_undo_deletes_the_pending_requests_of_its_own_node(fakes: Fakes, left: set[str], *, ours: bool) -> None:
    if ours:
        STEP.apply(fakes.context, fakes.hosts)
    else:
        fakes.kube.add_node("n1")
    fakes.context[TOKEN_IDS]["n1"] = "abcdef"
    for name in ("n1", "n2"):
        fakes.kube.submit(f"of-{name}", **serving_spec(name, "10.0.0.99"))
    fakes.kube.submit("of-token", **serving_spec("n1", "10.0.0.99") | {"username": "system:bootstrap:abcdef"})
    STEP.undo(fakes.context, fakes.hosts[0])
    assert set(fakes.kube.of("CertificateSigningRequest")) == left


@pytest.mark.parametrize(("text", "room"), [("kind: Pod", {"pods": "16", "cpu": "2"}), ("kind: Config", {"pods": "0"})])
def test_a_node_has_room_only_for_copied_static_pods(fakes: Fakes, text: str, room: dict[str, str]) -> None:
    allocatable = {"pods": "16", "cpu": "2", "example.com/gpu": "1"}
    running = {"metadata": {"name": "old"}, "spec": {}, "status": {"allocatable": allocatable}}
    fakes.kube.create([{"apiVersion": "v1", "kind": "Node", **running}])
    model = model_of(worker(1)).model_copy(update={"texts": {"/file": text}})
    source = FromModel(model=model, expires=date.max, compared="old")
    context = replace(fakes.context, plan=fakes.context.plan.model_copy(update={"from_model": source}))
    manifest = joining_node_manifest(context, fakes.hosts[0], Marks(), (), cordoned=True)
    assert manifest["status"]["allocatable"] == room
