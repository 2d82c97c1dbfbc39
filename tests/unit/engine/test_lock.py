from __future__ import annotations

import fcntl
import getpass
import os
import socket
import subprocess
import sys
import threading
from typing import TYPE_CHECKING

import pytest

from scaler.engine.lock import inspect, locked, note_run
from scaler.errors import LockedError

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

_HOLDER = """
import sys
from scaler.engine.lock import locked, inspect, note_run
with locked("prod", "add-node n7"):
    print("held", flush=True)
    sys.stdin.readline()
"""


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    return tmp_path


@pytest.fixture
def holder() -> Iterator[subprocess.Popen[str]]:
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))}
    with subprocess.Popen(
        [sys.executable, "-c", _HOLDER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
    ) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "held\n"
        yield process
        process.kill()


def test_a_second_holder_is_refused_with_the_first_its_start_time_and_its_change(holder: subprocess.Popen[str]) -> None:
    with pytest.raises(LockedError) as refused, locked("prod", "add-node n8"):
        pass
    who = f"{getpass.getuser()} on {socket.gethostname()} (process {holder.pid}) since 2"
    assert refused.value.message.startswith(f"cluster prod is being changed: {who}")
    assert refused.value.message.endswith(" UTC: add-node n7")
    assert refused.value.exit_code == 6


@pytest.mark.usefixtures("holder")
def test_a_refused_command_keeps_the_holders_record(state: Path) -> None:
    before = (state / "prod" / "lock.holder").read_text()
    with pytest.raises(LockedError), locked("prod", "add-node n8"):
        pass
    assert (state / "prod" / "lock.holder").read_text() == before


@pytest.mark.usefixtures("holder")
def test_another_cluster_is_free() -> None:
    with locked("test", "add-node n8"):
        pass


def test_a_lock_is_free_after_its_holder_was_killed(holder: subprocess.Popen[str]) -> None:
    holder.kill()
    holder.wait()
    with locked("prod", "add-node n8"):
        pass


def test_a_lock_is_free_after_its_holder_ended(holder: subprocess.Popen[str]) -> None:
    holder.communicate("\n")
    with locked("prod", "add-node n8"):
        pass


def test_a_lock_is_free_after_what_it_guards_failed(state: Path) -> None:
    with pytest.raises(ZeroDivisionError), locked("prod", "add-node n8"):
        raise ZeroDivisionError
    assert not (state / "prod" / "lock.holder").exists()
    with locked("prod", "add-node n8"):
        pass


def test_a_lock_without_a_holders_record_is_still_held(holder: subprocess.Popen[str], state: Path) -> None:
    del holder
    (state / "prod" / "lock.holder").unlink()
    with pytest.raises(LockedError, match="a command that has just started"), locked("prod", "add-node n8"):
        pass


def test_a_holder_records_its_run_once_it_has_one() -> None:
    with locked("prod", "add-node n7"):
        note_run("prod", "20260301-020000-abcd")
        held = inspect("prod")
        assert held is not None
        assert held.sentence.endswith("add-node n7, run 20260301-020000-abcd")


def test_inspecting_returns_the_holder_and_does_not_acquire_the_lock(holder: subprocess.Popen[str]) -> None:
    for _ in range(2):
        held = inspect("prod")
        assert held is not None
        assert (held.pid, held.doing) == (holder.pid, "add-node n7")


def test_inspecting_refuses_no_command(holder: subprocess.Popen[str], state: Path) -> None:
    holder.kill()
    holder.wait()
    with (state / "prod" / "lock").open("rb") as file:
        # The lock that ``inspect`` holds for a moment.
        fcntl.flock(file, fcntl.LOCK_SH)
        release = threading.Timer(0.02, fcntl.flock, [file, fcntl.LOCK_UN])
        release.start()
        with locked("prod", "add-node n8"):
            release.join()


def test_what_a_killed_holder_wrote_is_no_holder(holder: subprocess.Popen[str], state: Path) -> None:
    holder.kill()
    holder.wait()
    assert (state / "prod" / "lock.holder").exists()
    assert inspect("prod") is None


def test_a_plan_needs_no_state_directory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", "/proc/nope")
    with locked("prod", "add-node n8"):
        assert inspect("prod") is None


def test_a_user_without_a_name_holds_the_lock_too(monkeypatch: pytest.MonkeyPatch) -> None:
    def unknown() -> str:
        raise KeyError("getpwuid(): uid not found: 12345")

    monkeypatch.setattr(getpass, "getuser", unknown)
    with locked("prod", "add-node n8"):
        holder = inspect("prod")
        assert holder
        assert holder.user == f"uid {os.getuid()}"
