"""Until its smoke tests pass, a new node of a pool has a startup taint of the Cluster Autoscaler, and no cordon."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.kube import nodes
from scaler.engine import history
from scaler.model.node_marks import marks_of
from scaler.model.plans import known_steps
from tests.unit.cli.commands import invoke_cli, opened
from tests.unit.cli.pools import Pools, change
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.kube import FakeKube

STARTUP = "startup-taint.cluster-autoscaler.kubernetes.io/scaler-joining"
SIGNAL = "ToBeDeletedByClusterAutoscaler"
HELD, CORDONED, OPEN = (False, ["team", SIGNAL, STARTUP]), (True, ["team", SIGNAL]), (False, ["team"])


@pytest.fixture
def kube(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeKube:
    plane = Pools(tmp_path, "w4", workers=1, balancers=1, pools={"web": {"taints": ["team=a:NoSchedule"]}})
    return opened(plane, monkeypatch, tmp_path).fakes.kube


def state(kube: FakeKube) -> tuple[bool, list[str]]:
    spec = kube.of("Node")["w4"]["spec"]
    return bool(spec.get("unschedulable")), [each["key"] for each in spec["taints"]]


def interrupt_join() -> None:
    def kill(*_: object) -> None:
        raise KilledError

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(type(known_steps.find("credentials_issued")), "apply", kill)
        with pytest.raises(KilledError):
            invoke_cli("add-node", "w4", "--yes")


@pytest.mark.parametrize("then", ["resume", "rollback"])
@pytest.mark.parametrize("by_earlier_release", [False, True])
def test_an_interrupted_join_is_finished_or_rolled_back(kube: FakeKube, then: str, *, by_earlier_release: bool) -> None:
    interrupt_join()
    assert state(kube) == HELD
    assert [each.key for each in marks_of(nodes(kube, ["w4"])[0]).taints] == ["team"]
    if by_earlier_release:
        kube.of("Node")["w4"]["spec"]["taints"].pop()
        kube.cordon(["w4"])
    code, data = change("runs", then, history.unfinished(history.runs("prod"))[-1].name)
    assert code == 0, data
    assert state(kube) == OPEN if then == "resume" else "w4" not in kube.of("Node")


@pytest.mark.parametrize(
    ("namespace", "pod", "expected"),
    [
        ("kube-system", {"tolerations": [{"operator": "Exists", "effect": "NoSchedule"}]}, HELD),
        ("kube-system", {}, CORDONED),
        ("kube-flannel", {"volumes": [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d"}}]}, CORDONED),
        ("monitoring", {}, HELD),
    ],
)
def test_the_node_is_cordoned_if_the_taint_would_keep_its_network_off(
    kube: FakeKube, namespace: str, pod: dict[str, Any], expected: object
) -> None:
    kube.add("DaemonSet", "agent", namespace, spec={"template": {"spec": {"hostNetwork": True, **pod}}})
    interrupt_join()
    assert state(kube) == expected
