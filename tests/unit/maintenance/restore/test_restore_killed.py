"""A restore that is killed at any event is finished by the same command."""

from __future__ import annotations

from itertools import count
from typing import TYPE_CHECKING, Any

import pytest

from tests.fakes.restore import FIRST_CLUSTER
from tests.messages import naming
from tests.unit.cli.commands import unfinished
from tests.unit.maintenance.restore.commands import ON_MASTERS, assert_serves, kill_at, run, save

if TYPE_CHECKING:
    from tests.unit.maintenance.restore.conftest import Build

# The cluster, its lost hosts, whether a snapshot is named, and the masters and members afterwards.
CASES: dict[str, tuple[dict[str, Any], str, bool, list[str], list[str]]] = {
    "survivor": (ON_MASTERS, "m1,m2", False, ["m3"], ["m3"]),
    "snapshot": ({}, "", True, ["m1", "m2", "m3"], ["m1", "m2", "m3"]),
    "rebuild": (ON_MASTERS, "m1,m2,m3", True, ["m4"], ["m4"]),
    "survivors": ({"masters": 1, "etcd": 4}, "e1,e2", False, ["m1"], ["e3", "e4"]),
    "rebuild-both": ({"masters": 1, "etcd": 1}, "m1,e1", True, ["m4"], ["e4"]),
}


@pytest.mark.long
@pytest.mark.parametrize(
    ("case", "resume", "stride"),
    [
        ("survivor", False, 7),
        ("snapshot", False, 11),
        ("rebuild", False, 13),
        ("survivor", True, 13),
        *(pytest.param(case, resume, 1, marks=pytest.mark.long) for case in CASES for resume in (False, True)),
    ],
)
@pytest.mark.rotating("case", "resume")
def test_killed_at_each_event_the_restore_is_finished(build: Build, case: str, stride: int, *, resume: bool) -> None:
    shape, dead, from_file, masters, members = CASES[case]
    for number in count(1, stride):
        cluster = build("m4", "e4", **shape) if "rebuild" in case else build(**shape)
        cluster.write("before")
        argv = ["restore", "--dead-hosts", dead, *(["--snapshot", save(cluster)] if from_file else [])]
        cluster.power_off(*filter(None, dead.split(",")))
        if not (event := kill_at(number, cluster, argv)):
            break
        written = {"before"}
        if cluster.cluster_id != FIRST_CLUSTER and cluster.ready(cluster.host(masters[0]).address):
            cluster.write("after")
            written.add("after")
        print(number, event)  # noqa: T201 - shown if the test fails
        if not resume or unfinished():
            # While the old data is served, only the command that names the file replaces it.
            is_served = cluster.cluster_id == FIRST_CLUSTER and cluster.etcd.quorate
            if resume and is_served:
                assert run("runs", "resume", code=5)["hint"] == naming("scaler restore --snapshot", argv[-1])
            run(*(["runs", "resume"] if resume and not is_served else argv))
            assert_serves(cluster, masters, members)
        assert written <= set(cluster.kube.of("Namespace"))
        assert all(cluster.old_data(name) == ([] if "rebuild" in case else [FIRST_CLUSTER]) for name in members)
    assert number > 20


def test_killed_after_its_last_step_the_restore_is_not_repeated(build: Build) -> None:
    cluster = build(masters=1)
    argv = ["restore", "--snapshot", save(cluster)]
    assert kill_at("step-done restore_finished", cluster, argv)
    cluster.write("after")
    run(*argv)
    assert ("after" in cluster.kube.of("Namespace"), cluster.old_data("m1")) == (True, [FIRST_CLUSTER])


@pytest.mark.parametrize("way", ["resume", "repeat", "killed twice", "given up"])
def test_the_inventory_is_not_judged_by_the_journals_of_the_snapshot(build: Build, way: str) -> None:
    cluster = build("m4", masters=2)
    run("add-master", "m4")
    argv = ["restore", "--snapshot", save(cluster)]
    run("remove-master", "m4", "--allow-even")
    assert kill_at("step-intent old_journals_deleted", cluster, argv)
    assert "m4" not in run("runs", "rollback", "last", code=3)["message"]
    if way == "killed twice":
        assert kill_at("step-intent old_journals_deleted", cluster, argv)
    if way == "given up":
        run("runs", "abandon", "last")
    run(*{"resume": ["runs", "resume"], "given up": ["restore"]}.get(way, argv))
    assert_serves(cluster, ["m1", "m2"])


def test_a_restore_that_has_not_replaced_the_data_excuses_no_outdated_inventory(build: Build) -> None:
    cluster = build("m4", masters=2)
    argv = ["restore", "--snapshot", save(cluster)]
    outdated = (cluster.directory / "hosts.yml").read_bytes()
    run("add-master", "m4")
    assert kill_at("step-done data_staged", cluster, argv)
    (cluster.directory / "hosts.yml").write_bytes(outdated)
    assert run("runs", "rollback", "last", code=3)["message"] == naming("added m4")


@pytest.mark.parametrize("event", ["step-intent data_swapped", "step-done masters_started"])
def test_lost_hosts_that_return_after_a_kill_are_members_again(build: Build, event: str) -> None:
    cluster = build()
    cluster.power_off("m2", "m3")
    assert kill_at(event, cluster, ["restore", "--dead-hosts", "m2,m3"])
    cluster.off.clear()
    for machine in cluster.fakes.ssh.machines.values():
        machine.unreachable = False
    run("restore")
    assert ([each.runs for each in cluster.etcd.all], cluster.harm, unfinished()) == ([True] * 3, [], [])
    assert (cluster.fences["m1"], list(cluster.balancers["lb1"].servers)) == ([], ["m1", "m2", "m3"])


@pytest.mark.long
def test_a_restore_that_failed_late_does_not_replace_the_data_of_a_grown_cluster(build: Build) -> None:
    cluster = build("m4", masters=2)
    cluster.power_off("m2")
    cluster.kube.pod_starts = lambda _: False
    run("restore", "--dead-hosts", "m2", code=9)
    cluster.kube.pod_starts = lambda _: True
    run("add-master", "m4", "--allow-even")
    assert run("restore")["plan"]["restore"]["way"] == "start"
    assert cluster.old_data("m1") == [FIRST_CLUSTER]
    run("restore", code=5)
