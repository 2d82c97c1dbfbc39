from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.drain.steps.cordon import CORDON_NODES as STEP
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.model.drain import Drain
from tests.fakes.context import RUN
from tests.fakes.leaving import leaving

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.context import Fakes


def closed(fakes: Fakes) -> dict[str, bool]:
    return {name: bool(fakes.kube.of("Node")[name]["spec"].get("unschedulable")) for name in ("n1", "n2", "w1")}


def test_only_the_leaving_nodes_are_cordoned(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", "n2")
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    assert closed(fakes) == {"n1": True, "n2": True, "w1": False}
    assert fakes.kube.of("Node")["n1"]["metadata"]["annotations"] == {LEAVING_ANNOTATION: RUN}


def test_undo_uncordons_a_node_that_this_run_cordoned(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    STEP.apply(fakes.context, fakes.hosts)
    STEP.undo(fakes.context, fakes.hosts[0])
    assert not closed(fakes)["n1"]
    assert fakes.kube.of("Node")["n1"]["metadata"]["annotations"] == {}


def test_undo_keeps_the_operators_cordon(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.of("Node")["n1"]["spec"]["unschedulable"] = True
    STEP.apply(fakes.context, fakes.hosts)
    STEP.undo(fakes.context, fakes.hosts[0])
    assert closed(fakes)["n1"]


def test_undo_uncordons_a_node_that_a_killed_run_cordoned(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    node = fakes.kube.of("Node")["n1"]
    node["spec"]["unschedulable"], node["metadata"]["annotations"] = True, {LEAVING_ANNOTATION: "another"}
    STEP.apply(fakes.context, fakes.hosts)
    STEP.undo(fakes.context, fakes.hosts[0])
    assert not closed(fakes)["n1"]


def test_undo_keeps_the_cordon_with_keep_cordon(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", drain=Drain(keep_cordon=True))
    STEP.apply(fakes.context, fakes.hosts)
    STEP.undo(fakes.context, fakes.hosts[0])
    assert closed(fakes)["n1"]


def test_another_node_of_the_same_name_is_left_alone(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", "n2")
    fakes.kube.delete(resources.NODES, ["n1"])
    fakes.kube.add_node("n1", machine_id="another")
    assert "is not the one that was planned for" in STEP.apply(fakes.context, fakes.hosts)["n1"]
    assert closed(fakes) == {"n1": False, "n2": True, "w1": False}


def test_a_deleted_node_is_no_error(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1")
    fakes.kube.delete(resources.NODES, ["n1"])
    assert STEP.apply(fakes.context, fakes.hosts) == {}


def test_undo_uncordons_for_the_resumed_run_and_no_other(tmp_path: Path) -> None:
    fakes = leaving(tmp_path, "n1", "n2")
    for name, run in (("n1", "20260301-000000-aaaa"), ("n2", "20260301-000000-bbbb")):
        node = fakes.kube.of("Node")[name]
        node["spec"]["unschedulable"] = True
        node["metadata"]["annotations"] = {LEAVING_ANNOTATION: run}
    fakes.context.earlier = {"n1": ("20260301-000000-aaaa",), "n2": ("20260301-000000-aaaa",)}
    for host in fakes.hosts:
        STEP.undo(fakes.context, host)
    assert closed(fakes) == {"n1": False, "n2": True, "w1": False}
