"""Runs that a release left unfinished are rolled back and resumed, on hosts that it installed."""

from __future__ import annotations

import os
import signal
from typing import TYPE_CHECKING

import pytest

from scaler import assets
from scaler.lab import lab
from tests.lab.by_hand import play, recap
from tests.lab.conftest import Cluster, create_hosts
from tests.lab.masters import members, read_until, voters
from tests.lab.releases import extract, start, unfinished

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

pytestmark = [pytest.mark.lab, pytest.mark.rotating("release")]

NAME = os.environ.get("SCALER_TEST_LAB", "") + "released"
RELEASES = ("6564a39", "4fe46c8", "801aff39")
MANIFESTS = "/etc/kubernetes/manifests"


@pytest.fixture(scope="module", params=RELEASES)
def release(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    return extract(request.param, tmp_path_factory.mktemp(request.param))


@pytest.fixture(scope="module")
def cluster(release: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    lab.down(NAME)
    try:
        cluster = create_hosts(NAME, tmp_path_factory.mktemp("state"), "--masters", "3", "--workers", "1")
        with start(cluster, release, "init") as process:
            output, _ = process.communicate()
        assert process.returncode == 0, output
        yield cluster
    finally:
        lab.down(NAME)


def kill_after(step: str, cluster: Cluster, release: Path, *argv: str) -> str:
    """Kill a change of the release when ``step`` is done; return the name of its run."""
    with start(cluster, release, *argv) as process:
        read_until(process, "step-done", step)
        process.send_signal(signal.SIGKILL)
    (name,) = unfinished(cluster)
    return name


def manifests(cluster: Cluster, host: str) -> list[str]:
    return cluster.hosts[host].exec(["ls", MANIFESTS], check=False).out.split()


def test_a_learner_of_the_release_is_rolled_back(cluster: Cluster, release: Path) -> None:
    name = kill_after("learner_started", cluster, release, "add-master", "m2", "--allow-even")
    assert (len(members(cluster)), voters(cluster)) == (2, {"m1"})
    code, envelope = cluster.change("runs", "rollback", name)
    assert code == 0, envelope
    assert (list(members(cluster)), cluster.processes("m2"), unfinished(cluster)) == (["m1"], {}, [])


@pytest.mark.parametrize(
    ("step", "argv"),
    [("worker_installed", ("add-node", "n1")), ("member_promoted", ("add-master", "m2", "--allow-even"))],
)
def test_a_run_of_the_release_is_resumed(cluster: Cluster, release: Path, step: str, argv: tuple[str, ...]) -> None:
    name = kill_after(step, cluster, release, *argv)
    code, envelope = cluster.change("runs", "resume", name)
    assert code == 0, envelope
    assert not cluster.nodes()[argv[1]]["spec"].get("unschedulable")
    assert unfinished(cluster) == []
    status = cluster.scaler("status", "--cluster", NAME)
    assert status.status == 0, status.out + status.err


def test_a_master_joins_hosts_of_the_release_and_restarts_no_etcd_and_no_node(cluster: Cluster) -> None:
    def processes() -> list[str]:
        argv = ["pidof", "etcd", "kubelet", "containerd", "kube-proxy"]
        return [cluster.hosts[name].exec(argv).out for name in ("m1", "m2", "n1")]

    before = processes()
    code, envelope = cluster.change("add-master", "m3")
    assert code == 0, envelope
    assert processes() == before
    assert manifests(cluster, "m3") == []


def test_the_masters_that_got_a_new_list_have_no_hard_links_and_no_edited_units(cluster: Cluster) -> None:
    cluster.hosts["m1"].exec(["systemctl", "restart", "kube-controller-manager"])
    assert manifests(cluster, "m1") == []
    output = play(cluster, assets.PLAYBOOKS / "master_install.yml", "--limit", "m1")
    assert (recap(output, "m1")["failed"], "changed by hand" in output) == (0, False), output
