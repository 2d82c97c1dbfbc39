"""A restore that is killed at any event is finished by the same command."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from scaler.engine.journal import Journal
from tests.fakes.restore import FIRST_CLUSTER
from tests.unit.app.restore.test_restore import ON_MASTERS, assert_serves, run, save
from tests.unit.engine.test_resume import KilledError

if TYPE_CHECKING:
    from scaler.engine.events import Event
    from tests.fakes.restore import RestorableCluster
    from tests.unit.app.restore.conftest import Build

# The cluster, its lost hosts, whether a snapshot is named, and the masters and members afterwards.
CASES: dict[str, tuple[dict[str, Any], str, bool, list[str], list[str]]] = {
    "survivor": (ON_MASTERS, "m1,m2", False, ["m3"], ["m3"]),
    "snapshot": ({}, "", True, ["m1", "m2", "m3"], ["m1", "m2", "m3"]),
    "rebuild": (ON_MASTERS, "m1,m2,m3", True, ["m4"], ["m4"]),
    "survivors": ({"masters": 1, "etcd": 4}, "e1,e2", False, ["m1"], ["e3", "e4"]),
    "rebuild-both": ({"masters": 1, "etcd": 1}, "m1,e1", True, ["m4"], ["e4"]),
}


def kill_at(number: int, cluster: RestorableCluster, argv: list[str]) -> str:
    """Kill the command at an event of its journal or a change of a host; return that event, if there are so many."""
    events, write = list[str](), Journal.on_event

    def tick(event: str) -> None:
        events.append(event)
        if len(events) >= number:
            # A killed process releases no Lease.
            cluster.kube.down = "killed"
            raise KilledError

    def on_event(journal: Journal, event: Event) -> None:
        write(journal, event)
        if event.kind in {"run-started", "step-intent", "step-done"}:
            tick(f"{event.kind} {event.step}")

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(Journal, "on_event", on_event)
        patched.setattr(cluster, "heard", [lambda: tick(cluster.events[-1])])
        try:
            run(*argv)
        except KilledError:
            cluster.kube.down = ""
            cluster.fakes.clock.sleep(1)
            return events[number - 1]
    return ""


@pytest.mark.parametrize(
    ("case", "resume", "stride"),
    [
        ("survivor", False, 5),
        ("snapshot", False, 9),
        ("rebuild", False, 9),
        ("survivor", True, 13),
        *(pytest.param(case, resume, 1, marks=pytest.mark.long) for case in CASES for resume in (False, True)),
    ],
)
def test_killed_at_each_event_the_restore_is_finished(build: Build, case: str, stride: int, *, resume: bool) -> None:
    shape, dead, from_file, masters, members = CASES[case]
    failures = []
    for number in count(1, stride):
        cluster = build("m4", "e4", **shape) if "rebuild" in case else build(**shape)
        cluster.write("before")
        argv = ["restore", "--dead", dead, *(["--snapshot", save(cluster)] if from_file else [])]
        cluster.power_off(*filter(None, dead.split(",")))
        if not (event := kill_at(number, cluster, argv)):
            break
        written = {"before"}
        if cluster.cluster_id != FIRST_CLUSTER and cluster.ready(cluster.host(masters[0]).address):
            cluster.write("after")
            written.add("after")
        try:
            run(*(["runs", "resume"] if resume else argv))
            assert_serves(cluster, masters, members)
            assert written <= set(cluster.kube.of("Namespace"))
            assert all(cluster.old_data(name) == ([] if "rebuild" in case else [FIRST_CLUSTER]) for name in members)
        except AssertionError as e:
            failures.append(f"{number}, {event}: {e}"[:400])
    assert not failures, "\n".join(failures)
    assert number > 20
