"""Which nodes a change of a pool reports as added and removed."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.cli.output import pool_outcome
from scaler.clients import kube
from scaler.clients.kube import resources
from scaler.cloud.recipes import pools, resize
from scaler.cloud.steps import count_nodes
from scaler.engine.run import Engine
from scaler.model.plans.plan import StepSpec
from scaler.model.plans.pool_plan import PoolPlan, PoolUnit, Wants
from scaler.model.pools import PoolSpec
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import WEB, FakeCloud, context
from tests.fakes.kube import FakeKube

if TYPE_CHECKING:
    from scaler.cloud.steps.base import CloudContext
    from scaler.engine.events import Event
    from scaler.model.pools import Operation, Pool


class Rig:
    """A pool of two that is asked for more or fewer."""

    def __init__(self, cloud: type[FakeCloud] = FakeCloud) -> None:
        self.kube = FakeKube(FakeClock())
        self.cloud = cloud(self.kube, 2)
        self.noted: list[dict[str, Any]] = []

    def on_event(self, event: Event) -> None:
        if "there" in event.data:
            self.noted.append(event.data["there"])

    def uids(self) -> dict[str, str]:
        return {name: node["metadata"]["uid"] for name, node in self.kube.of("Node").items()}

    def plan(self, size: int, there: dict[str, str] | None) -> PoolPlan:
        web = self.cloud.web
        return resize.grow("prod", web, size).wanting(original_nodes=there, provider_picks=size < web.target)

    def run(self, plan: PoolPlan) -> dict[str, Any]:
        return pool_outcome.data(plan, Engine(self.context(plan), [self]).run())

    def context(self, plan: PoolPlan) -> CloudContext:
        return context(self.cloud, plan, self.kube)


class Slow(FakeCloud):
    """One of those that are asked for does not get Ready."""

    def set_size(self, pool: Pool, size: int) -> Operation:
        operation = super().set_size(pool, size)
        self._kube.add_node(self.machines[-1], ready=False, labels={WEB.label: WEB.value})
        return operation


class Smaller(FakeCloud):
    """Ends the first machine, by its own choice."""

    def set_size(self, pool: Pool, size: int) -> Operation:
        self._kube.delete(resources.NODES, [self.machines.pop(0)])
        return super().set_size(pool, size)


def test_reports_added_nodes_by_name() -> None:
    rig = Rig()
    data = rig.run(rig.plan(4, rig.uids()))
    assert (data["added"], data["removed"], data["changed"]) == (["web-3", "web-4"], [], True)
    assert rig.noted == [rig.uids()]


def test_reports_the_added_nodes_of_a_partial_resize() -> None:
    rig = Rig(Slow)
    there = rig.uids()
    data = rig.run(rig.plan(4, there))
    assert (data["added"], data["changed"]) == (["web-3"], True)
    assert "web" in data["failed"]
    assert rig.noted[-1] == {name: uid for name, uid in rig.uids().items() if name != "web-4"}


def test_reports_a_node_that_the_cloud_terminated() -> None:
    rig = Rig(Smaller)
    data = rig.run(rig.plan(1, rig.uids()))
    assert (data["added"], data["removed"]) == ([], ["web-1"])


def test_a_new_node_with_an_old_name_is_added_and_removed() -> None:
    rig = Rig()
    data = rig.run(rig.plan(3, {**rig.uids(), "web-1": "another"}))
    assert (sorted(data["added"]), data["removed"]) == (["web-1", "web-3"], ["web-1"])


def test_a_rolled_back_node_is_not_added() -> None:
    rig = Rig()
    context = rig.context(rig.plan(4, {"a": "1"}))
    count_nodes.report_changes(context, {"b": "2", "c": "3"}, {"a": "1", "b": "2", "c": "3"})
    count_nodes.report_terminated(context, ["c"])
    assert context.measures == {"added": {"b": "2"}, "removed": []}


def test_deleting_a_pool_reports_only_its_nodes() -> None:
    units = (PoolUnit(name="web-1", what="node"), PoolUnit(name="web", what="pool", id="np-1"))
    steps = (StepSpec(step="pool_nodes_ready", hosts=("web",)),)
    plan = PoolPlan(
        change="pool-delete", cluster="prod", hosts=units, steps=steps, removes_from="workers", wants=Wants()
    )
    rig = Rig()
    outcome = Engine(rig.context(rig.plan(2, None)), []).run()
    outcome.succeeded = ("web-1", "web")
    assert pool_outcome.data(plan, outcome)["removed"] == ["web-1"]


def test_a_node_whose_machine_is_leaving_is_not_counted() -> None:
    rig = Rig()
    instances = [each.model_copy(update={"state": "leaving"}) for each in rig.cloud.instances(WEB)[:1]]
    nodes = kube.nodes(rig.kube)
    assert count_nodes.current_uids([*instances, *rig.cloud.instances(WEB)[1:]], nodes) == {
        "web-2": rig.uids()["web-2"]
    }


def test_all_nodes_of_a_new_pool_are_added() -> None:
    rig = Rig()
    data = rig.run(pools.create("prod", WEB, PoolSpec(name="web", size=2), existing=rig.cloud.web))
    assert (data["added"], data["removed"]) == (["web-1", "web-2"], [])
