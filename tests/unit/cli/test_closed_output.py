"""A change continues if its output is closed, and ends with its own exit code."""

from __future__ import annotations

import io
import os
import subprocess
import sys
from contextlib import redirect_stderr, redirect_stdout
from typing import TYPE_CHECKING

import pytest

from scaler.cli.main import app
from tests.fakes.whole_cluster import WholeCluster
from tests.messages import naming
from tests.unit.cli.commands import opened, run_json

if TYPE_CHECKING:
    from collections.abc import Buffer
    from pathlib import Path

NEVER = sys.maxsize


class Closing(io.FileIO):
    """A pipe or a terminal whose other end is closed after a number of writes."""

    def __init__(self, writes: int, *, terminal: bool = False) -> None:
        reader, writer = os.openpty() if terminal else os.pipe()
        super().__init__(writer, "w")
        self.reader, self.writes_left = io.FileIO(reader), writes
        self.received = b""

    def write(self, data: Buffer) -> int:
        if self.writes_left == 0:
            self.reader.close()
        self.writes_left -= 1
        written = super().write(memoryview(data)[:1024])
        if not self.reader.closed:
            self.received += self.reader.read(65536)
        return written


def run(line: str, out: Closing | None = None, err: Closing | None = None) -> object:
    """Return the exit code; closing the streams raises an error where Python would end with 120."""
    out, err = out or Closing(NEVER), err or Closing(NEVER)
    with (
        out.reader,
        err.reader,
        io.TextIOWrapper(io.BufferedWriter(out)) as stdout,
        io.TextIOWrapper(io.BufferedWriter(err), line_buffering=True) as stderr,
        redirect_stdout(stdout),
        redirect_stderr(stderr),
        pytest.raises(SystemExit) as ended,
    ):
        app([*line.split(), "--cluster", "prod"])
    return ended.value.code


@pytest.fixture
def plane(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> WholeCluster:
    plane = WholeCluster(tmp_path, masters=1)
    opened(plane, monkeypatch, tmp_path)
    return plane


@pytest.mark.parametrize("output", ["text", "json", "jsonl"])
@pytest.mark.parametrize(("writes", "terminal"), [(0, False), (1, False), (0, True), (12, True)])
def test_s9_a_change_is_done_although_its_output_is_closed(
    plane: WholeCluster, output: str, writes: int, *, terminal: bool
) -> None:
    out, err = Closing(writes, terminal=terminal), Closing(writes, terminal=terminal)
    assert run(f"add-node w4 --yes --output {output}", out, err) == 0
    assert "w4" in plane.groups()["workers"]


@pytest.mark.long
@pytest.mark.parametrize("stream", ["out", "err"])
@pytest.mark.parametrize(
    "line",
    [
        "remove-node w1",
        "replace-node w1 w4",
        "scale --workers 4",
        "add-master w4 --allow-even",
        "reboot w1",
        "certs renew m1 --all",
    ],
)
@pytest.mark.usefixtures("plane")
def test_s9_each_change_runs_with_one_closed_stream(line: str, stream: str) -> None:
    assert run(f"{line} --yes", **{stream: Closing(0)}) == 0
    assert {each["status"] for each in run_json("runs", "list")["data"]["runs"]} == {"done"}


@pytest.mark.usefixtures("plane")
@pytest.mark.parametrize("output", ["text", "json"])
def test_s9_an_error_keeps_its_exit_code(output: str) -> None:
    assert run(f"add-node nowhere --yes --output {output}", Closing(0), Closing(0)) == 3


def test_s9_nobody_is_prompted_for_a_plan_that_was_not_shown(
    plane: WholeCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    keyboard = io.StringIO("y\n")
    monkeypatch.setattr(keyboard, "isatty", lambda: True)
    monkeypatch.setattr(sys, "stdin", keyboard)
    err = Closing(NEVER)
    assert run("add-node w4", Closing(0), err) == 3
    assert err.received.decode() == naming("cannot prompt", "--yes")
    assert "w4" not in plane.groups()["workers"]


@pytest.mark.parametrize("redirections", [">&-", "2>&-", "<&- >&- 2>&-"])
@pytest.mark.parametrize("output", ["text", "json"])
def test_s9_a_command_that_starts_without_a_stream_runs(tmp_path: Path, redirections: str, output: str) -> None:
    program = [sys.executable, "-c", "from scaler.cli.main import main; main()"]
    argv = ["add-node", "w4", "--cluster", str(tmp_path / "missing"), "--output", output]
    done = subprocess.run(["sh", "-c", f'"$@" {redirections}', "sh", *program, *argv], check=False, capture_output=True)
    assert (done.returncode, b"Traceback" in done.stdout + done.stderr) == (3, False)
