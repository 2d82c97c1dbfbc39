"""Every prefix of a plan resumes: a run that was killed anywhere is planned again, and ends like one that was not."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.change import host_plans
from scaler.control_plane.add import planning as add
from scaler.engine import history
from scaler.runs.resume import find_resumable, plan_resume
from tests.fakes.control_plane import FakeControlPlane
from tests.unit.engine.faults import KilledError, Killer, final_state

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from scaler.engine.run import Outcome
    from scaler.model.plans.plan import Plan
    from tests.fakes.session import FakeSession

pytestmark = pytest.mark.system

STEPS = 20


def run(there: FakeControlPlane, killer: Killer | None = None) -> Outcome | None:
    """Run the command once, as a new process; None where there was nothing to do, or it was killed."""
    session = there.session()
    prepare: Callable[..., Any] = add.plan_members if there.adds_to == "etcd" else add.plan_masters
    plan = prepare(session, there.new, allow_even=False, progress=lambda _: None)
    return None if plan.empty else run_plan(there, session, plan, killer)


def resume(there: FakeControlPlane, killer: Killer | None = None) -> Outcome | None:
    """Resume the unfinished run; if there is none, run the command."""
    all_runs = history.runs("prod")
    if not history.unfinished(all_runs):
        return run(there, killer)
    old = find_resumable(all_runs, "")
    session = there.session()
    plan = plan_resume(session, old, all_runs, progress=lambda _: None)
    assert plan.resumes == old.name
    return run_plan(there, session, plan, killer)


def run_plan(there: FakeControlPlane, session: FakeSession, plan: Plan, killer: Killer | None) -> Outcome | None:
    there.etcd.changed = [killer.changed] if killer else []
    there.heard = [lambda _: killer.done()] if killer else []
    try:
        return host_plans.run(session, plan, [killer] if killer else [])
    except KilledError:
        return None
    finally:
        there.etcd.changed, there.heard = [], []


@pytest.fixture
def place(monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[], Path]]:
    """Return a way to a new directory, the journals' too, since hypothesis runs one test many times."""
    directories = []

    def make() -> Path:
        directories.append(tempfile.TemporaryDirectory())
        monkeypatch.setenv("SCALER_STATE_DIR", f"{directories[-1].name}/state")
        return Path(directories[-1].name)

    yield make
    for directory in directories:
        directory.cleanup()


def every_third(numbers: range) -> list[Any]:
    """Return all ``numbers`` as parameters; two of three are left to make long."""
    return [pytest.param(each, marks=() if each in numbers[::3] else pytest.mark.long) for each in numbers]


def masters(directory: Path) -> FakeControlPlane:
    return FakeControlPlane(directory, "m2", "m3")


def third(directory: Path) -> FakeControlPlane:
    return FakeControlPlane(directory, "m3", masters=2)


def members(directory: Path) -> FakeControlPlane:
    return FakeControlPlane(directory, "e2", "e3", masters=2, etcd=1)


FINAL_STATES: dict[Callable[[Path], FakeControlPlane], dict[str, Any]] = {}


def uninterrupted(make: Callable[[Path], FakeControlPlane], place: Callable[[], Path]) -> dict[str, Any]:
    """Return where an uninterrupted run ends."""
    if make not in FINAL_STATES:
        there = make(place())
        outcome = run(there)
        assert outcome
        assert outcome.succeeded == tuple(host.name for host in there.new)
        assert (outcome.failed, outcome.left, outcome.later) == ({}, {}, {})
        assert there.outages == []
        assert there.etcd.quorate_ever_since
        FINAL_STATES[make] = final_state(there)
    return FINAL_STATES[make]


def assert_resumes(
    make: Callable[[Path], FakeControlPlane],
    kills: list[tuple[str, int]],
    place: Callable[[], Path],
    by: Callable[..., Outcome | None] = run,
) -> None:
    wanted = uninterrupted(make, place)
    there = make(place())
    for kill in kills:
        by(there, Killer(*kill))
        assert there.etcd.quorate_ever_since
    last = by(there)
    assert history.unfinished(history.runs("prod")) == []
    assert last is None or (last.failed, last.left) == ({}, {})
    assert final_state(there) == wanted
    assert there.outages == []
    assert there.etcd.quorate_ever_since


def test_one_master_becomes_three_and_everything_names_all_of_them(place: Callable[[], Path]) -> None:
    three, addresses = ["m1", "m2", "m3"], ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
    final = uninterrupted(masters, place)
    assert (final["voters"], final["learners"]) == (three, [])
    assert final["lists"] == dict.fromkeys(three, addresses)
    assert final["balancers"] == dict.fromkeys(["lb1", "lb2"], (dict(zip(three, addresses, strict=True)), set()))
    assert (final["groups"]["masters"], final["groups"]["etcd"], final["groups"]["standby"]) == (three, three, [])
    assert final["open"] == {"m1": True, "w1": True, "m2": True, "m3": True}


