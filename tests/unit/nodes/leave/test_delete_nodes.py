from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import resources
from scaler.errors import StepError, UnreachableError
from scaler.network import cni
from scaler.nodes.leave.delete_nodes import DELETE_NODES as STEP
from tests.fakes.kubelets import serving_spec
from tests.fakes.leaving import leaving
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path


class _Keeping(cni.Plain):
    node_kinds = (resources.Resource("cilium.io", "ciliumnodes"),)


def test_exactly_the_nodes_that_leave_are_deleted(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert fakes.kube.of("Node").keys() == {"m1", "n2", "w1"}


def test_it_can_be_repeated(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    STEP.apply(fakes.context, fakes.hosts)
    assert STEP.apply(fakes.context, fakes.hosts) == {}


def test_only_its_own_pending_requests_are_deleted(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    for name in ("n1", "n2"):
        fakes.kube.submit(f"csr-{name}", **serving_spec(name, "10.0.0.11"))
    STEP.apply(fakes.context, fakes.hosts)
    assert fakes.kube.of("CertificateSigningRequest").keys() == {"csr-n2"}


def test_another_machines_new_node_of_the_same_name_is_left_alone(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.delete(resources.NODES, ["n1"])
    fakes.kube.add_node("n1", machine_id="another")
    assert "is left alone" in STEP.apply(fakes.context, fakes.hosts)["n1"]
    assert "n1" in fakes.kube.of("Node")


def test_a_node_that_the_same_machine_registered_again_is_deleted(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.delete(resources.NODES, ["n1"])
    fakes.kube.add_node("n1", machine_id="machine-n1")
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert "n1" not in fakes.kube.of("Node")


def test_the_cnis_objects_for_the_node_are_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = leaving(tmp_path, "n1")
    monkeypatch.setattr(cni, "driver_for", lambda _: _Keeping())
    fakes.kube.add("CiliumNode", "n1", apiVersion="cilium.io/v2")
    fakes.kube.add("CiliumNode", "n2", apiVersion="cilium.io/v2")
    STEP.apply(fakes.context, fakes.hosts)
    assert fakes.kube.of("CiliumNode").keys() == {"n2"}


def test_a_finalizer_that_holds_the_node_is_named_with_the_command_that_removes_it(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.of("Node")["n1"]["metadata"]["finalizers"] = ["example.test/node"]
    why = STEP.apply(fakes.context, fakes.hosts)["n1"]
    assert why == naming("finalizers", "example.test/node")
    assert "scaler kubectl -- patch node n1 " in why


def test_nothing_is_rolled_back_after_this_step() -> None:
    assert STEP.commits


def test_undo_succeeds_only_if_the_node_certainly_exists(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    STEP.undo(fakes.context, fakes.hosts[0])
    node = fakes.kube.of("Node")["n1"]
    node["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    with pytest.raises(StepError, match="the removal can only be finished"):
        STEP.undo(fakes.context, fakes.hosts[0])
    STEP.apply(fakes.context, fakes.hosts)
    with pytest.raises(StepError, match=r"n1 .*deleted"):
        STEP.undo(fakes.context, fakes.hosts[0])
    fakes.kube.down = "no route to host"
    with pytest.raises(UnreachableError):
        STEP.undo(fakes.context, fakes.hosts[0])
