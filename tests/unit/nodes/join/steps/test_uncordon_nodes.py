from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import KubeError
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.nodes.join.steps.uncordon import UNCORDON_NODES as STEP
from tests.fakes.context import RUN, Fakes, hosts

if TYPE_CHECKING:
    from pathlib import Path


def test_the_nodes_are_uncordoned_and_lose_the_runs_annotation(tmp_path: Path) -> None:
    fakes = Fakes(tmp_path, hosts("n1", "n2"))
    for name in ("n1", "n2", "n3"):
        fakes.kube.add_node(name, unschedulable=True, annotations={RUN_ANNOTATION: RUN, "own": "kept"})
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    nodes = fakes.kube.of("Node")
    assert [nodes[name]["spec"]["unschedulable"] for name in ("n1", "n2", "n3")] == [False, False, True]
    assert nodes["n1"]["metadata"]["annotations"] == {"own": "kept"}
    assert nodes["n3"]["metadata"]["annotations"] == {RUN_ANNOTATION: RUN, "own": "kept"}


def test_a_node_that_somebody_deleted_meanwhile_is_an_error(tmp_path: Path) -> None:
    fakes = Fakes(tmp_path, hosts("n1"))
    with pytest.raises(KubeError, match="not found"):
        STEP.apply(fakes.context, fakes.hosts)


def test_nothing_is_rolled_back_after_this_step() -> None:
    assert STEP.commits
