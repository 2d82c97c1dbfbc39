"""A request to the cloud is checked again if machines were added since the plan was made."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.cloud.recipes import pools, resize
from scaler.cloud.steps.pools import SET_AUTOSCALING as BOUNDS
from scaler.cloud.steps.resize_pool import RESIZE_POOL as SIZE
from scaler.errors import ConflictError, GuardError
from scaler.model.pools import Autoscaling, Instance, Operation, Pool, Progress
from tests.fakes.clock import BEGIN
from tests.fakes.cloud import WEB, context

if TYPE_CHECKING:
    from scaler.model.plans.pool_plan import PoolPlan


class BusyCloud:
    """A pool that had five machines when a plan was made, and that an autoscaler has brought to nine."""

    def __init__(self) -> None:
        self.requested: list[object] = []
        self.web = WEB.model_copy(update={"target": 9, "actual": 9, "autoscaled": True, "min": 1, "max": 9})

    def pool(self, pool_id: str) -> Pool:
        assert pool_id == self.web.id
        return self.web

    def instances(self, pool: Pool) -> list[Instance]:
        return [Instance(id=f"i-{at}", state="running") for at in range(pool.target)]

    def set_size(self, pool: Pool, size: int) -> Operation:
        self.requested.append(size)
        self.web = pool.model_copy(update={"target": size})
        return Operation(change="set-size", pool=pool.id, target=size, started=BEGIN)

    def set_autoscaling(self, pool: Pool, wanted: Autoscaling) -> Operation:
        self.requested.append(wanted)
        return Operation(change="set-autoscaling", pool=pool.id, started=BEGIN)

    def poll(self, operation: Operation) -> Progress:
        del operation
        return Progress(state="done")


@pytest.fixture
def cloud() -> BusyCloud:
    return BusyCloud()


def grown(cloud: BusyCloud) -> PoolPlan:
    return resize.grow("prod", cloud.web.model_copy(update={"target": 5}), 7, autoscaler="keep")


def test_a_size_that_has_become_too_small_is_not_sent(cloud: BusyCloud) -> None:
    plan = grown(cloud)
    with pytest.raises(GuardError, match="the cloud would choose which 2 it terminates"):
        SIZE.apply(context(cloud, plan), plan.hosts)
    assert cloud.requested == []


def test_a_size_is_sent_where_the_cloud_may_choose(cloud: BusyCloud) -> None:
    plan = grown(cloud).wanting(provider_picks=True)
    assert "The cloud chooses which nodes it terminates." in SIZE.describe(plan, None)
    assert SIZE.apply(context(cloud, plan), plan.hosts) == {}
    assert cloud.requested == [7]


def test_bounds_that_have_become_too_low_are_not_sent(cloud: BusyCloud) -> None:
    plan = pools.autoscale("prod", cloud.web.model_copy(update={"target": 5}), Autoscaling(on=True, min=1, max=7))
    with pytest.raises(ConflictError, match="has 9 nodes now: with max 7 the cloud would terminate some"):
        BOUNDS.apply(context(cloud, plan), plan.hosts)
    assert cloud.requested == []
