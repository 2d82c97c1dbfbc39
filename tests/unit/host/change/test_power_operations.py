from __future__ import annotations

import fcntl
from typing import TYPE_CHECKING

import pytest

from scaler.errors import StepError
from scaler.host.change import power
from tests.unit.host.sandbox import Sandbox

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def sandbox(tmp_path: Path) -> Sandbox:
    made = Sandbox(tmp_path, power.BOOT_ID, power.LOG, power._STATE)
    made.write(power.BOOT_ID[1:], "first\n")
    made.stand_in("systemctl")
    made.stand_in("update")
    return made


def test_a_command_runs_once_in_a_run(sandbox: Sandbox) -> None:
    request = {"boot_id": "first", "run": "a", "seconds": 60, "command": "update all; echo \u8282 >&2; exit 3"}
    for _ in range(2):
        assert sandbox.change("power.run_command", **request) == {"status": 3, "output": "\u8282\n"}
    assert sandbox.calls() == ["all"]
    assert (sandbox.root / power.LOG[1:]).stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(("command", "seconds", "status"), [("sleep 60", 0.1, 124), ("kill -KILL $$", 60, 137)])
def test_a_killed_command_has_the_status_of_a_shell(
    sandbox: Sandbox, command: str, seconds: float, status: int
) -> None:
    result = sandbox.change("power.run_command", boot_id="first", run="a", seconds=seconds, command=command)
    assert result["status"] == status


def test_nothing_is_done_in_another_boot(sandbox: Sandbox) -> None:
    assert sandbox.change("power.run_command", boot_id="earlier", run="a", seconds=60, command="update")["status"] == 1
    sandbox.change("power.reboot", boot_id="earlier")
    assert sandbox.calls() == []


def test_refuses_to_reboot_while_a_command_runs(sandbox: Sandbox) -> None:
    with sandbox.write("run/scaler-reboot.lock").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with pytest.raises(StepError, match="still running"):
            sandbox.change("power.reboot", boot_id="first")
    sandbox.change("power.reboot", boot_id="first")
    assert sandbox.calls() == ["reboot"]


def test_a_refused_reboot_is_an_error_unless_the_host_is_stopping(sandbox: Sandbox) -> None:
    sandbox.stand_in("systemctl", "reboot) exit 1;; *) echo stopping;;")
    sandbox.change("power.reboot", boot_id="first")
    sandbox.stand_in("systemctl", "reboot) echo inhibited >&2; exit 1;;")
    with pytest.raises(StepError, match="inhibited"):
        sandbox.change("power.reboot", boot_id="first")
