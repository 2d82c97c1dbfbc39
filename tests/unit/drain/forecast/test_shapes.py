"""The losses that the drain of well-known software needs consent to; tests/contract/drain also runs these drains."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING, cast

import pytest

from scaler.model.findings import FindingKind
from scaler.model.pods import Pod
from tests.contract.drain.shapes import SHAPES
from tests.unit.workloads import HOSTNAME, budget, node, pod, predict

if TYPE_CHECKING:
    from tests.contract.drain.objects import Json
    from tests.contract.drain.site import Site

WITHOUT_LOSS = {"ingress-nginx", "MetalLB", "cert-manager", "Longhorn", "Strimzi"}
# An OSD's data is on its host.
WITH_DATA = {"Rook"}
OWNERS = {"Deployment": "ReplicaSet", "StatefulSet": "StatefulSet", "DaemonSet": "DaemonSet"}


def on_first_node(manifest: Json) -> object:
    """Return a pod of ``manifest`` on n1, or the budget by which an operator keeps the pods there."""
    kind, spec = manifest["kind"], manifest["spec"]
    name = manifest["metadata"]["name"]
    if kind in OWNERS:
        template = spec["template"]["spec"]
        return pod(name, f"{OWNERS[kind]}/{name}", template.get("nodeSelector", {}).get(HOSTNAME, "n1"), **template)
    if kind == "Pod":
        metadata = {**manifest["metadata"], "namespace": "a"}
        return Pod.model_validate({"metadata": metadata, "spec": {"nodeName": "n1", **spec}})
    return budget(name, desired=1, expected=1, selector=spec["selector"])


def needed_consent(name: str, *, nodes_return: bool) -> set[str]:
    shape = SHAPES[name](cast("Site", SimpleNamespace(names=["n1", "n2", "n3"])))
    result = predict(node("n3"), *map(on_first_node, shape.objects), nodes_return=nodes_return)
    return {each.option for each in result.obstacles if each.kind is FindingKind.loss}


@pytest.mark.parametrize("name", SHAPES)
def test_a_shape_needs_consent_only_for_the_data_that_it_loses(name: str) -> None:
    scratch = set() if name in WITHOUT_LOSS | WITH_DATA else {"--allow-emptydir-loss"}
    assert needed_consent(name, nodes_return=True) == scratch
    assert needed_consent(name, nodes_return=False) == ({"--allow-volume-loss"} if name in WITH_DATA else scratch)
