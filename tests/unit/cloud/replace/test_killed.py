"""A replacement, or its rollback, is killed at each event and after each write to the cloud."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING

import pytest

from scaler.cloud import resume
from scaler.cloud.replace import runs
from scaler.cloud.replace.recipe import ReplaceOptions
from scaler.engine import history
from scaler.errors import GuardError
from scaler.model.drain import Drain
from scaler.model.pools import Autoscaling, PoolSpec
from tests.fakes.managed import Managed
from tests.unit.cloud.replace.pools import unfinished, with_pods

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.engine.events import Event
    from scaler.model.plans.pool_plan import PoolPlan

pytestmark = pytest.mark.system

LIMITS = Autoscaling(on=True, min=2, max=2)
PLANS: dict[str, Callable[[Managed], PoolPlan]] = {
    "pool": lambda on: runs.replace_pool(on, "web", PoolSpec(name="web2", size=0), None, ReplaceOptions(surge=1)),
    "node": lambda on: runs.replace_node(on, "web-1", ReplaceOptions()),
}


class Killed(BaseException):
    """No handler sees it."""


class Killer:
    """Ends the run at the ``number``th moment that leaves another state behind."""

    def __init__(self, number: int) -> None:
        self._left = number

    def on_event(self, event: Event) -> None:
        if event.kind not in {"step-progress", "run-ended"}:
            self.count()

    def count(self) -> None:
        self._left -= 1
        if self._left == 0:
            raise Killed


def cluster(directory: Path, monkeypatch: pytest.MonkeyPatch) -> Managed:
    """Return a cluster that fails the test as soon as fewer than two nodes take pods."""
    directory.mkdir()
    managed = with_pods(Managed(directory, monkeypatch), 2, zones=("a", "b"), autoscaled=True, min=2, max=2)

    def keeps_its_capacity() -> None:
        assert len(managed.schedulable()) >= 2

    managed.api.before_get.append(keeps_its_capacity)
    return managed


def run(managed: Managed, plan: PoolPlan, kill_at: int = 0) -> bool:
    """Return whether the run was killed; otherwise it has succeeded."""
    killer = Killer(kill_at)
    managed.cloud.after_write = killer.count
    managed.clock.sleep(0.001)
    try:
        assert managed.run(plan, [killer]).failed == {}
    except Killed:
        return True
    return False


def rest(managed: Managed) -> PoolPlan:
    all_runs = history.runs("prod")
    return resume.plan_resume(managed, all_runs[-1], all_runs, progress=lambda _: None)


def back(managed: Managed) -> PoolPlan:
    all_runs = history.runs("prod")
    return runs.plan_rollback(managed, all_runs[0], all_runs)


def assert_settled(managed: Managed, pool: str) -> None:
    assert managed.layout() == {pool: (2, "ab")}
    assert managed.cloud.by_name[pool].limits == LIMITS
    assert set(managed.api.of("Node")) == managed.schedulable()
    assert unfinished() == []


@pytest.mark.long
@pytest.mark.parametrize("then", ["resume", "rollback"])
@pytest.mark.parametrize("what", PLANS)
def test_a_killed_replacement_ends_well(what: str, then: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    last_write = {"pool": ("delete", "web"), "node": ("remove-instances", "web")}[what]
    for number in count(1):
        managed = cluster(tmp_path / str(number), monkeypatch)
        if not run(managed, PLANS[what](managed), number):
            break
        # The first removal of replace-node is that of the surplus node.
        committed = managed.cloud.writes.count(last_write) == (1 if what == "pool" else 2)
        if then == "rollback" and committed:
            with pytest.raises(GuardError):
                back(managed)
        elif then == "rollback":
            run(managed, back(managed))
            assert_settled(managed, "web")
            assert what == "pool" or managed.schedulable() == {"web-1", "web-2"}
        else:
            run(managed, rest(managed) if number % 2 else PLANS[what](managed))
            assert_settled(managed, "web2" if what == "pool" else "web")
            assert "web-1" not in managed.schedulable()
            assert managed.cloud.peak <= 4
    assert number > 30


@pytest.mark.long
def test_a_killed_rollback_is_continued(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for number in count(1):
        managed = cluster(tmp_path / str(number), monkeypatch)
        managed.api.pod_ends = lambda pod: pod != "shop-2"
        plan = PLANS["pool"](managed)
        outcome = managed.run(plan.model_copy(update={"drain": Drain(timeout=1)}), [])
        assert (list(outcome.failed), managed.layout()) == (["web-2"], {"web": (1, "b"), "web2": (2, "ab")})
        if not run(managed, back(managed), number):
            break
        assert unfinished() == [outcome.run]
        run(managed, back(managed))
        assert_settled(managed, "web")
    assert number > 30
