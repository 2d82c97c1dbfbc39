"""The size that a rollback requests if only some machines have started."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.cloud.recipes import resize
from scaler.cloud.steps.resize_pool import RESIZE_POOL as STEP
from scaler.errors import AmbiguousError, CloudError, ConflictError
from scaler.model.pools import Instance, Operation, Pool, Progress
from tests.fakes.clock import FakeClock
from tests.fakes.cloud import context

if TYPE_CHECKING:
    from scaler.model.plans.pool_plan import PoolPlan

ZONES = ("a", "b", "c")


class FakeCloud:
    """A pool of which only some machines arrived, in the zones of ``started``."""

    def __init__(self, target: int, started: str, *, per_zone: bool) -> None:
        self.requested: list[int] = []
        self._started = started
        self.web = Pool(
            id="web",
            name="web",
            target=target,
            actual=len(started),
            state="ready",
            zones=ZONES,
            per_zone=per_zone,
            label="pool",
            value="web",
        )

    def pool(self, pool_id: str) -> Pool:
        assert pool_id == self.web.id
        return self.web

    def instances(self, pool: Pool) -> list[Instance]:
        del pool
        there = [Instance(id=f"i-{at}", state="running", zone=zone) for at, zone in enumerate(self._started)]
        return [*there, Instance(id="i-broken", state="failed", zone="a")]

    def set_size(self, pool: Pool, size: int) -> Operation:
        self.requested.append(size)
        self.web = pool.model_copy(update={"target": size})
        return Operation(change="set-size", pool=pool.id, target=size, started=FakeClock().now())

    def poll(self, operation: Operation) -> Progress:
        assert operation.target == self.requested[-1]
        return Progress(state="done")


def grown(cloud: FakeCloud, before: int, size: int) -> PoolPlan:
    return resize.grow("prod", cloud.web.model_copy(update={"target": before}), size, rollback=True)


def roll_back(cloud: FakeCloud, before: int) -> list[int]:
    """Roll back the run that resized the pool from ``before``; return the requested sizes."""
    plan = grown(cloud, before, cloud.web.target)
    STEP.undo(context(cloud, plan), plan.hosts[0])
    return cloud.requested


@pytest.mark.parametrize(
    ("started", "per_zone", "requested"),
    [
        ("aaabbcc", False, [7]),
        ("aaabbcc", True, [9]),
        ("aabbcc", True, [6]),
        ("abc", True, [3]),
        # One of those that were there has died meanwhile.
        ("ab", True, [3]),
    ],
)
def test_a_rollback_keeps_the_machines_that_started(started: str, requested: list[int], *, per_zone: bool) -> None:
    assert roll_back(FakeCloud(12, started, per_zone=per_zone), before=3) == requested


def test_a_rollback_that_would_terminate_machines_fails() -> None:
    cloud = FakeCloud(9, "aaabbbc", per_zone=True)
    with pytest.raises(CloudError, match="7 machines have started, and a size below 9 in 3 zones"):
        roll_back(cloud, before=3)
    assert cloud.requested == []


def test_a_rollback_changes_nothing_if_all_machines_started() -> None:
    assert roll_back(FakeCloud(6, "aabbcc", per_zone=True), before=3) == []


def test_a_rollback_keeps_a_size_that_another_client_set() -> None:
    cloud = FakeCloud(20, "aabbcc", per_zone=False)
    plan = grown(cloud, 3, 12)
    STEP.undo(context(cloud, plan), plan.hosts[0])
    assert cloud.requested == []


def test_a_resumed_run_rolls_back_to_the_size_before_the_first_run() -> None:
    cloud = FakeCloud(12, "aaaaa", per_zone=False)
    plan = grown(cloud, 12, 12)
    first = plan.wanting(original_size=3)
    STEP.undo(context(cloud, first), first.hosts[0])
    assert cloud.requested == [5]


def test_a_lost_request_is_not_repeated_if_another_client_set_a_size() -> None:
    cloud = FakeCloud(3, "aaa", per_zone=False)

    def lost(pool: Pool, size: int) -> Operation:
        cloud.requested.append(size)
        cloud.web = pool.model_copy(update={"target": 20})
        raise AmbiguousError("the connection broke")

    cloud.set_size = lost  # type: ignore[method-assign]
    plan = grown(cloud, 3, 5)
    with pytest.raises(ConflictError, match="had 3 nodes when 5 were requested, and 20 now"):
        STEP.apply(context(cloud, plan), plan.hosts)
    assert cloud.requested == [5]
