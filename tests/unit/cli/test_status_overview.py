"""Status shows pools, hosts on standby, taints and the next jobs, if there are any."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.cli.output import next_jobs
from scaler.clients.local.scaler_process import JOB_VARIABLE
from scaler.jobs import health
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.fakes.managed import Managed
from tests.interface.shape import assert_keeps
from tests.messages import naming
from tests.unit.cli.commands import invoke_cli, opened, run_json
from tests.unit.cli.pools import Pools

if TYPE_CHECKING:
    from pathlib import Path

STANDBY = ["w4", "w5", "w6", "w7"]
JOBS = """
jobs:
  later: {schedule: "0 22 * * *", action: {do: status}}
  sooner: {schedule: "0 7 * * *", action: {do: status}}
  unused: {schedule: "0 6 * * *", action: {do: status}, enabled: false}
"""


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    monkeypatch.setattr(next_jobs, "directory_of", lambda _: tmp_path)
    pools = {"web": {"min": 1, "max": 6}, "db": {}}
    return opened(Pools(tmp_path, *STANDBY, workers=1, balancers=1, pools=pools), monkeypatch, tmp_path)


def lines() -> list[list[str]]:
    return [line.split() for line in invoke_cli("status").stdout.splitlines()]


def test_nothing_is_shown_of_what_a_cluster_lacks(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    opened(FakeControlPlane(tmp_path), monkeypatch, tmp_path)
    assert {"pools", "standby", "taints", "jobs"}.isdisjoint(run_json("status")["data"])
    assert {"pools", "standby", "taints", "next"}.isdisjoint(line[0] for line in lines() if line)


def test_pools_and_hosts_on_standby_are_shown_without_contacting_them(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    ssh, contacted = plane.fakes.ssh, set()
    run = type(ssh).run

    def record(self: Any, host: Any, *args: Any, **kwargs: Any) -> Any:
        contacted.add(host.name)
        return run(self, host, *args, **kwargs)

    monkeypatch.setattr(type(ssh), "run", record)
    result = run_json("status")
    assert_keeps("status", result)
    assert "m1" in contacted
    assert contacted.isdisjoint(STANDBY)
    assert result["data"]["pools"] == run_json("pool", "list")["data"]["pools"]
    assert result["data"]["standby"] == STANDBY
    assert ["web", "1", "1", "3", "1", "6"] in lines()
    assert ["standby", "w4,", "w5,", "w6,", "w7"] in lines()


def test_the_ready_nodes_of_a_pool_are_unknown_without_the_api(plane: FakeControlPlane) -> None:
    plane._stop(plane.machines["m1"], APISERVER)
    assert [pool["ready"] for pool in run_json("status")["data"]["pools"]] == [None, None]
    assert ["web", "1", "unknown", "3", "1", "6"] in lines()


def test_taints_are_shown_unless_they_repeat_the_state_of_a_node(plane: FakeControlPlane) -> None:
    plane.fakes.kube.of("Node")["w1"]["spec"]["taints"] = [
        {"key": "dedicated", "value": "web", "effect": "NoSchedule"},
        {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"},
    ]
    assert run_json("status")["data"]["taints"] == {"w1": ["dedicated=web:NoSchedule"]}
    assert ["taints", "dedicated=web:NoSchedule", "on", "w1"] in lines()


@pytest.mark.usefixtures("plane")
def test_the_enabled_jobs_are_shown_in_the_order_of_their_times(tmp_path: Path) -> None:
    (tmp_path / "jobs.yaml").write_text(JOBS)
    result = run_json("status")
    assert_keeps("status", result)
    assert [job["job"] for job in result["data"]["jobs"]] == ["sooner", "later"]
    assert invoke_cli("status").stdout == naming("next jobs", "sooner", "07:00 UTC", "later", "22:00 UTC")


@pytest.mark.usefixtures("plane")
@pytest.mark.parametrize(
    "content",
    [b"jobs: [", b"", b"\xff\xfe\xfd", b"jobs: {a: {schedule: never, action: {do: status}}}", b"jobs: {a: 1}", None],
)
def test_a_broken_file_of_jobs_is_only_a_warning(tmp_path: Path, content: bytes | None) -> None:
    if content is None:
        (tmp_path / "jobs.yaml").mkdir()
    else:
        (tmp_path / "jobs.yaml").write_bytes(content)
    result = run_json("status")
    assert result["exit_code"] == 0
    assert naming("jobs.yaml", "scaler job list") in result["data"]["warnings"]


def test_a_managed_cluster_shows_its_jobs_but_not_to_a_job(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    managed = Managed(tmp_path, monkeypatch)
    managed.cloud.add("web", 1)
    assert "jobs" not in managed.scaler("status")["data"]
    (tmp_path / "jobs.yaml").write_text(JOBS)
    assert [job["job"] for job in managed.scaler("status")["data"]["jobs"]] == ["sooner", "later"]
    assert managed.text("status") == naming("next jobs", "sooner")
    monkeypatch.setenv(JOB_VARIABLE, "sooner")
    assert health.of_status(managed.scaler("status")["data"])
