"""A rolling change costs the same for each host, and another machine can resume it."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from scaler.clients.kube import journals
from scaler.smoke_tests import peers
from tests.fakes.controllers import Controllers, before
from tests.fakes.daemonsets import FakeDaemonSets
from tests.fakes.large_cluster import COMMANDS, LargeCluster, Meter
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Event

pytestmark = pytest.mark.system


@pytest.mark.parametrize("command", COMMANDS)
def test_requests_and_bytes_grow_no_faster_than_the_workers(
    tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    # Small clusters stay below these bounds.
    monkeypatch.setattr(journals, "PART_BYTES", 2048)
    monkeypatch.setattr(peers, "_FALLBACK_PEERS", 1)

    def measure(workers: int) -> Meter:
        cluster = LargeCluster(tmp_path_factory.mktemp("cluster"), workers)
        FakeDaemonSets(cluster.kube).add_ingress()
        machines = Controllers(cluster.directory, monkeypatch, cluster.session)
        meter = Meter(cluster, monkeypatch)
        machines.scaler(*cluster.prepare(command), "--yes")
        assert len(cluster.kube.evicted) >= workers
        return meter

    small = measure(5)
    large = measure(20)
    # The Lease is renewed by time.
    for subject in large.requests.keys() - {"Lease"}:
        assert large.requests[subject] <= 4.8 * small.requests[subject], subject
        assert large.bytes[subject] <= 4.8 * small.bytes[subject], subject
    assert large.requests["PersistentVolume"] == small.requests["PersistentVolume"]


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("workers", [5, pytest.param(500, marks=pytest.mark.long)])
def test_another_machine_resumes_near_the_end(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str, workers: int
) -> None:
    if workers == 5:
        monkeypatch.setattr(journals, "PART_BYTES", 2048)
    cluster = LargeCluster(tmp_path, workers)
    machines = Controllers(tmp_path, monkeypatch, cluster.session)
    tested: list[str] = []

    def is_near_the_end(event: Event) -> bool:
        if before("join_verified")(event):
            tested.extend(event.hosts)
        return len(tested) == workers - 1

    killed = machines.kill(is_near_the_end, *cluster.prepare(command))
    assert journals.list_stored(cluster.kube)[killed].summary.parts > 0
    machines.take_over("second")
    machines.scaler("runs", "resume", killed, "--yes")
    changed = {
        "reboot": cluster.reboots.log,
        "upgrade": [name for name, versions in cluster.running("kubelet").items() if versions == {"1.27.4"}],
        "apply": list(cluster.files_on_hosts.hosts_running("reservedSystemCPUs")),
    }
    assert sorted(name for name in changed[command] if name.startswith("w")) == sorted(cluster.groups()["workers"])
    assert (cluster.reboots.cordoned(), machines.runs("--unfinished")) == (set(), [])


@pytest.mark.parametrize("fault", ["not Ready", "deleted", "on another node", "replica"])
def test_a_pod_that_stays_down_stops_the_reboot(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, fault: str) -> None:
    cluster = LargeCluster(tmp_path, 5)
    machines = Controllers(tmp_path, monkeypatch, cluster.session)
    name = {"on another node": "agent-w3", "replica": "app0-w3"}.get(fault, "agent-w1")

    def break_pod(event: Event) -> None:
        if not before("hosts_booted")(event):
            return
        cluster.kube.of("Pod")[name]["status"]["conditions"] = []
        # For the node's own pod, the status of the DaemonSet is out of date.
        if fault == "on another node":
            cluster.kube.of("DaemonSet")["agent"]["status"]["numberReady"] -= 1
        if fault == "deleted":
            del cluster.kube.objects["Pod", "kube-system", name]

    with machines.observing(break_pod):
        ended = machines.scaler("reboot", "w1", "w2", "--timeout", "5", "--yes", exit_code=9)
    assert (cluster.reboots.log, ended["data"]["failed"]) == (["w1"], {"w1": naming(name)})


@pytest.mark.parametrize("reported", [0, 4])
def test_an_outdated_status_of_a_daemonset_does_not_stop_the_reboot(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, reported: int
) -> None:
    cluster = LargeCluster(tmp_path, 5)
    machines = Controllers(tmp_path, monkeypatch, cluster.session)

    def freeze_status(event: Event) -> None:
        if before("hosts_booted")(event):
            cluster.kube.of("DaemonSet")["agent"]["status"]["numberReady"] = reported

    with machines.observing(freeze_status):
        machines.scaler("reboot", "w1", "w2", "--timeout", "5", "--yes")
    assert cluster.reboots.log == ["w1", "w2"]
