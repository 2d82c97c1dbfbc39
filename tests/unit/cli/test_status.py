from __future__ import annotations

import json
import subprocess
import sys
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.cloud import session, status
from scaler.model.cloud_status import CloudStatus
from scaler.session import inventories
from scaler.session import session as sessions
from tests.fakes.control_plane import APISERVER, FakeControlPlane
from tests.fakes.session import Opened
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from typer.testing import Result


_SECTIONS = {
    "nodes",
    "masters",
    "etcd",
    "balancers",
    "dns",
    "certificates",
    "differences",
    "runs",
    "unknown",
    "problems",
}


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> FakeControlPlane:
    fake = FakeControlPlane(tmp_path)
    opened = fake.session()

    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))
    monkeypatch.setattr(sessions, "read_cluster", lambda _: opened.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(opened))
    return fake


def invoke_cli(*argv: str) -> Result:
    return CliRunner().invoke(app, ["status", "--cluster", "prod", *argv])


def test_a_healthy_cluster_exits_with_0_and_has_every_section(plane: FakeControlPlane) -> None:
    done = invoke_cli("--output", "json")
    envelope = json.loads(done.stdout)
    assert (done.exit_code, envelope["ok"]) == (0, True)
    assert set(envelope["data"]) >= _SECTIONS
    assert [problem["warning"] for problem in envelope["data"]["problems"]] == [True]  # the lab of fakes has no DNS
    assert plane.events == []


def test_an_unhealthy_cluster_exits_with_4_and_its_problems(plane: FakeControlPlane) -> None:
    plane._stop(plane.machines["m1"], APISERVER)
    done = invoke_cli("--output", "json")
    envelope = json.loads(done.stdout)
    assert (done.exit_code, envelope["error"]["kind"]) == (4, "preflight")
    messages = [problem["message"] for problem in envelope["data"]["problems"]]
    assert naming("master m1", "API server", "not ready") in messages


def test_a_person_sees_problems_and_what_to_do_next(plane: FakeControlPlane) -> None:
    plane._stop(plane.machines["m1"], APISERVER)
    done = invoke_cli()
    assert done.exit_code == 4
    assert done.stdout == naming("✗ master m1", "API server", "not ready")
    assert "next: systemctl status kube-apiserver" in done.stdout


def test_wait_ends_as_soon_as_the_api_is_up(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch) -> None:
    clock, sleep = plane.fakes.clock, plane.fakes.clock.sleep
    began = clock.monotonic()
    plane._stop(plane.machines["m1"], APISERVER)

    def sleep_until_it_starts(seconds: float) -> None:
        sleep(seconds)
        if clock.monotonic() - began >= 30:
            plane._start(plane.machines["m1"], APISERVER, changed=False)

    monkeypatch.setattr(clock, "sleep", sleep_until_it_starts)
    done = invoke_cli("--wait", "10m")
    assert (done.exit_code, done.stdout.count("cluster prod  ")) == (0, 1)
    assert "✗" not in done.stdout
    assert done.stderr.count("waiting (0 s of 10m): ") == len(done.stderr.splitlines()) == 1
    assert 30 <= clock.monotonic() - began < 40


@pytest.mark.parametrize("every", ["5", "50", "600"])
def test_wait_ends_at_its_timeout_with_the_last_status(plane: FakeControlPlane, every: str) -> None:
    plane._stop(plane.machines["m1"], APISERVER)
    began = plane.fakes.clock.monotonic()
    done = invoke_cli("--wait", "1m", "--every", every, "--output", "json")
    assert (done.exit_code, json.loads(done.stdout)["error"]["kind"]) == (4, "preflight")
    assert plane.fakes.clock.monotonic() - began == 60


@pytest.mark.parametrize("argv", [("--wait", "soon"), ("--wait", ""), ("--wait", "1m", "--watch")])
def test_a_wrong_wait_is_refused(argv: tuple[str, ...]) -> None:
    done = invoke_cli(*argv)
    assert (done.exit_code, "--wait" in done.stderr) == (3, True)


class Looks:
    """A clock that ends a watch as Ctrl-C does, at the given sleep."""

    def __init__(self, plane: FakeControlPlane, count: int) -> None:
        self._sleep, self._left = plane.fakes.clock.sleep, count

    def sleep(self, seconds: float) -> None:
        self._left -= 1
        if not self._left:
            raise KeyboardInterrupt
        self._sleep(seconds)


@pytest.mark.parametrize("output", ["text", "json", "jsonl"])
def test_a_watch_refreshes_until_ctrl_c(plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch, output: str) -> None:
    monkeypatch.setattr(plane.fakes.clock, "sleep", Looks(plane, 3).sleep)
    done = invoke_cli("--watch", "--output", output)
    assert done.exit_code == 0
    if output == "text":
        assert done.stdout.count("cluster prod  ") == 3
    else:
        lines: list[dict[str, Any]] = [json.loads(line) for line in done.stdout.splitlines()]
        assert [line["command"] for line in lines] == ["status"] * 3


_WATCH = """
import sys
from scaler.cli import status
from scaler.cli.output.report import Output, reporting
def views():
    while True:
        yield status.StatusView(lambda _: "cluster prod", {"cluster": "prod"})
with reporting("status", Output(sys.argv[1])) as report:
    status._watch(report, views())
"""


@pytest.mark.parametrize("output", ["text", "json"])
def test_a_watch_ends_quietly_when_its_pipe_is_closed(output: str) -> None:
    watch = subprocess.Popen(
        [sys.executable, "-c", _WATCH, output], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    )
    assert watch.stdout
    assert watch.stderr
    assert "prod" in watch.stdout.readline()
    watch.stdout.close()
    assert (watch.wait(timeout=60), watch.stderr.read()) == (0, "")
    watch.stderr.close()


def test_a_managed_cluster_is_watched_and_left_in_the_same_way(
    plane: FakeControlPlane, monkeypatch: pytest.MonkeyPatch
) -> None:
    seen = CloudStatus(cluster="prod", kind="tke", region="r", at=plane.fakes.clock.now(), api=True, pools=())
    plane.fakes.clock.sleep = Looks(plane, 3).sleep  # type: ignore[method-assign]
    monkeypatch.setattr(inventories, "read_managed", lambda _: "prod")
    monkeypatch.setattr(session, "CloudSession", lambda _: plane.fakes)
    monkeypatch.setattr(status, "collect", lambda _: seen)
    done = invoke_cli("--watch")
    assert (done.exit_code, done.stdout.count("cluster prod  ")) == (0, 3)
    assert "healthy" in map(str.strip, invoke_cli().stdout.splitlines())
