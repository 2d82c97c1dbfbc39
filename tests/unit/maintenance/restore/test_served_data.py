"""Data that a quorum serves is replaced only by a file that the command names, whatever has happened before."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.host.change.etcd import restore
from scaler.host.change.etcd.data_files import raise_revision
from tests.fakes import etcd_files
from tests.fakes.control_plane import APISERVER, ETCD
from tests.fakes.restore import FIRST_CLUSTER
from tests.messages import naming
from tests.unit.cli.commands import unfinished
from tests.unit.maintenance.restore.commands import assert_serves, kill_at, run, save

if TYPE_CHECKING:
    from tests.fakes.restore import RestorableCluster
    from tests.unit.maintenance.restore.conftest import Build

MASTERS = ["m1", "m2", "m3"]
WEEK = 7 * 86400


def swap_only(cluster: RestorableCluster, *names: str) -> str:
    """Let a restore fail after it has swapped the data of these members; return its snapshot."""
    snapshot, swap = save(cluster), restore.swap

    def swap_or_fail(place: dict[str, str], suffix: str) -> object:
        if place["data"] not in {str(cluster.data(name)) for name in names}:
            raise OSError("Input/output error")
        return swap(place, suffix)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(restore, "swap", swap_or_fail)
        run("restore", "--snapshot", snapshot, code=9)
    return snapshot


def serve_for_a_week(cluster: RestorableCluster, *names: str, abandons: bool) -> None:
    cluster.start(*names)
    if abandons:
        run("runs", "abandon", unfinished()[0]["run"])
    cluster.fakes.clock.sleep(WEEK)
    cluster.write("this-week")


def assert_refused(cluster: RestorableCluster, *argv: str) -> dict[str, str]:
    before = cluster.state()
    error = run(*argv, code=5)
    assert cluster.state() == before
    return error


@pytest.mark.parametrize(("command", "abandons"), [("restore", True), ("restore", False), ("runs resume", False)])
def test_a_failed_restore_does_not_return_a_week_later(build: Build, command: str, *, abandons: bool) -> None:
    cluster = build()
    swap_only(cluster, "m1")
    serve_for_a_week(cluster, "m2", "m3", abandons=abandons)
    assert ("runs abandon" in assert_refused(cluster, *command.split())["hint"]) != abandons


def test_the_advice_gives_the_swapped_member_the_served_data(build: Build) -> None:
    cluster = build()
    swap_only(cluster, "m1")
    serve_for_a_week(cluster, "m2", "m3", abandons=True)
    assert run("restore", code=5)["hint"] == naming("scaler remove-master m1 --allow-even", "scaler add-master m1")
    run("remove-master", "m1", "--allow-even")
    assert ("this-week" in cluster.kube.of("Namespace"), cluster.etcd.voters) == (True, ["m2", "m3"])


def test_after_an_outage_the_members_that_have_run_since_a_failed_restore_count(build: Build) -> None:
    cluster = build()
    swap_only(cluster, "m1")
    serve_for_a_week(cluster, "m2", "m3", abandons=True)
    cluster.stop("m2", "m3")
    assert run("restore")["plan"]["restore"]["source"] == "m2"
    assert_serves(cluster, MASTERS)
    assert "this-week" in cluster.kube.of("Namespace")


def test_a_swapped_majority_that_was_started_by_hand_keeps_its_writes(build: Build) -> None:
    cluster = build()
    snapshot = swap_only(cluster, "m1", "m2")
    serve_for_a_week(cluster, "m1", "m2", abandons=False)
    run("restore", "--snapshot", snapshot)
    assert_serves(cluster, MASTERS)
    assert "this-week" in cluster.kube.of("Namespace")


def test_the_file_of_an_abandoned_restore_is_restored_when_it_is_named_again(build: Build) -> None:
    cluster = build(masters=1)
    argv = ["restore", "--snapshot", save(cluster)]
    assert kill_at("step-done masters_started", cluster, argv)
    serve_for_a_week(cluster, abandons=True)
    run(*argv)
    assert "this-week" not in cluster.kube.of("Namespace")


def test_data_that_is_lost_after_the_swap_is_restored_again(build: Build) -> None:
    cluster = build(masters=1)
    argv = ["restore", "--snapshot", save(cluster)]
    assert kill_at("step-done data_swapped", cluster, argv)
    shutil.rmtree(cluster.data("m1") / "member")
    run(*argv)
    assert_serves(cluster, ["m1"])


@pytest.mark.parametrize("stopped", [False, True])
def test_a_stale_member_with_a_higher_revision_does_not_overrule_the_majority(build: Build, *, stopped: bool) -> None:
    cluster = build()
    cluster.stop("m3")
    raise_revision(str(cluster.data("m3") / "member/snap/db"), 9001)
    etcd_files.write_log(cluster.data("m3") / "member/wal", b"".join(etcd_files.log(0xC0, 3, [(9, 9001)])))
    cluster.write("served")
    if stopped:
        cluster.stop("m1", "m2")
        assert run("restore")["plan"]["restore"]["source"] == "m1"
    else:
        assert assert_refused(cluster, "restore")["message"] == naming("m3", "another etcd cluster")
    assert "served" in cluster.kube.of("Namespace")


def test_members_that_are_started_after_the_plan_are_not_stopped(build: Build) -> None:
    cluster = build()
    cluster.stop("m2", "m3")
    cluster.empty("m1")

    def start_once(_event: str) -> None:
        cluster.heard.remove(start_once)
        cluster.start("m2", "m3")

    cluster.heard.append(start_once)
    assert run("restore", code=9)["message"] == naming("quorum", "m2")
    assert (cluster.machines["m2"].units >= {ETCD, APISERVER}, cluster.old_data("m2")) == (True, [])


def test_another_machine_starts_the_api_servers_that_a_killed_restore_has_stopped(build: Build) -> None:
    cluster = build(masters=1)
    assert kill_at("stop etcd m1", cluster, ["restore", "--snapshot", save(cluster)])
    shutil.rmtree(cluster.directory / "state")
    run("restore")
    assert_serves(cluster, ["m1"])
    assert cluster.cluster_id == FIRST_CLUSTER