def test_external_etcd_grows_to_three_members_and_every_api_server_lists_them(place: Callable[[], Path]) -> None:
    final = uninterrupted(members, place)
    assert final["voters"] == ["e1", "e2", "e3"]
    assert final["lists"] == {name: ["10.0.0.31", "10.0.0.32", "10.0.0.33"] for name in ("m1", "m2")}
    assert (final["groups"]["etcd"], final["groups"]["standby"]) == (["e1", "e2", "e3"], [])


@pytest.mark.parametrize(
    "kind",
    [
        {"vip": True},
        {"loadbalancer": "nginx"},
        {"loadbalancer": "local", "balancers": 0, "workers": 12},
        {"etcd": 1, "becomes": "masters"},
    ],
    ids=["vip", "nginx", "local", "etcd-elsewhere"],
)
def test_masters_grow_to_three_without_an_outage_behind_every_kind_of_load_balancer(
    kind: dict[str, Any], place: Callable[[], Path]
) -> None:
    there = FakeControlPlane(place(), "m2", "m3", **kind)
    outcome = run(there)
    assert outcome
    assert (outcome.succeeded, outcome.failed, outcome.later) == (("m2", "m3"), {}, {})
    assert there.outages == []
    assert there.etcd.quorate_ever_since
    three = {"m1": "10.0.0.1", "m2": "10.0.0.2", "m3": "10.0.0.3"}
    assert [balancer.servers for balancer in there.balancers.values()] == [three] * len(there.balancers)
    assert len({tuple(sorted(servers)) for servers in there.lists().values()}) == 1


def test_a_finished_change_has_nothing_to_do(place: Callable[[], Path]) -> None:
    there = masters(place())
    run(there)
    events = list(there.events)
    assert run(there) is None
    assert there.events == events


@pytest.mark.parametrize("number", range(STEPS))
@pytest.mark.sampled(every=4)
def test_add_master_resumes_before_every_step_of_a_host(number: int, place: Callable[[], Path]) -> None:
    assert_resumes(third, [("step-intent", number)], place, by=resume)


@pytest.mark.parametrize("number", range(2))
def test_add_master_resumes_after_an_etcd_change_whose_response_was_not_recorded(
    number: int, place: Callable[[], Path]
) -> None:
    assert_resumes(third, [("etcd-changed", number)], place)


@pytest.mark.parametrize("number", every_third(range(10)))
def test_add_etcd_resumes_while_an_api_server_is_disabled(number: int, place: Callable[[], Path]) -> None:
    assert_resumes(members, [("on-hosts", number)], place)


@pytest.mark.parametrize("number", every_third(range(8, 18)))
def test_add_master_resumes_while_an_api_server_is_disabled(number: int, place: Callable[[], Path]) -> None:
    assert_resumes(third, [("on-hosts", number)], place)


@pytest.mark.long
@pytest.mark.parametrize("loadbalancer", ["haproxy", pytest.param("nginx", marks=pytest.mark.long)])
def test_a_master_that_a_killed_run_disabled_is_enabled_before_the_next_is_disabled(
    loadbalancer: str, place: Callable[[], Path]
) -> None:
    there = FakeControlPlane(place(), "m2", "m3", loadbalancer=loadbalancer)
    for number in range(40):
        run(there, Killer("on-hosts", number))
    assert run(there) is None
    assert there.outages == []
    three = {"m1": "10.0.0.1", "m2": "10.0.0.2", "m3": "10.0.0.3"}
    assert [(balancer.servers, balancer.drained) for balancer in there.balancers.values()] == [(three, set())] * 2


KILLS = st.one_of(
    st.tuples(st.just("step-intent"), st.integers(0, 2 * STEPS)),
    st.tuples(st.just("step-done"), st.integers(0, 2 * STEPS)),
    st.tuples(st.just("step-fact"), st.integers(0, 12)),
    st.tuples(st.just("etcd-changed"), st.integers(0, 4)),
    st.tuples(st.just("on-hosts"), st.integers(0, 40)),
)


@pytest.mark.long
@given(kills=st.lists(KILLS, min_size=1, max_size=3))
@settings(max_examples=6)
def test_add_master_resumes_however_often_it_is_killed(kills: list[tuple[str, int]]) -> None:
    with pytest.MonkeyPatch.context() as patched, tempfile.TemporaryDirectory() as directory:
        assert_resumes(masters, kills, _places(patched, Path(directory)), by=resume)


@pytest.mark.long
@given(kills=st.lists(KILLS, min_size=1, max_size=3))
@settings(max_examples=6)
def test_add_etcd_resumes_however_often_it_is_killed(kills: list[tuple[str, int]]) -> None:
    with pytest.MonkeyPatch.context() as patched, tempfile.TemporaryDirectory() as directory:
        assert_resumes(members, kills, _places(patched, Path(directory)))


def _places(patched: pytest.MonkeyPatch, root: Path) -> Callable[[], Path]:
    def make() -> Path:
        directory = Path(tempfile.mkdtemp(dir=root))
        patched.setenv("SCALER_STATE_DIR", str(directory / "state"))
        return directory

    return make
