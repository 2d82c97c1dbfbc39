"""Several masters are added or removed in one change."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.etcd import EtcdError
from scaler.control_plane.etcd.health import AFTER_CHANGE_SECONDS, HOLD_SECONDS
from tests.fakes.control_plane import APISERVER, ETCD, KEEPALIVED, FakeControlPlane
from tests.unit.cli.commands import invoke_cli, opened, run_json, unfinished
from tests.unit.engine.faults import KilledError

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    Plane = Callable[..., FakeControlPlane]

THREE = ["m1", "m2", "m3"]


@pytest.fixture
def plane_of(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Plane:
    return lambda *new, **shape: opened(FakeControlPlane(tmp_path, *new, **shape), monkeypatch, tmp_path)


def events(plane: FakeControlPlane, *kinds: str) -> list[str]:
    return [event for event in plane.events if event.startswith(kinds)]


def backends(plane: FakeControlPlane) -> list[list[str]]:
    return [sorted(balancer.servers) for balancer in plane.balancers.values()]


def kill_at(plane: FakeControlPlane, event: str, *argv: str) -> None:
    """Run a command, and end it just before ``event``."""

    def kill(heard: str) -> None:
        if heard == event:
            raise KilledError

    plane.heard = [kill]
    with pytest.raises(KilledError):
        invoke_cli(*argv, "--yes")
    plane.heard = []


def test_each_load_balancer_is_updated_once_and_each_api_server_restarted_once(plane_of: Plane) -> None:
    plane = plane_of("m4", "m5", masters=3)
    assert run_json("add-master", "m4", "m5", "--yes")["data"]["added"] == ["m4", "m5"]
    assert events(plane, "put") == [f"put {name} m1,m2,m3,m4,m5" for name in ("lb1", "lb2")]
    assert events(plane, "start m1", "start m2", "start m3") == ["start m1 5", "start m2 5", "start m3 5"]
    assert plane.outages == []


def test_the_time_with_two_voting_members_is_reported(plane_of: Plane) -> None:
    plane = plane_of("m2", "m3")
    changes: dict[int, float] = {}

    def record() -> None:
        changes.setdefault(len(plane.etcd.voters), plane.fakes.clock.monotonic())

    plane.etcd.changed.append(record)
    seconds = run_json("add-master", "m2", "m3", "--yes")["data"]["measures"]["two_voters_seconds"]
    assert seconds == pytest.approx(changes[3] - changes[2], abs=1)
    assert "two voting members" in invoke_cli("remove-master", "m1", "m2", "--yes").stdout


def record_changes(plane: FakeControlPlane) -> dict[str, float]:
    """Return a dictionary that gets the time of each change of members, like "add 2" and "promote 2"."""
    times: dict[str, float] = {}

    def record() -> None:
        verb = "add" if plane.etcd.learners else "promote"
        times.setdefault(f"{verb} {len(plane.etcd.all)}", plane.fakes.clock.monotonic())

    plane.etcd.changed.append(record)
    return times


def test_the_second_member_is_watched_as_a_learner_to_shorten_the_time_with_two_votes(plane_of: Plane) -> None:
    times = record_changes(plane_of("m2", "m3"))
    assert run_json("add-master", "m2", "m3", "--yes")["exit_code"] == 0
    assert HOLD_SECONDS <= times["add 3"] - times["add 2"] < HOLD_SECONDS + 1
    assert times["add 3"] - times["promote 2"] >= AFTER_CHANGE_SECONDS
    assert times["promote 3"] - times["promote 2"] < 4


def test_a_larger_cluster_waits_once_between_two_learners(plane_of: Plane) -> None:
    times = record_changes(plane_of("m4", "m5", masters=3))
    assert run_json("add-master", "m4", "m5", "--yes")["exit_code"] == 0
    assert HOLD_SECONDS <= times["add 5"] - times["add 4"] < HOLD_SECONDS + 1


def test_an_election_after_a_promotion_restarts_the_wait_for_the_next_learner(plane_of: Plane) -> None:
    plane = plane_of("m2", "m3")
    times = record_changes(plane)
    plane.etcd.changed.append(lambda: setattr(plane.etcd, "term", 1 + len(plane.etcd.voters)))
    assert run_json("add-master", "m2", "m3", "--yes")["exit_code"] == 0
    assert times["add 3"] - times["promote 2"] >= HOLD_SECONDS


def test_a_failed_read_after_a_promotion_restarts_the_wait_for_the_next_learner(plane_of: Plane) -> None:
    plane = plane_of("m2", "m3")
    times = record_changes(plane)

    def fail_once() -> None:
        if "promote 2" in times and "failure" not in times:
            times["failure"] = plane.fakes.clock.monotonic()
            raise EtcdError("context deadline exceeded")

    plane.etcd.looked.append(fail_once)
    assert run_json("add-master", "m2", "m3", "--yes")["exit_code"] == 0
    assert times["add 3"] - times["failure"] >= HOLD_SECONDS


def test_elections_before_the_second_vote_roll_the_learner_back(plane_of: Plane) -> None:
    plane = plane_of("m2", "m3")

    def elect() -> None:
        plane.etcd.term += len(plane.etcd.learners)

    plane.etcd.looked.append(elect)
    assert "m2" in run_json("add-master", "m2", "m3", "--yes")["data"]["failed"]
    assert (plane.etcd.voters, plane.etcd.learners) == (["m1"], [])


def test_a_second_member_that_fails_seconds_after_its_start_gets_no_vote(plane_of: Plane) -> None:
    plane = plane_of("m2", "m3")
    times = record_changes(plane)

    def crash() -> None:
        if times and plane.fakes.clock.monotonic() >= times["add 2"] + 3:
            plane.etcd.stop("10.0.0.2")

    plane.etcd.looked.append(crash)
    assert list(run_json("add-master", "m2", "m3", "--yes")["data"]["failed"]) == ["m2"]
    assert (plane.etcd.voters, plane.etcd.learners, plane.etcd.quorate_ever_since) == (["m1"], [], True)


@pytest.mark.parametrize("name", ["m2", "m3"])
@pytest.mark.parametrize("fault", ["disk", "API server", "firewall 2379", "firewall 2380", "firewall 6443"])
def test_etcd_is_not_changed_unless_all_new_masters_pass_their_tests(plane_of: Plane, name: str, fault: str) -> None:
    plane, (other,) = plane_of("m2", "m3"), {"m2", "m3"} - {name}
    if fault == "disk":
        plane.fakes.playbooks.fails["master_install.yml", name] = "No space left on device"
    elif fault == "API server":
        plane.sick.add((name, APISERVER))
    else:
        plane.blocked.add((other, name, int(fault.split()[1])))
    ended = run_json("add-master", "m2", "m3", "--yes")
    assert (ended["exit_code"], list(ended["data"]["failed"]), ended["data"]["left"]) == (9, [name], {})
    assert plane.etcd.history == []
    assert [(plane.machines[each].files, plane.machines[each].units) for each in ("m2", "m3")] == [({}, set())] * 2
    assert unfinished() == []


def test_a_voting_member_becomes_a_master_although_the_next_learner_fails(plane_of: Plane) -> None:
    plane = plane_of("m2", "m3")

    def fill_disk() -> None:
        if "m2" in plane.etcd.voters:
            plane.fakes.playbooks.fails["master_install.yml", "m3"] = "No space left on device"

    plane.etcd.changed.append(fill_disk)
    ended = run_json("add-master", "m2", "m3", "--yes")
    assert (ended["exit_code"], ended["data"]["added"], list(ended["data"]["failed"])) == (2, ["m2"], ["m3"])
    assert (plane.etcd.voters, plane.etcd.learners, plane.groups()["masters"]) == (["m1", "m2"], [], ["m1", "m2"])
    assert backends(plane) == [["m1", "m2"]] * 2
    assert unfinished() == []


@pytest.mark.long
def test_a_master_whose_control_plane_fails_does_not_hold_back_the_other(plane_of: Plane) -> None:
    plane = plane_of("m2", "m3")
    plane.sick.add(("m2", "kube-scheduler.service"))
    ended = run_json("add-master", "m2", "m3", "--yes")
    assert (ended["exit_code"], ended["data"]["added"], list(ended["data"]["left"])) == (2, ["m3"], ["m2"])
    assert backends(plane) == [["m1", "m3"]] * 2
    plane.sick.clear()
    assert run_json("runs", "resume", "--yes")["data"]["added"] == ["m2"]
    assert (backends(plane), plane.outages, unfinished()) == ([THREE] * 2, [], [])


def test_a_removal_updates_each_load_balancer_once_and_restarts_each_api_server_once(plane_of: Plane) -> None:
    plane = plane_of(masters=5)
    assert run_json("remove-master", "m1", "m2", "--yes")["data"]["removed"] == ["m1", "m2"]
    assert events(plane, "put", "start") == [
        *(f"start {name} 3" for name in ("m3", "m4", "m5")),
        *(f"put {name} m3,m4,m5" for name in ("lb1", "lb2")),
    ]
    assert (plane.outages, plane.etcd.quorate_ever_since) == ([], True)


@pytest.mark.parametrize("holder", ["m1", "m2", "m3"])
def test_the_vip_moves_only_to_a_master_that_stays(plane_of: Plane, holder: str) -> None:
    plane = plane_of(masters=3, vip=True, on_masters=True)
    plane.holder, holders = holder, set()
    plane.heard.append(lambda _: holders.add(plane.holder))
    assert run_json("remove-master", "m1", "m2", "--yes")["data"]["removed"] == ["m1", "m2"]
    assert holders == {holder, "m3"}
    assert set(events(plane, "send on")) == {"send on m3"}
    assert plane.outages == []


def test_no_master_leaves_if_one_cannot_be_drained(plane_of: Plane) -> None:
    plane = plane_of(masters=3, vip=True, on_masters=True)
    plane.fakes.kube.add_pod("db-0", "m2", "StatefulSet/db", labels={"app": "db"})
    budget = {"selector": {"matchLabels": {"app": "db"}}, "minAvailable": 1}
    plane.fakes.kube.add("PodDisruptionBudget", "db", "default", spec=budget)
    ended = run_json("remove-master", "m1", "m2", "--yes", "--timeout", "5s")
    assert (ended["exit_code"], list(ended["data"]["failed"]), ended["data"]["left"]) == (9, ["m2"], {})
    assert (plane.etcd.voters, backends(plane), unfinished()) == (THREE, [THREE] * 3, [])
    assert not any(node["spec"].get("unschedulable") for node in plane.fakes.kube.of("Node").values())
    assert all({KEEPALIVED, APISERVER, ETCD} <= plane.machines[name].units for name in THREE)


@pytest.mark.parametrize("on_masters", [True, False])
def test_a_removal_that_is_killed_after_the_masters_have_stopped_is_rolled_back(
    plane_of: Plane, *, on_masters: bool
) -> None:
    plane = plane_of(masters=3, vip=True, on_masters=on_masters)
    kill_at(plane, "freeze m3", "remove-master", "m1", "m2")
    assert list(plane.lists()) == ["m3"]
    ended = run_json("runs", "rollback", unfinished()[0]["run"], "--yes")
    assert ended["exit_code"] == 0, ended
    assert (plane.etcd.voters, sorted(plane.lists()), unfinished()) == (THREE, THREE, [])
    assert backends(plane) == [THREE] * len(plane.balancers)
    assert plane.outages == []


@pytest.mark.parametrize("event", ["drain lb2 m3", "start m3 1", "put lb1 m3", "stop m2", "freeze m3"])
def test_a_removal_that_is_killed_is_resumed(plane_of: Plane, event: str) -> None:
    plane = plane_of(masters=3, vip=True)
    kill_at(plane, event, "remove-master", "m1", "m2")
    ended = run_json("runs", "resume", "--yes")
    assert ended["exit_code"] == 0, ended
    assert (plane.etcd.voters, plane.groups()["masters"], plane.lists()) == (["m3"], ["m3"], {"m3": ["10.0.0.3"]})
    assert (plane.outages, plane.etcd.quorate_ever_since, unfinished()) == ([], True, [])


@pytest.mark.long
def test_a_master_is_restored_if_its_member_cannot_leave_after_the_first_one(plane_of: Plane) -> None:
    plane = plane_of(masters=3)

    def refuse_the_second() -> None:
        if len(plane.etcd.voters) == 2:
            plane.etcd.refusals = [EtcdError("etcdserver: unhealthy cluster")] * 1000

    plane.etcd.changed.append(refuse_the_second)
    ended = run_json("remove-master", "m1", "m2", "--yes")
    assert ("m2" in ended["data"]["failed"], "m2" in ended["data"]["left"]) == (True, False)
    assert (plane.etcd.voters, backends(plane), plane.outages) == (["m2", "m3"], [["m2", "m3"]] * 2, [])
    plane.etcd.changed, plane.etcd.refusals = [], []
    assert run_json("remove-master", "m1", "m2", "--yes")["exit_code"] == 0
    assert (plane.etcd.voters, plane.groups()["masters"], unfinished()) == (["m3"], ["m3"], [])
