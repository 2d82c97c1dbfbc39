"""scaler status on a real cluster: a healthy one, and one of which a part is stopped."""

from __future__ import annotations

import json
import os
import subprocess
import time
from contextlib import ExitStack, contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler.clients.local.process import run
from scaler.lab.tools import wait_until
from tests.lab.conftest import SCALER

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab


class Status(NamedTuple):
    code: int
    data: dict[str, Any]
    seconds: float

    @property
    def problems(self) -> list[str]:
        return [problem["message"] for problem in self.data["problems"] if not problem["warning"]]


class StatusCommand:
    """scaler status on the lab's cluster, with journals of its own: other tests kill runs."""

    def __init__(self, cluster: Cluster, state: Path) -> None:
        self.cluster, self.environment = cluster, {"SCALER_STATE_DIR": str(state)}

    def inspect(self) -> Status:
        began = time.monotonic()
        done = self.cluster.scaler(
            "status", "--cluster", self.cluster.where.name, "--output", "json", **self.environment
        )
        assert done.out, done.err
        envelope = json.loads(done.out)
        assert envelope["exit_code"] == done.status
        return Status(done.status, envelope["data"], time.monotonic() - began)

    def is_healthy(self) -> bool:
        return self.inspect().code == 0

    @contextmanager
    def stopped(self, host: str, unit: str) -> Iterator[None]:
        """Stop a unit, start it again, and wait until the cluster is healthy."""
        self.cluster.hosts[host].exec(["systemctl", "stop", unit])
        try:
            yield
        finally:
            self.cluster.hosts[host].exec(["systemctl", "start", unit])
            wait_until(self.is_healthy, f"the cluster is healthy again with {unit} of {host}", timeout=90)


@pytest.fixture(scope="module")
def status(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> StatusCommand:
    command = StatusCommand(cluster, tmp_path_factory.mktemp("status"))
    cluster.pristine()
    code, envelope = cluster.add("n1")
    assert code == 0, envelope
    wait_until(command.is_healthy, "the cluster is healthy", timeout=60)
    return command


def test_a_healthy_cluster_exits_with_0_and_reports_every_section(status: StatusCommand) -> None:
    seen = status.inspect()
    assert (seen.code, seen.problems) == (0, [])
    assert {node["name"]: node["ready"] for node in seen.data["nodes"]} == {"m1": True, "n1": True}
    (member,) = seen.data["etcd"]["members"]
    assert (member["name"], member["healthy"], member["leader"], member["db_bytes"] > 0) == ("m1", True, True, True)
    (master,) = seen.data["masters"]
    assert (master["ready"], master["etcd_servers"]) == (True, [member["url"]])
    assert [[b["up"] for b in balancer["backends"]] for balancer in seen.data["balancers"]] == [[True]]
    shown = {each["what"] for each in seen.data["certificates"] if each["host"] == "m1"}
    assert shown >= {f"{master['address']}:6443", "127.0.0.1:2379", "/etc/etcd/pki/server.crt"}
    assert shown >= {"/var/lib/kubelet/pki/kubelet-client-current.pem", "/etc/kubernetes/scheduler.conf"}
    assert set(seen.data["proxy"]) == {"m1"}
    assert seen.data["unknown"] == []


def test_a_healthy_cluster_is_healthy_with_four_busy_loops_on_each_processor(status: StatusCommand) -> None:
    argv = [SCALER, "status", "--cluster", status.cluster.where.name, "--output", "json"]
    with ExitStack() as stack:
        for _ in range(4 * len(os.sched_getaffinity(0))):
            stack.callback(stack.enter_context(subprocess.Popen(["sh", "-c", "while :; do :; done"])).kill)
        outputs = [run(argv, check=False, timeout=300, env=status.environment) for _ in range(3)]
    for output in outputs:
        data = json.loads(output.out)["data"]
        assert (output.status, data["unknown"], [each["ready"] for each in data["masters"]]) == (0, [], [True]), data


def test_a_person_gets_one_screen(status: StatusCommand) -> None:
    done = status.cluster.scaler("status", "--cluster", status.cluster.where.name)
    assert len(done.out.splitlines()) <= 40
    assert "nodes: 2 of 2 Ready" in done.out


def test_with_the_api_server_stopped_etcd_and_hosts_are_shown(status: StatusCommand) -> None:
    with status.stopped("m1", "kube-apiserver"):
        seen = status.inspect()
    # These exit if their lease has expired meanwhile, and must not start again during the next test.
    status.cluster.hosts["m1"].exec(["systemctl", "restart", "kube-controller-manager", "kube-scheduler"])
    assert (seen.code, seen.data["nodes"], seen.data["api"]) == (4, None, False)
    assert [member["healthy"] for member in seen.data["etcd"]["members"]] == [True]
    assert set(seen.data["hosts"].values()) == {""}
    assert any(problem.startswith("master m1: its API server is not ready") for problem in seen.problems)


def test_with_etcd_stopped_its_member_is_not_healthy(status: StatusCommand) -> None:
    with status.stopped("m1", "etcd"):
        seen = status.inspect()
    assert seen.code == 4
    assert any(problem.startswith("etcd: m1 is not healthy") for problem in seen.problems)
    assert "etcd: 0 of 1 voting members are known to be healthy; quorum is 1" in seen.problems


def test_a_host_that_is_cut_off_is_not_known_in_time(status: StatusCommand) -> None:
    lb = next(name for name in status.cluster.hosts if name.startswith("lb"))
    status.cluster.hosts[lb].cut()
    try:
        seen = status.inspect()
    finally:
        status.cluster.hosts[lb].mend()
    assert seen.code == 4
    assert seen.problems[0].startswith(f"host {lb} (")
    assert f"host {lb}" in [each["what"] for each in seen.data["unknown"]]
    assert {node["name"] for node in seen.data["nodes"]} == {"m1", "n1"}
    assert seen.data["told_by"] == "m1"
    # Ten seconds of asking; the rest is Python and the inventory on a busy machine.
    assert seen.seconds < 25


def test_a_stopped_kubelet_is_a_node_that_is_not_ready(status: StatusCommand) -> None:
    def reported() -> bool:
        return any(problem.startswith("node n1 is not Ready") for problem in status.inspect().problems)

    with status.stopped("n1", "kubelet"):
        wait_until(reported, "the node is reported as not Ready", timeout=90)
