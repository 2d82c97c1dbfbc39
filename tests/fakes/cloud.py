from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.clock import SystemClock, wait_while
from scaler.cloud.steps.base import CloudContext
from scaler.model.pools import Instance, Operation, Pool, Progress
from tests.fakes.clock import BEGIN, FakeClock
from tests.fakes.kube import FakeKube

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.providers import Cloud
    from scaler.model.plans.pool_plan import PoolPlan
    from scaler.model.pools import Autoscaling

WEB = Pool(id="np-1", name="web", target=2, actual=2, state="ready", label="pool", value="np-1")


def context(cloud: object, plan: PoolPlan, kube: FakeKube | None = None, **more: Any) -> CloudContext:
    """Return the context for the steps of ``plan``, which poll each second, for ten seconds."""
    kube = kube or FakeKube(FakeClock())
    fields: dict[str, Any] = {"kube": kube, "cloud": cloud, "cluster": None, "version": "1.33", **more}
    return CloudContext(run="r", plan=plan, clock=kube.clock, poll_seconds=1, wait_seconds=10, **fields)


def wait_for_end(cloud: Cloud, operation: Operation) -> Progress:
    """Poll ``operation`` until it ends, and return the result of that poll."""
    polls: list[Progress] = []

    def running() -> bool:
        polls.append(cloud.poll(operation))
        return polls[-1].state == "running"

    assert not wait_while(SystemClock(), running, timeout=10, every=0.02), polls[-1]
    return polls[-1]


class FakeCloud:
    """One pool, whose machines ``i-N`` are the Nodes ``web-N``; a requested size is reached at once."""

    title = "A cloud"
    offers = frozenset({"create", "delete", "remove-instances"})

    def __init__(self, kube: FakeKube, size: int) -> None:
        self._kube = kube
        self.web = WEB.model_copy(update={"target": 0})
        self.machines: list[str] = []
        self.sizes: list[int] = []
        self._grow(size)

    def _grow(self, size: int) -> None:
        for number in range(len(self.machines) + 1, size + 1):
            self.machines.append(f"web-{number}")
            self._kube.add_node(f"web-{number}", labels={WEB.label: WEB.value})
        self.web = self.web.model_copy(update={"target": size, "actual": size})

    def pools(self) -> list[Pool]:
        return [self.web]

    def pool(self, pool_id: str) -> Pool:
        assert pool_id == self.web.id
        return self.web

    def instances(self, pool: Pool) -> list[Instance]:
        del pool
        return [Instance(id=name.replace("web", "i"), node=name, state="running") for name in self.machines]

    def set_size(self, pool: Pool, size: int) -> Operation:
        self.sizes.append(size)
        self._grow(size)
        return Operation(change="set-size", pool=pool.id, target=size, started=BEGIN)

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        self.web = pool.model_copy(update={"autoscaled": wanted.on, "min": wanted.min, "max": wanted.max})
        return Operation(change="set-autoscaling", pool=pool.id, started=BEGIN)

    def remove_instances(self, pool: Pool, instances: Sequence[Instance]) -> Operation:
        for each in instances:
            self.machines.remove(each.node)
        self.web = pool.model_copy(update={"target": len(self.machines)})
        return Operation(change="remove-instances", pool=pool.id, started=BEGIN)

    def poll(self, operation: Operation) -> Progress:
        del operation
        return Progress(state="done")
