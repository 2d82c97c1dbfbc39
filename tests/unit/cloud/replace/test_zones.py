"""``scaler pool replace`` with pods on zonal volumes, while the cloud chooses the zones of new nodes."""

from __future__ import annotations

import signal
from typing import TYPE_CHECKING

import pytest

from scaler.cloud.replace import reorder
from scaler.engine import history
from scaler.model.plans.plan import StepSpec
from tests.messages import naming
from tests.unit.cloud.replace.pools import AUTOSCALED, REPLACE, unfinished

if TYPE_CHECKING:
    from tests.fakes.kube import Request
    from tests.fakes.managed import Managed

ZONE = "topology.kubernetes.io/zone"


def with_volumes(managed: Managed, old: str, new: str) -> None:
    """Add a node with a volume in each of the zones ``old``; new nodes come in the order ``new``."""
    managed.cloud.add("web", len(old), zones=tuple(dict.fromkeys(old)), **AUTOSCALED)
    managed.cloud._update("web", zones=tuple(new))
    for each in managed.cloud.machines:
        terms = [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": [each.zone]}]}]
        claim = {"namespace": "default", "name": each.name}
        spec = {"claimRef": claim, "nodeAffinity": {"required": {"nodeSelectorTerms": terms}}}
        managed.api.add("PersistentVolume", each.name, spec=spec)
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": each.name}}]
        managed.api.add_pod(f"db-{each.name}", each.name, f"ReplicaSet/db-{each.name}", volumes=volumes)

    def schedule() -> None:
        for pod in managed.api.of("Pod").values():
            for volume in pod["spec"].get("volumes", ()) if pod["metadata"]["namespace"] == "default" else ():
                name = volume["persistentVolumeClaim"]["claimName"]
                if pod["metadata"]["name"] != f"db-{name}":
                    pod["spec"]["nodeName"] = next(m.name for m in managed.cloud.of("web2") if m.zone == zones[name])

    zones = {each.name: each.zone for each in managed.cloud.machines}
    managed.api.before_get.append(schedule)


@pytest.mark.parametrize("surge", [1, 2])
@pytest.mark.parametrize("new", ["abc", "bca", "cba"])
def test_old_nodes_leave_in_the_order_in_which_zones_get_new_ones(managed: Managed, new: str, surge: int) -> None:
    with_volumes(managed, "cab", new)
    data = managed.scaler(*REPLACE, "--max-surge", str(surge), "--verify")["data"]
    assert (data["added"], data["removed"]) == (["web2-1", "web2-2", "web2-3"], ["web-1", "web-2", "web-3"])
    assert (managed.layout(), managed.cloud.peak, unfinished()) == ({"web2": (3, "abc")}, 3 + surge, [])
    assert managed.cloud.by_name["web2"].autoscaled


def test_a_run_that_fails_in_the_new_order_is_resumed(managed: Managed) -> None:
    with_volumes(managed, "cab", "abc")
    managed.cloud.capacity = 1
    data = managed.scaler(*REPLACE, "--max-surge", "1", exit_code=17)["data"]
    assert (data["removed"], unfinished()) == (["web-2"], [data["run"]])
    managed.cloud.refill("web2")
    managed.scaler("runs", "resume", "--yes")
    assert (managed.layout(), unfinished()) == ({"web2": (3, "abc")}, [])


def test_ctrl_c_prevents_the_run_in_the_new_order(managed: Managed) -> None:
    def press(request: Request) -> None:
        if request.kind == "Pod" and any("pods_fit" in run.begun.get("web-1", ()) for run in history.runs("prod")):
            managed.api.refuse = lambda _: None
            signal.raise_signal(signal.SIGINT)

    with_volumes(managed, "cab", "abc")
    managed.api.refuse = press
    managed.scaler(*REPLACE, "--max-surge", "1", exit_code=9)
    assert (managed.api.evicted, len(unfinished())) == ([], 1)


def test_a_larger_surge_leads_out_if_no_old_node_is_in_the_new_zone(managed: Managed) -> None:
    with_volumes(managed, "aaa", "bca")
    for node in managed.api.of("Node").values():
        node["status"]["allocatable"]["pods"] = "1"
    assert managed.scaler(*REPLACE, "--max-surge", "1", exit_code=9)["error"]["hint"] == naming("--max-surge 3")
    managed.scaler(*REPLACE, "--max-surge", "3")


def test_a_step_keeps_its_hooks_when_nodes_change_places() -> None:
    spec = StepSpec(step="pool_hooks_before_drain", hosts=("a1",), hooks=("silence",))
    assert reorder._with_exchanged_hosts(spec, {"a1": "b1"}) == spec.model_copy(update={"hosts": ("b1",)})
