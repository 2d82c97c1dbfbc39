"""A machine stops at any event of a run, and another one, with only the inventory and the credentials, takes over."""

from __future__ import annotations

from copy import deepcopy
from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from scaler.errors import LockedError
from tests.fakes.control_plane import FakeControlPlane
from tests.fakes.controllers import Controllers, before
from tests.messages import naming
from tests.unit.engine.faults import final_state

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from scaler.engine.events import Event

pytestmark = pytest.mark.system

ADD = ("add-master", "m2", "m3")
# Those of the journal of ADD; the first test counts them.
EVENTS = 75
NUMBERS = [pytest.param(each, marks=() if each % 16 == 0 else pytest.mark.long) for each in range(EVENTS)]


def state_of(plane: FakeControlPlane) -> dict[str, Any]:
    units = {name: (machine.units, set(machine.files)) for name, machine in plane.machines.items()}
    return deepcopy({**final_state(plane), "hosts": units, "tokens": plane.fakes.kube.tokens()})


def at_event(number: int) -> Callable[[Event], bool]:
    numbers = count()
    return lambda event: event.kind != "step-progress" and next(numbers) == number


@pytest.fixture(scope="module")
def uninterrupted(tmp_path_factory: pytest.TempPathFactory) -> tuple[dict[str, Any], int]:
    """Return how the change ends if nobody interrupts it, and the number of its events."""
    directory = tmp_path_factory.mktemp("uninterrupted")
    plane = FakeControlPlane(directory, "m2", "m3")
    with pytest.MonkeyPatch.context() as patched:
        machines = Controllers(directory, patched, plane.session)
        run = machines.scaler(*ADD, "--yes")["data"]["run"]
        return state_of(plane), len(machines.events(run))


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "m2", "m3")


@pytest.fixture
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, plane: FakeControlPlane) -> Controllers:
    return Controllers(tmp_path, monkeypatch, plane.session)


def finish(machines: Controllers) -> None:
    """Resume the run; if it had ended, and only its inventory is lost, follow the hint."""
    if machines.runs("--unfinished"):
        machines.scaler("runs", "resume", "--yes")
    else:
        hint = machines.scaler("runs", "resume", "--yes", exit_code=3)["error"]["hint"]
        assert hint == naming("git pull", "scaler add-master m2 m3")
        machines.scaler(*ADD, "--yes")


def test_the_kills_cover_all_events(uninterrupted: tuple[dict[str, Any], int]) -> None:
    assert uninterrupted[1] == EVENTS


@pytest.mark.long
@pytest.mark.parametrize("number", NUMBERS)
def test_another_machine_finishes_add_master(
    plane: FakeControlPlane, machines: Controllers, uninterrupted: tuple[dict[str, Any], int], number: int
) -> None:
    machines.kill(at_event(number), *ADD)
    machines.take_over("second")
    finish(machines)
    assert state_of(plane) == uninterrupted[0]
    assert plane.etcd.quorate_ever_since
    for name in ("first", "second", "third"):
        machines.use(name)
        assert machines.runs("--unfinished") == []


@pytest.mark.long
@pytest.mark.parametrize("number", NUMBERS)
def test_another_machine_rolls_add_master_back_unless_a_host_votes(
    plane: FakeControlPlane, machines: Controllers, uninterrupted: tuple[dict[str, Any], int], number: int
) -> None:
    untouched = state_of(plane)
    run = machines.kill(at_event(number), *ADD)
    voting = set(plane.etcd.voters) - {"m1"}
    machines.take_over("second", pull=number == EVENTS - 1)
    assert set(machines.scaler("runs", "rollback", run, "--yes", exit_code=None)["data"]["left"]) == voting
    assert plane.etcd.learners == []
    if voting:
        machines.use("third")
        machines.scaler(*ADD, "--yes")
        assert state_of(plane) == uninterrupted[0]
    else:
        assert state_of(plane) == untouched
    assert plane.etcd.quorate_ever_since
    machines.use("fourth")
    assert machines.runs("--unfinished") == []


def test_a_third_machine_rolls_back_what_two_others_began(plane: FakeControlPlane, machines: Controllers) -> None:
    machines.kill(before("learner_caught_up"), *ADD)
    machines.take_over("second")
    second = machines.kill(before("master_staged"), "runs", "resume")
    machines.take_over("third")
    assert machines.scaler("runs", "rollback", second, "--yes")["data"]["taken_back"] == ["m2", "m3"]
    assert (plane.etcd.learners, plane.machines["m2"].files, machines.runs("--unfinished")) == ([], {}, [])


@pytest.mark.long
def test_the_original_command_accepts_the_learner_of_another_machine(
    plane: FakeControlPlane, machines: Controllers
) -> None:
    machines.kill(before("learner_started"), *ADD)
    machines.take_over("second")
    machines.scaler(*ADD, "--yes")
    assert plane.etcd.voters == ["m1", "m2", "m3"]


def test_a_run_that_holds_the_lease_is_running_and_is_not_resumed(machines: Controllers) -> None:
    run = machines.kill(before("master_staged"), *ADD)
    machines.use("second")
    assert [(each["run"], each["status"]) for each in machines.runs()] == [(run, "running")]
    refused = machines.scaler("runs", "resume", "--yes", exit_code=LockedError.exit_code)["error"]
    assert refused["hint"] == naming("scaler unlock --i-checked")
    machines.fakes.clock.sleep(61)
    assert [each["status"] for each in machines.runs()] == ["interrupted"]
    machines.scaler("runs", "resume", "--yes", exit_code=LockedError.exit_code)


def test_a_machine_whose_clock_is_behind_still_finishes_the_run(machines: Controllers) -> None:
    run = machines.kill(before("master_staged"), *ADD)
    machines.take_over("second")
    machines.fakes.clock.jump(-3600)
    rollback = machines.scaler("runs", "rollback", run, "--yes")["data"]["run"]
    for name in ("second", "first", "third"):
        machines.use(name)
        assert [(each["run"], each["half_way"]) for each in machines.runs()] == [(rollback, []), (run, [])]


def test_another_machine_rolls_back_the_removal_of_a_master(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plane = FakeControlPlane(tmp_path, masters=3)
    machines, serving = Controllers(tmp_path, monkeypatch, plane.session), state_of(plane)["open"]
    run = machines.kill(before("leader_moved"), "remove-master", "m1", "--allow-even")
    machines.take_over("second")
    assert machines.scaler("runs", "rollback", run, "--yes")["data"]["taken_back"] == ["m1"]
    assert (state_of(plane)["open"], set(plane.balancers["lb1"].servers)) == (serving, {"m1", "m2", "m3"})
    assert plane.ready("10.0.0.1")


def test_another_machine_deletes_the_token_of_a_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    machines = Controllers.of_workers(tmp_path, monkeypatch, "n1")
    run = machines.kill(before("kubelet_joined"), "add-node", "n1")
    assert machines.kube.tokens()
    machines.take_over("second")
    machines.scaler("runs", "rollback", run, "--yes")
    assert (machines.kube.tokens(), set(machines.kube.of("Node"))) == (set(), {"m1", "w1"})
