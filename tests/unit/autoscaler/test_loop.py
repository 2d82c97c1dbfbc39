"""What one loop of the Cluster Autoscaler costs, and the cordon that it leaves on a Node that stays."""

from __future__ import annotations

import cProfile
from typing import TYPE_CHECKING

import pytest

from scaler.autoscaler import poller
from scaler.autoscaler.externalgrpc.messages import message
from scaler.autoscaler.groups import Groups
from scaler.autoscaler.service import ProviderService
from scaler.autoscaler.state_file import StateFile
from scaler.clients.kube import Kube, nodes
from tests.fakes.clock import FakeClock
from tests.fakes.fleet import Fleet
from tests.fakes.kube import FakeKube
from tests.unit.autoscaler.server import MARK, node

if TYPE_CHECKING:
    from pathlib import Path


def function_calls_of_a_loop(size: int) -> int:
    names = [f"web-{number}" for number in range(1, size + 1)]
    groups = Groups(StateFile("prod"), FakeClock())
    groups.update(Fleet(web=size, working=names).inspect())
    service = ProviderService(groups, FakeClock(), lambda: None)
    requests = [message("NodeGroupForNodeRequest")(node=node(name)) for name in names]
    with cProfile.Profile() as profile:
        assert {service.NodeGroupForNode(each).nodeGroup.id for each in requests} == {"web"}
    return sum(each.callcount for each in profile.getstats())


def test_the_work_of_a_loop_grows_with_the_number_of_nodes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    large, small = [function_calls_of_a_loop(size) for size in (1, 160, 40)][1:]
    assert large < 5 * small


@pytest.mark.parametrize("restarted", [False, True])
def test_only_the_autoscalers_cordon_is_removed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, restarted: bool
) -> None:
    api, cluster = FakeKube(FakeClock()), Fleet().inspect().cluster.model_copy(update={"directory": tmp_path})
    monkeypatch.setattr(Kube, "connect", lambda _, **__: api)
    managers = {"web-1": "cluster-autoscaler", "web-2": "kubectl", "web-3": "scaler"}
    for name, manager in managers.items():
        api.add_node(name)["spec"] = {"unschedulable": manager == "kubectl"}
    polling = poller.Poller("prod", cluster, api.clock)
    if not restarted:
        polling.inspect()
    for name, each in api.of("Node").items():
        each["spec"] |= {"unschedulable": True, "taints": [MARK]}
        owner = {"manager": managers[name], "fieldsV1": {"f:spec": {"f:unschedulable": {}}}}
        each["metadata"]["managedFields"] = [owner] * restarted
    api.annotate(["web-3"], {"scaler.dev/leaving-in-run": "unfinished"})
    polling.inspect()
    polling.untaint(list(managers))
    assert [(each.spec.unschedulable, each.spec.taints) for each in nodes(api)] == [(False, ()), (True, ()), (True, ())]
