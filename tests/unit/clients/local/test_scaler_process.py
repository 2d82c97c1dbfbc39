"""scaler as a process: in some tests a small program stands for it."""

from __future__ import annotations

import json
import signal
import sys
import threading
import time
from typing import TYPE_CHECKING

import pytest

from scaler import __version__
from scaler.clients.local import scaler_process
from scaler.clients.local.process import run
from scaler.clients.local.scaler_process import Commands, ScalerProcess
from scaler.errors import ScalerError
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

SCRIPT = """\
import json, os, signal, sys, time
verb = sys.argv[1]
if verb == "slow":
    def stop(*_):
        print(json.dumps({"exit_code": 10, "error": {"kind": "aborted", "message": "stopped in order", "hint": ""}}))
        sys.stdout.flush()
        os._exit(10)
    signal.signal(signal.SIGTERM, stop)
    open(sys.argv[2], "w").close()
    time.sleep(60)
if verb == "killed":
    os.kill(os.getpid(), signal.SIGKILL)
if verb == "usage":
    print("Error: No such option", file=sys.stderr)
    sys.exit(2)
print("not json")
print(json.dumps({"schema": "scaler/v1", "command": verb, "ok": True, "exit_code": 0,
                  "data": {"job": os.environ["SCALER_JOB"]}}))
"""


@pytest.fixture
def commands(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Commands:
    script = tmp_path / "scaler.py"
    script.write_text(SCRIPT)
    monkeypatch.setattr(scaler_process, "program", lambda: ["python3", str(script)])
    return Commands("night")


def test_what_a_command_prints_last_is_its_envelope_and_it_knows_its_job(commands: Commands) -> None:
    result = commands.run(["status"], seconds=30)
    assert (result.exit_code, result.message, result.late) == (0, "", False)
    assert result.envelope is not None
    assert result.envelope.data == {"job": "night"}


def test_a_command_without_an_envelope_is_reported_with_its_last_lines(commands: Commands) -> None:
    result = commands.run(["usage"], seconds=30)
    assert (result.exit_code, result.envelope) == (2, None)
    assert result.message == "exit code 2: Error: No such option"


def test_a_killed_command_is_reported_with_the_signal(commands: Commands) -> None:
    result = commands.run(["killed"], seconds=30)
    assert (result.exit_code, result.message) == (-signal.SIGKILL, naming("signal 9"))


@pytest.mark.long
def test_a_command_stops_gracefully_after_its_timeout(commands: Commands, tmp_path: Path) -> None:
    result = commands.run(["slow", str(tmp_path / "began")], seconds=3)
    assert (result.exit_code, result.late, result.message) == (10, True, "stopped in order")


def test_a_command_can_be_stopped_gracefully(commands: Commands, tmp_path: Path) -> None:
    def stop() -> None:
        end = time.monotonic() + 30
        while not (tmp_path / "began").exists() and time.monotonic() < end:
            threading.Event().wait(0.01)
        commands.stop()

    thread = threading.Thread(target=stop)
    thread.start()
    result = commands.run(["slow", str(tmp_path / "began")], seconds=50)
    thread.join()
    assert (result.exit_code, result.late, result.message) == (10, False, "stopped in order")
    commands.stop()  # nothing runs, so nothing is stopped


@pytest.mark.parametrize("out", ["", "text\n", "[1]\n", json.dumps({"kind": "progress"}), "{"])
def test_other_output_is_no_envelope(out: str) -> None:
    assert scaler_process.envelope(out) is None


@pytest.mark.long
def test_a_process_runs_this_scaler_and_returns_its_envelope() -> None:
    result = ScalerProcess(["runs", "list", "--cluster", "/nowhere", "--output", "json"]).wait()
    assert result.envelope is not None
    assert (result.exit_code, result.envelope.command, result.error.kind) == (3, "runs list", "input")


def test_a_process_without_an_envelope_has_an_exit_code() -> None:
    result = ScalerProcess(["no-such-command"]).wait()
    assert (result.exit_code, result.envelope, result.data) == (3, None, {})


def test_a_process_that_has_ended_can_be_stopped() -> None:
    process = ScalerProcess(["--version"])
    process.wait()
    process.stop()


def test_what_cannot_be_started_is_an_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(scaler_process, "program", lambda: ["/no/such/python"])
    with pytest.raises(ScalerError, match="No such file"):
        ScalerProcess(["add-node"])


def test_without_a_program_beside_python_it_also_runs_this_scaler(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    python = sys.executable
    assert run([*scaler_process.program(), "--version"]).out.split()[:2] == ["scaler", __version__]
    monkeypatch.setattr(sys, "executable", str(tmp_path / "python"))
    (_, *rest) = scaler_process.program()
    assert run([python, *rest, "--version"]).out.split()[:2] == ["scaler", __version__]
