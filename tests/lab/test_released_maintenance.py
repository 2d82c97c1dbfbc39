"""Maintenance that a release left unfinished is resumed.

4fe46c8 builds the cluster, once: three masters behind HAProxy, and a worker. Later releases begin the newer commands.
"""

from __future__ import annotations

import csv
import json
import os
import ssl
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab import lab
from scaler.pki import bundles
from tests.lab.certificates import Site, must_be_renewed
from tests.lab.conftest import Cluster, create_hosts
from tests.lab.controllers import LEASE_SECONDS, Controller, unlock
from tests.lab.reboots import MASTERS, boots, cordoned, count_boots
from tests.lab.relabel import RELABEL, older_patch
from tests.lab.releases import extract, start, unfinished

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from cryptography import x509

pytestmark = pytest.mark.lab

NAME = os.environ.get("SCALER_TEST_LAB", "") + "resumed"
RELEASE = "4fe46c8"
NODES = (*MASTERS, "n1")
SERVER_STATES = r"""
import socket
haproxy = socket.socket(socket.AF_UNIX)
haproxy.connect("/run/haproxy/admin.sock")
haproxy.sendall(b"show servers state masters\n")
print(haproxy.makefile().read().partition("# ")[2])
"""


class AllNodes(Site):
    """The certificates of a cluster without hosts on standby."""

    @property
    def members(self) -> list[str]:
        return [*NODES]

    def handshakes(self) -> dict[tuple[str, int], x509.Certificate]:
        ports = [(name, port) for name in MASTERS for port in (2379, 2380, 6443)] + [(name, 10250) for name in NODES]
        return {
            (name, port): bundles.certificates(ssl.get_server_certificate((str(self.hosts[name].address), port)))[0]
            for name, port in ports
        }


@pytest.fixture(scope="module")
def release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return extract(RELEASE, tmp_path_factory.mktemp(RELEASE))


