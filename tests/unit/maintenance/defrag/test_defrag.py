"""``scaler defrag`` on the fakes."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from scaler.cli.output.progress import ProgressPrinter
from scaler.clients.etcd import EtcdError
from scaler.engine import history
from scaler.model.etcd import Alarm
from scaler.model.etcd_versions import needed_to_defragment
from tests.fakes.control_plane import ETCD, FakeControlPlane
from tests.fakes.controllers import PowerCutError
from tests.fakes.etcd import FakeMember
from tests.messages import naming
from tests.unit.cli.admission import NOSPACE
from tests.unit.cli.commands import invoke_cli, opened, run_json

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    Build = Callable[..., FakeControlPlane]

MIB = 1 << 20


@pytest.fixture
def build(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Build:
    """Return a function that creates a cluster whose members have 100 MiB of data and 400 MiB of unused pages."""
    numbers = count()

    def create(*, full: bool = False, version: str = "3.6.5", masters: int = 3, etcd: int = 0) -> FakeControlPlane:
        directory = tmp_path / str(next(numbers))
        directory.mkdir()
        plane = opened(FakeControlPlane(directory, masters=masters, etcd=etcd), monkeypatch, directory)
        plane.etcd.db_size = 100 * MIB
        for member in plane.etcd.all:
            member.version, member.unused, member.history = version, 400 * MIB, 1600 * MIB * full
        plane.etcd.alarms = tuple(Alarm(memberID=member.id, alarm=1) for member in plane.etcd.all if full)
        plane.fakes.kube.refuse = lambda request: (
            NOSPACE if plane.etcd.alarms and request[0] in {"create", "update", "replace", "patch"} else None
        )
        return plane

    return create


def defrag(*options: str) -> dict[str, Any]:
    return run_json("defrag", *(options or ["--yes"]))


def steps(envelope: dict[str, Any]) -> list[str]:
    return [spec["step"] for spec in envelope["data"]["plan"]["steps"]]


def reclaimable(plane: FakeControlPlane) -> int:
    return sum(member.unused + member.history for member in plane.etcd.all)


@pytest.mark.parametrize(("etcd", "order"), [(0, ["m1", "m3", "m2"]), (3, ["e1", "e3", "e2"])])
def test_defragments_the_leader_last_and_only_once(build: Build, etcd: int, order: list[str]) -> None:
    plane = build(etcd=etcd)
    plane.etcd.led_by = order[-1]
    data = defrag()["data"]
    assert (plane.etcd.defragmented, data["defragmented"], plane.etcd.snapshots) == (order, order, [])
    assert data["measures"]["freed_bytes"] == dict.fromkeys(order, 400 * MIB)
    again = defrag()
    assert (again["exit_code"], again["data"]["changed"], plane.etcd.defragmented) == (0, False, order)


@pytest.mark.parametrize(
    ("used", "unused", "quota", "pays"),
    [
        (55, 45, 2048, True),
        (56, 44, 2048, False),
        (9, 90, 2048, False),
        (1700, 200, 2048, True),
        (1600, 50, 2048, True),
        (1800, 50, 2048, False),
        (30, 25, 64, True),
        (1700, 200, -1, False),
    ],
)
def test_defragments_only_where_it_pays(build: Build, used: int, unused: int, quota: int, *, pays: bool) -> None:
    plane = build(masters=1)
    plane.etcd.db_size, plane.etcd.all[0].unused, plane.etcd.all[0].quota = used * MIB, unused * MIB, quota * MIB
    envelope = defrag()
    assert (envelope["exit_code"], plane.etcd.defragmented) == (0, ["m1"] * pays)
    assert (naming("m1", "quota-backend-bytes") in envelope["data"]["plan"]["warnings"]) == (used > 0.8 * quota > 0)


def test_the_plan_has_each_member_and_changes_nothing(build: Build) -> None:
    plane = build()
    plane.etcd.all[1].unused = 25 * MIB
    lines = invoke_cli("defrag", "--plan").stdout.splitlines()
    assert naming("m1", "leader", "500 MiB", "80%") in lines
    assert naming("m2", "125 MiB", "20%", "skipped", "45%") in lines
    assert plane.etcd.defragmented == []


def test_the_digest_depends_on_the_members_and_not_on_their_sizes(build: Build) -> None:
    plane = build()
    expect = ("--yes", "--expect", defrag("--plan")["data"]["digest"])
    plane.etcd.db_size += MIB
    assert defrag(*expect)["exit_code"] == 0
    assert defrag(*expect)["error"]["kind"] == "plan-changed"


@pytest.mark.parametrize(
    ("version", "needed"),
    [
        ("3.3.27", "3.4.38"),
        ("3.4.37", "3.4.38"),
        ("3.4.38", ""),
        ("3.5.22", "3.5.23"),
        ("3.5.23", ""),
        ("3.6.4", "3.6.5"),
        ("3.6.5", ""),
        ("3.7.0-rc.1", ""),
    ],
)
def test_knows_the_safe_versions(version: str, needed: str) -> None:
    assert needed_to_defragment(version) == needed


def test_an_unsafe_version_is_refused_or_skipped(build: Build) -> None:
    plane = build(version="3.5.9")
    refused = defrag()
    assert (refused["exit_code"], refused["error"]["message"]) == (4, naming("m1", "3.5.9", "3.5.23"))
    plane.etcd.all[2].version = "3.5.23"
    partial = defrag()
    assert (partial["exit_code"], partial["data"]["later"]) == (2, dict.fromkeys(["m1", "m2"], naming("upgrade etcd")))
    assert plane.etcd.defragmented == ["m3"]


def test_a_member_that_is_down_is_skipped_if_quorum_allows_it(build: Build) -> None:
    plane = build(masters=5)
    plane.etcd.stop("10.0.0.5")
    assert defrag()["data"]["defragmented"] == ["m2", "m3", "m4", "m1"]


@pytest.mark.parametrize(("down", "full"), [(1, False), (2, False), (2, True)])
def test_refuses_to_risk_quorum(build: Build, down: int, *, full: bool) -> None:
    plane = build(full=full)
    for member in plane.etcd.all[-down:]:
        member.runs = False
    assert (defrag()["exit_code"], plane.etcd.defragmented) == (5, [])


@pytest.mark.parametrize("fails", ["10.0.0.1", "10.0.0.2"], ids=["another member", "the same member"])
def test_stops_if_a_member_fails_meanwhile(build: Build, fails: str) -> None:
    plane = build()
    plane.etcd.changed.append(lambda: plane.etcd.stop(fails))
    assert (defrag()["exit_code"], plane.etcd.defragmented) == (9, ["m2"])


def test_warns_that_a_single_member_blocks_the_api(build: Build) -> None:
    build(masters=1)
    assert defrag("--plan")["data"]["plan"]["warnings"] == [naming("API")]


@pytest.mark.parametrize(("full", "code"), [(False, 4), (True, 9)])
def test_refuses_a_disk_without_room_for_the_copy(build: Build, code: int, *, full: bool) -> None:
    plane = build(full=full)
    plane.etcd.all[1].disk_free = 120 * MIB
    refused = defrag()
    assert (refused["exit_code"], refused["error"]["message"]) == (code, naming("m2", "120 MiB", "164 MiB"))
    assert plane.etcd.defragmented == []


def test_status_shows_the_members_of_a_full_etcd_as_read_only(build: Build) -> None:
    plane = build(full=True)
    plane.sick |= {(name, ETCD) for name in plane.etcd.voters}
    output = invoke_cli("status").stdout
    assert (output, output) == (naming("3 of 3", "read-only"), naming("next", "scaler defrag"))
    assert "not healthy" not in output


def test_frees_a_full_etcd_and_takes_the_lease_last(build: Build) -> None:
    plane = build(full=True)
    done = defrag()
    assert (done["exit_code"], done["data"]["warnings"], plane.etcd.alarms, reclaimable(plane)) == (0, [], (), 0)
    assert steps(done) == ["etcd_compacted", *["member_defragmented"] * 3, "alarm_disarmed", "lease_taken"]
    assert "holderIdentity" not in plane.fakes.kube.of("Lease")["scaler"]["spec"]


def test_a_full_etcd_of_an_unsafe_version_gets_a_snapshot_first(build: Build) -> None:
    plane = build(full=True, version="3.4.23")
    done = defrag()
    assert (done["exit_code"], steps(done)[0], len(plane.etcd.snapshots)) == (0, "etcd_snapshot", 1)
    assert naming("m1", "3.4.23", "snapshot") in done["data"]["plan"]["warnings"]


def test_the_alarm_stays_if_the_data_exceeds_the_quota(build: Build) -> None:
    plane = build(full=True)
    plane.etcd.db_size = 2100 * MIB
    failed = defrag()
    assert (failed["exit_code"], len(plane.etcd.alarms)) == (9, 3)
    assert failed["error"]["message"] == naming("2100 MiB", "2048 MiB", "quota-backend-bytes")
    plane.etcd.db_size = 2000 * MIB
    assert naming("m1", "2000 MiB") in defrag()["data"]["warnings"]
    assert not plane.etcd.alarms


def test_advises_to_remove_a_learner_that_keeps_etcd_full(build: Build) -> None:
    plane = build(full=True)
    learner = FakeMember(0xABC, "https://10.0.0.9:2380", "m9", learner=True, history=2000 * MIB)
    plane.etcd.all.append(learner)
    plane.etcd.stop("10.0.0.1")
    refused = defrag()
    assert refused["error"]["message"] == naming("learner", "m9")
    assert refused["error"]["hint"].splitlines() == [naming("m2"), naming("member remove abc"), naming("scaler defrag")]
    assert (refused["exit_code"], plane.etcd.defragmented) == (5, [])
    plane.etcd.remove(learner.listed)
    freed = defrag()
    assert (freed["exit_code"], list(freed["data"]["later"]), plane.etcd.alarms) == (2, ["m1"], ())


def test_a_learner_below_its_quota_does_not_keep_etcd_full(build: Build) -> None:
    plane = build(full=True)
    plane.etcd.all.append(FakeMember(0xABC, "https://10.0.0.9:2380", "m9", learner=True, history=1800 * MIB))
    assert naming("m9", "learner") in defrag()["data"]["warnings"]
    assert not plane.etcd.alarms


@pytest.mark.parametrize("later", [False, True])
def test_never_disarms_the_alarm_corrupt(build: Build, *, later: bool) -> None:
    plane, corrupt = build(full=True), Alarm(memberID=1, alarm=2)

    def raise_alarm() -> None:
        plane.etcd.alarms += (corrupt,) if len(plane.etcd.defragmented) == 3 * later else ()

    raise_alarm()
    plane.etcd.changed.append(raise_alarm)
    assert defrag()["error"]["message"] == naming("CORRUPT")
    assert corrupt in plane.etcd.alarms


def test_a_failed_run_is_resumed(build: Build) -> None:
    plane = build(full=True)
    plane.etcd.refusals.append(EtcdError("context deadline exceeded"))
    run = defrag()["data"]["run"]
    assert (run_json("runs", "resume", run, "--yes")["exit_code"], plane.etcd.alarms) == (0, ())


@pytest.mark.long
@pytest.mark.parametrize("full", [False, True])
def test_killed_at_each_event_the_same_command_finishes(
    build: Build, monkeypatch: pytest.MonkeyPatch, *, full: bool
) -> None:
    """A change in etcd is an event too, so the run is also killed between the alarms of two members."""
    left = 0

    def count_down(*_: object) -> None:
        nonlocal left
        left -= 1
        if left == 0:
            raise PowerCutError

    monkeypatch.setattr(ProgressPrinter, "on_event", count_down)
    for number in count(1):
        plane, left = build(full=full, version="3.4.23" if full else "3.6.5"), number
        plane.etcd.changed.append(count_down)
        try:
            defrag()
        except PowerCutError:
            plane.fakes.clock.sleep(1)
        killed, left = left <= 0, 0
        assert (defrag()["exit_code"], plane.etcd.alarms, reclaimable(plane)) == (0, (), 0), number
        assert history.unfinished(history.runs("prod")) == []
        if not killed:
            break
    assert number > 12
