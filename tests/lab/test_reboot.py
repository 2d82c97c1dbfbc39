"""Hosts reboot, are replaced and are repaired."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.lab.tools import wait_until
from tests.lab.conftest import running_cluster
from tests.lab.judge import assert_cluster_works
from tests.lab.reboots import MASTERS, WORKERS, boots, cordoned, count_boots, is_ready, under_requests
from tests.lab.writing import FULL, writing

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


def test_the_only_worker_reboots(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    count_boots(cluster, "n1")
    assert (cluster.does("reboot", "n1")["rebooted"], boots(cluster, "n1")) == (["n1"], 1)
    assert_cluster_works(cluster)


@pytest.mark.parametrize(("command", "why"), [("seq 999999; exit 100", "999998"), ("sleep 600", "2 s")])
def test_a_command_that_fails_or_hangs_reboots_nothing(cluster: Cluster, command: str, why: str) -> None:
    cluster.have_workers("n1")
    count_boots(cluster, "n1")
    code, result = cluster.change("reboot", "n1", "--run", command, "--run-timeout", "2")
    assert (code, boots(cluster, "n1"), cordoned(cluster)) == (9, 0, []), result
    assert why in result["data"]["failed"]["n1"][:200]


def test_a_job_reboots_a_broken_worker_and_replaces_it_when_it_breaks_again(cluster: Cluster) -> None:
    cluster.have_workers("n1")
    cluster.kubectl("label", "node", "n1", "team=a")
    count_boots(cluster, "n1")
    jobs = cluster.where.inventory / "jobs.yaml"
    action = {"do": "repair", "after": "1s", "boot_timeout": "45s"}
    jobs.write_text(json.dumps({"jobs": {"repair": {"schedule": "*:0/5", "action": action}}}))

    def break_and_repair() -> Any:
        cluster.hosts["n1"].exec(["systemctl", "stop", "kubelet"])
        wait_until(lambda: not is_ready(cluster, "n1"), "n1 is not Ready", timeout=120)
        done = cluster.scaler("job", "run", "repair", "--cluster", cluster.where.name, "--output", "json")
        assert done.status == 0, done.out
        return json.loads(done.out)["data"]

    try:
        assert (break_and_repair()["rebooted"], is_ready(cluster, "n1")) == (["n1"], True)
        record = break_and_repair()
        assert (record["removed"], boots(cluster, "n1")) == (["n1"], 1), record
        (new,) = record["added"]
        assert cluster.nodes()[new]["metadata"]["labels"]["team"] == "a"
    finally:
        jobs.unlink()
        cluster.kubectl("label", "nodes", "--all", "team-")
        stored = cluster.kubectl("-n", "kube-system", "get", "configmaps", "-o", "name").split()
        for name in (name for name in stored if name.startswith("configmap/scaler-standby-n1-")):
            cluster.kubectl("-n", "kube-system", "delete", name)


def kill_after_reboot_of(cluster: Cluster, name: str, *argv: str) -> None:
    process = cluster.start(*argv, "--cluster", cluster.where.name, "--yes", "--output", "jsonl")
    events = []
    with process:
        for line in process.stdout or ():
            events.append(event := json.loads(line))
            if (event.get("kind"), event.get("step"), event.get("hosts")) == ("step-intent", "hosts_booted", [name]):
                process.kill()
                return
    pytest.fail(f"the run ended before {name} rebooted: {events[-1:]}")


@pytest.fixture
def six_hosts(tmp_path: Path) -> Iterator[Cluster]:
    """Three workers, and three masters that are their own load balancers."""
    name, up = "reboot", ("--vip", "--loadbalancers", "0", "--masters", "3", "--workers", "3")
    with running_cluster(name, tmp_path, up=up) as cluster:
        cluster.have_workers(*WORKERS)
        code, result = cluster.change("add-master", "m2", "m3")
        assert code == 0, result
        yield cluster


@pytest.mark.alone
def test_three_masters_and_three_workers_reboot_once_each_though_the_run_is_killed(six_hosts: Cluster) -> None:
    cluster = six_hosts
    count_boots(cluster, *WORKERS, *MASTERS)
    with under_requests(cluster) as requests, writing(cluster.where, "reboot", pace=FULL) as written:
        kill_after_reboot_of(cluster, "n2", "reboot", "--all")
        kill_after_reboot_of(cluster, "m1", "runs", "resume")
        code, result = cluster.change("reboot", "--all")
        assert (code, result["data"]["rebooted"]) == (0, [*MASTERS]), result
    print(len(requests["answers"]), "requests;", written.figures)  # noqa: T201
    assert ([boots(cluster, name) for name in (*WORKERS, *MASTERS)], cordoned(cluster)) == ([1] * 6, [])
    assert (written.figures["lost"], written.figures["failures"], requests["failures"]) == ([], [], [])
    assert min(written.figures["written"], len(requests["answers"])) > written.figures["seconds"]
    status = cluster.scaler("status", "--cluster", cluster.where.name)
    assert status.status == 0, status.out