@pytest.fixture(scope="module")
def later_release(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return extract("9430495", tmp_path_factory.mktemp("9430495"))


@pytest.fixture(scope="module")
def cluster(release: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    lab.down(NAME)
    try:
        cluster = create_hosts(NAME, tmp_path_factory.mktemp("state"), "--masters", "3", "--workers", "2")
        for argv in (["init"], ["add-master", "m2", "m3"], ["add-node", "n1"]):
            with start(cluster, release, *argv) as process:
                output, _ = process.communicate()
            assert process.returncode == 0, output
        cluster.variables.write_text(f"{cluster.variables.read_text()}lease_seconds: {LEASE_SECONDS}\n")
        yield cluster
    finally:
        lab.down(NAME)


def forget_runs(cluster: Cluster) -> None:
    """Delete all journals: a release cannot read those of today's scaler, which have finished its runs."""
    assert unfinished(cluster) == []
    cluster.kubectl("-n", "kube-system", "delete", "secrets", "-l", "scaler.dev/journal")
    for journal in (cluster.state / NAME).glob("*/*.jsonl"):
        journal.unlink()
    (cluster.state / NAME / "shared" / "index.json").unlink(missing_ok=True)


def kill_at(cluster: Cluster, release: Path, *argv: str, **fields: object) -> str:
    """Kill a change of the release at the first event that has ``fields``; return the name of its run."""
    forget_runs(cluster)
    event: dict[str, Any] = {}
    with start(cluster, release, *argv) as process:
        for event in map(json.loads, process.stdout or ()):
            if fields.items() <= event.items():
                process.kill()
                return str(event["run"])
    pytest.fail(f"the run ended before an event with {fields}: {event}")


def take_over(cluster: Cluster, state: Path) -> Cluster:
    """Return the cluster for a controller with the empty state directory ``state``, which has released the Lease."""
    other = replace(cluster, state=state, environment={"SCALER_STATE_DIR": str(state)})
    unlock(Controller(other, cluster.where.inventory))
    return other


def disabled_backends(cluster: Cluster) -> list[str]:
    """Return the masters that HAProxy keeps out of service even if they are ready."""
    rows = csv.DictReader(cluster.hosts["lb1"].exec(["python3", "-c", SERVER_STATES]).out.splitlines(), delimiter=" ")
    return [row["srv_name"] for row in rows if row["srv_admin_state"] != "0"]


def hosts_with_record(cluster: Cluster, record: str) -> list[str]:
    return [name for name in NODES if cluster.hosts[name].exec(["find", "/var/lib/scaler", "-name", record]).out]


def resume(cluster: Cluster, run: str) -> Any:
    """Resume ``run``, check that all hosts are in service afterwards, and return the result's data."""
    code, envelope = cluster.change("runs", "resume", run)
    assert code == 0, envelope
    assert (cordoned(cluster), disabled_backends(cluster), unfinished(cluster)) == ([], [], [])
    status = cluster.scaler("status", "--wait", "2m", "--cluster", NAME)
    assert status.status == 0, status.out + status.err
    return envelope["data"]


def test_a_reboot_is_resumed_with_its_command_while_a_worker_boots(cluster: Cluster, release: Path) -> None:
    count_boots(cluster, *NODES)
    argv = ("reboot", "n1", "m3", "--run", "echo ran >> /root/commands")
    run = kill_at(cluster, release, *argv, kind="step-intent", step="hosts_booted", hosts=["n1"])
    assert cordoned(cluster) == ["n1"]

    assert sorted(resume(cluster, run)["rebooted"]) == ["m3", "n1"]
    assert {name: boots(cluster, name) for name in NODES} == {"m1": 0, "m2": 0, "m3": 1, "n1": 1}
    assert [cluster.hosts[name].exec(["cat", "/root/commands"]).out for name in ("n1", "m3")] == ["ran\n"] * 2


def test_a_reboot_is_resumed_from_the_shared_journal_with_a_master_out_of_service(
    cluster: Cluster, release: Path, tmp_path: Path
) -> None:
    count_boots(cluster, *NODES)
    run = kill_at(cluster, release, "reboot", "n1", "m1", "m2", kind="step-intent", step="hosts_booted", hosts=["m1"])
    other = take_over(cluster, tmp_path)
    assert (cordoned(cluster), disabled_backends(cluster)) == (["m1"], ["m1"])

    assert resume(other, run)["rebooted"] == ["m1", "m2"]
    assert {name: boots(cluster, name) for name in NODES} == {"m1": 1, "m2": 1, "m3": 0, "n1": 1}
    assert unfinished(cluster) == []


@pytest.mark.parametrize("journal", ["local", "shared"])
def test_a_renewal_is_resumed_with_one_master_renewed_and_one_out_of_service(
    cluster: Cluster, release: Path, tmp_path: Path, journal: str
) -> None:
    site = AllNodes(RELEASE, cluster.where, cluster.hosts, cluster.where.inventory, cluster.environment)
    site.end_in(7)
    before = site.certificates()
    run = kill_at(cluster, release, "certs", "renew", message="m2: restarting kube-apiserver")
    renewed = {place: each for place, each in site.certificates().items() if each != before[place]}
    assert ({host for host, _, _ in renewed}, disabled_backends(cluster)) == ({"", "m1", "m2"}, ["m2"])
    api_server = cluster.hosts["m1"].exec(["pidof", "kube-apiserver"]).out

    controller = take_over(cluster, tmp_path) if journal == "shared" else cluster
    resume(controller, run)
    must_be_renewed(site._replace(environment=controller.environment), before)
    assert unfinished(cluster) == []
    assert renewed.items() <= site.certificates().items()
    assert cluster.hosts["m1"].exec(["pidof", "kube-apiserver"]).out == api_server
    assert hosts_with_record(cluster, "renewal") == []


@pytest.mark.parametrize("commit", ["9430495", "801aff39"])
def test_an_upgrade_is_resumed_with_one_master_upgraded_and_one_out_of_service(
    cluster: Cluster, tmp_path: Path, commit: str
) -> None:
    version = cluster.kubernetes
    older = {"m1": "kube-apiserver", "m2": "kube-apiserver", "n1": "kubelet"}
    for name, component in older.items():
        cluster.hosts[name].exec(["python3", "-c", RELABEL, component, version, older_patch(version)])
    cluster.scaler("status", "--wait", "1m", "--cluster", NAME)
    moment = f"m2: restarting kube-apiserver with {version}"
    run = kill_at(cluster, extract(commit, tmp_path), "upgrade", "--to", version, message=moment)
    assert disabled_backends(cluster) == ["m2"]
    assert cluster.hosts["m2"].exec(["ls", "/var/lib/scaler/master.kept/upgrade-kube-apiserver/record"]).status == 0

    assert {"m2", "n1"} <= set(resume(cluster, run)["upgraded"])

    for name, component in older.items():
        host = cluster.hosts[name]
        pid = host.exec(["pidof", component]).out.strip()
        assert f"v{version}" in host.exec([f"/proc/{pid}/exe", "--version"]).out
        assert host.exec(["find", "/var/lib/scaler", "-name", "upgrade-*"]).out == ""


def test_a_move_to_a_vip_is_resumed_while_hosts_use_both_endpoints(cluster: Cluster, later_release: Path) -> None:
    vip = str(cluster.hosts["m1"].subnet[-3])
    argv = ("set-endpoint", "--vip", vip, "--loadbalancers", "lb1,n2")
    run = kill_at(cluster, later_release, *argv, message="n1: restarting kubelet")
    assert "endpoint" in cluster.hosts["n1"].exec(["ls", "/var/lib/scaler"]).out
    assert vip not in cluster.variables.read_text()

    resume(cluster, run)

    assert f"{vip}:6443" in cluster.variables.read_text()
    clients = cluster.hosts["n1"].exec(["ss", "-Htnp", "dst", f"{vip}:6443"]).out
    assert ("kubelet" in clients, "kube-proxy" in clients) == (True, True)
    assert hosts_with_record(cluster, "endpoint") == []


def test_the_worker_of_the_release_leaves_and_joins_again_afterwards(cluster: Cluster) -> None:
    code, envelope = cluster.change("remove-node", "n1", "--keep-binaries")
    assert (code, cluster.processes("n1")) == (0, {}), envelope
    code, envelope = cluster.add("n1")
    assert (code, sorted(cluster.nodes()), cordoned(cluster)) == (0, [*NODES], []), envelope
