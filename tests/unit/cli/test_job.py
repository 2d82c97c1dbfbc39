"""scaler job as a process, beside an inventory that Ansible reads."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, Any

import pytest

from scaler import assets
from tests.interface.shape import assert_keeps
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

    from pytest_httpserver import HTTPServer

MAIN = "from scaler.cli.main import main; main()"

# A process each, and Ansible in it.
pytestmark = pytest.mark.ansible


@pytest.fixture
def inventory(tmp_path: Path) -> Path:
    shutil.copytree(assets.INVENTORIES / "example", tmp_path / "example")
    return tmp_path / "example"


def scaler(inventory: Path, *argv: str) -> tuple[int, dict[str, Any]]:
    done = subprocess.run(
        [sys.executable, "-c", MAIN, *argv, "--cluster", str(inventory), "--output", "json"],
        capture_output=True,
        text=True,
        check=False,
        env={**os.environ, "SCALER_STATE_DIR": str(inventory.parent / "state"), "PYTHONPATH": ":".join(sys.path)},
    )
    assert done.stdout, done.stderr
    envelope: dict[str, Any] = json.loads(done.stdout)
    assert envelope["exit_code"] == done.returncode
    return done.returncode, envelope


def test_the_jobs_of_the_example_are_listed_shown_and_due(inventory: Path) -> None:
    code, envelope = scaler(inventory, "job", "list")
    names = [each["job"] for each in envelope["data"]["jobs"]]
    assert (code, names) == (0, ["night-down", "morning-up", "etcd-snapshot", "certificates", "status"])
    assert all(each["next"] for each in envelope["data"]["jobs"])
    code, envelope = scaler(inventory, "job", "show", "night-down")
    assert envelope["data"]["command"] == f"scaler scale --workers 2 --partial-shrink --cluster {inventory} --yes"
    code, envelope = scaler(inventory, "job", "next", "--count", "2")
    assert {len(times) for times in envelope["data"]["times"].values()} == {2}


def test_a_job_runs_its_command_and_its_result_is_recorded(inventory: Path, httpserver: HTTPServer) -> None:
    httpserver.expect_request("/hook", method="POST").respond_with_data("")
    url = inventory.parent / "url"
    url.write_text(httpserver.url_for("/hook"))
    url.chmod(0o600)
    metrics = inventory.parent / "metrics"
    (inventory / "jobs.yaml").write_text(
        f"metrics: {metrics}\n"
        f"notify: [{{webhook: generic, url: {{file: {url}}}}}]\n"
        "jobs:\n  add: {schedule: daily, action: {do: add-node, hosts: [nobody]}}\n"
    )
    code, envelope = scaler(inventory, "job", "run", "add")
    # The example has no such host, and says so before anything is contacted.
    assert (code, envelope["error"]["kind"], envelope["data"]["result"]) == (3, "input", "failed")
    assert envelope["error"]["message"] == naming("job add", "nobody")
    ((request, _),) = httpserver.log
    posted = json.loads(request.data)
    assert (posted["job"], posted["result"], posted["exit_code"]) == ("add", "failed", 3)
    assert (
        'scaler_job_last_exit_code{cluster="example",job="add",name="add"} 3'
        in (metrics / "scaler-example.prom").read_text()
    )
    code, envelope = scaler(inventory, "job", "history")
    (record,) = envelope["data"]["records"]
    assert (code, record["id"], record["told"]) == (0, posted["id"], {f"webhook generic ({url})": ""})
    shown = (inventory.parent / "state" / "example" / "jobs" / "add" / f"{record['id']}.json").read_text()
    assert httpserver.url_for("/hook") not in shown


@pytest.mark.parametrize(("output", "is_shown"), [("text", True), ("json", False)])
def test_a_terminal_shows_that_the_job_is_running(inventory: Path, output: str, *, is_shown: bool) -> None:
    (inventory / "jobs.yaml").write_text("jobs:\n  add: {schedule: daily, action: {do: add-node, hosts: [nobody]}}\n")
    argv = [sys.executable, "-c", MAIN, "job", "run", "add", "--cluster", str(inventory), "--output", output]
    variables = {"SCALER_STATE_DIR": str(inventory.parent / "state"), "PYTHONPATH": ":".join(sys.path), "TERM": "xterm"}
    reader, writer = os.openpty()
    screen = b""
    with subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=writer, env=os.environ | variables) as process:
        os.close(writer)
        # Linux reports the end of a terminal's output as an error.
        with suppress(OSError):
            while chunk := os.read(reader, 4096):
                screen += chunk
    os.close(reader)
    assert process.returncode == 3
    assert (b"job add is running" in screen) is is_shown


def test_units_are_planned_written_left_and_taken_out(inventory: Path) -> None:
    place = inventory.parent / "units"
    place.mkdir()
    code, envelope = scaler(inventory, "job", "install", "--directory", str(place), "--plan")
    assert (code, envelope["data"]["changed"], list(place.iterdir())) == (0, False, [])
    code, envelope = scaler(inventory, "job", "install", "--directory", str(place))
    assert (envelope["data"]["changed"], len(list(place.iterdir()))) == (True, 10)
    code, envelope = scaler(inventory, "job", "install", "--directory", str(place))
    assert (envelope["data"]["changed"], {each["change"] for each in envelope["data"]["units"]}) == (False, {"keep"})
    code, envelope = scaler(inventory, "job", "uninstall", "--directory", str(place))
    assert (code, list(place.iterdir())) == (0, [])
    assert_keeps("job-uninstall", envelope)


def test_the_error_for_an_unknown_job_lists_the_jobs(inventory: Path) -> None:
    code, envelope = scaler(inventory, "job", "run", "nightly")
    assert (code, envelope["error"]["hint"]) == (
        3,
        naming("night-down, morning-up, etcd-snapshot, certificates, status"),
    )
