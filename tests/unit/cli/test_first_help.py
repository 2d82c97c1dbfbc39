"""Help and usage errors answer the questions of a new user, and options take the same values everywhere."""

from __future__ import annotations

import re
import shlex
import subprocess
from pathlib import Path

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from tests.messages import naming
from tests.unit.cli.command_tree import COMMANDS, help_of, parsed


@pytest.mark.parametrize(
    ("command", "words"),
    [
        ("", ("running cluster", "scaler adopt")),
        ("", ("new cluster", "scaler inventory new")),
        ("snapshot", ("scaler restore --snapshot",)),
        ("upgrade", ("CNI", "not upgraded")),
        ("upgrade", ("scaler itself", "install-and-upgrade.md")),
        ("scale", ("--partial", "includes --partial-shrink")),
        ("remove-master", ("--dead", "verifies", "SSH")),
        ("adopt", ("--trust-host-keys", "unknown SSH host key")),
        ("lab do", ("clock=0", "undoes")),
        ("reboot", ("no Ready pod", "--no-outage")),
    ],
)
def test_help_explains(command: str, words: tuple[str, ...]) -> None:
    assert help_of(command, 200) == naming(*words)


@pytest.mark.parametrize(
    ("line", "advice"),
    [
        ("upgrade --cluster prod", "--to"),
        ("--cluster prod status", "after the command: scaler COMMAND --cluster"),
        ("job -c prod list", "after the command: scaler job COMMAND -c"),
        ("verify -c prod --timeout 29s", "at least 30"),
        ("status -c prod --every nan", "at least 1"),
    ],
)
def test_a_usage_error_has_advice(line: str, advice: str) -> None:
    done = CliRunner().invoke(app, line.split(), prog_name="scaler")
    assert (done.exit_code, done.stderr) == (3, naming(advice))


@pytest.mark.parametrize(("text", "seconds"), [("5m", 300), ("1h30m", 5400), ("45", 45), ("30.5", 30.5)])
@pytest.mark.parametrize(("command", "option"), [("verify", "timeout"), ("status", "every")])
def test_a_time_is_a_duration_or_seconds(command: str, option: str, text: str, seconds: float) -> None:
    assert COMMANDS[command].make_context(command, ["-c", "prod", f"--{option}", text]).params[option] == seconds


@pytest.mark.parametrize("command", ["adopt", "lab status"])
@pytest.mark.parametrize("option", ["--cluster", "-c", "--name"])
def test_the_cluster_is_named_as_in_other_commands(command: str, option: str) -> None:
    assert COMMANDS[command].make_context(command, [option, "prod"]).params["name"] == "prod"


def test_the_commands_of_the_readme_exist_with_their_options() -> None:
    blocks = "".join(re.findall(r"(?s)```.*?```", (Path(__file__).parents[3] / "README.md").read_text("utf-8")))
    lines = re.findall(r"(?m)^(?:\$ )?scaler (.*)", blocks)
    commands = {parsed(shlex.split(line, comments=True)).command_path for line in lines}
    assert commands >= {"scaler add-node", "scaler add-master", "scaler scale", "scaler job run"}


def test_the_version_of_a_clone_has_its_commit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    head = subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=Path(__file__).parent, text=True)
    monkeypatch.chdir(tmp_path)
    assert CliRunner().invoke(app, ["--version"]).stdout == naming("scaler", head[:12])
