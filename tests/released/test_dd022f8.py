"""What release dd022f8 stored opens whole.

The cluster ``demo`` ran on lab hosts. The other journals are from runs on the fakes.
"""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from scaler.engine import history
from scaler.inventory import reading
from tests.fakes.controllers import Controllers
from tests.fakes.daemonsets import FakeDaemonSets, out_of_service
from tests.fakes.whole_cluster import WholeCluster
from tests.released.journals import assert_read_whole
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from pathlib import Path

RELEASE = RELEASES / "dd022f8"


@pytest.mark.parametrize("path", sorted(RELEASE.glob("state/*/runs/*.jsonl")), ids=lambda path: path.stem)
def test_a_journal_is_read_whole(path: Path) -> None:
    assert_read_whole(history.read(path), path.read_bytes())


@pytest.mark.parametrize(
    ("run", "rebooted", "workers"),
    [("20260301-020001-fdda", ["w1", "w2"], {"w1", "w2", "w3"}), ("20260301-020001-35e1", [], {"w2", "w3"})],
    ids=["reboot", "remove-node"],
)
def test_a_run_that_was_killed_after_its_drain_is_resumed(tmp_path, monkeypatch, run, rebooted, workers):
    cluster = WholeCluster(tmp_path)
    daemons = FakeDaemonSets(cluster.kube)
    daemons.add_ingress()
    machines = Controllers(tmp_path, monkeypatch, cluster.session)
    (machines.state / "runs").mkdir(parents=True)
    shutil.copy(RELEASE / "state" / "prod" / "runs" / f"{run}.jsonl", machines.state / "runs")
    cluster.kube.annotate(["w1"], {"scaler.dev/leaving-in-run": run})
    cluster.kube.cordon(["w1"])
    if rebooted:
        cluster.reboots.reboot("w1")
    cluster.clock.sleep(120)

    machines.scaler("runs", "resume", run, "--yes")

    assert (cluster.reboots.log, daemons.serving("ingress")) == (rebooted, workers)
    assert (out_of_service(cluster.kube), cluster.reboots.cordoned(), machines.runs("--unfinished")) == (
        set(),
        set(),
        [],
    )


@pytest.mark.ansible
def test_the_inventory_is_read_with_the_variables_of_its_groups() -> None:
    cluster = reading.read(RELEASE / "inventories" / "demo")
    names = ("lb1", "lb2", "m1", "m2", "m3", "n1", "n2", "n3")
    addresses = {name: f"10.213.0.{number}" for number, name in enumerate(names, 2)}
    assert {name: host.address for name, host in cluster.hosts().items()} == addresses
    assert [host.variables["kubelet_max_pods"] for host in cluster.workers] == [200, 200]
