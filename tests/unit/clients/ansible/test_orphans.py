from __future__ import annotations

import errno
import os
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ansible import orphans

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

_SLEEP = "import sys; print('runs', flush=True); sys.stdin.readline()"


@pytest.fixture(autouse=True)
def _own_variable(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the marks of these tests from other processes of the run, which end orphans before each change."""
    monkeypatch.setattr(orphans, "VARIABLE", "SCALER_STARTED_BY_A_TEST")


@pytest.fixture
def start() -> Iterator[Callable[[str], subprocess.Popen[str]]]:
    """Return a way to start a child that carries a mark and runs until it is ended."""
    children = []

    def make(mark: str) -> subprocess.Popen[str]:
        environment = {**os.environ, orphans.VARIABLE: mark} if mark else dict(os.environ)
        child = subprocess.Popen(
            [sys.executable, "-c", _SLEEP], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment
        )
        children.append(child)
        assert child.stdout
        assert child.stdout.readline() == "runs\n"
        return child

    yield make
    for child in children:
        child.kill()
        child.communicate()


def mark_of_ended_process() -> str:
    """Return the mark of a process that has ended."""
    started = subprocess.run(
        [sys.executable, "-c", "from scaler.clients.ansible import orphans; print(orphans.mark())"],
        capture_output=True,
        text=True,
        check=True,
        env={**os.environ, "PYTHONPATH": os.pathsep.join(filter(None, sys.path))},
    )
    return started.stdout.strip()


def test_orphans_of_an_ended_process_are_killed(start: Callable[[str], subprocess.Popen[str]]) -> None:
    child = start(mark_of_ended_process())
    assert child.pid in orphans.kill_orphans()
    assert child.wait() == -9


@pytest.mark.parametrize("lacking", ["Python", "kernel"])
def test_an_orphan_is_killed_on_a_machine_without_process_descriptors(
    start: Callable[[str], subprocess.Popen[str]], monkeypatch: pytest.MonkeyPatch, lacking: str
) -> None:
    def unknown_call(_: int) -> int:
        raise OSError(errno.ENOSYS, "Function not implemented")

    monkeypatch.setattr(os, "pidfd_open", unknown_call, raising=False)
    if lacking == "Python":
        monkeypatch.delattr(os, "pidfd_open")
    child = start(mark_of_ended_process())
    assert child.pid in orphans.kill_orphans()
    assert child.wait() == -9


def test_orphans_are_killed_although_their_parents_pid_was_reused(
    start: Callable[[str], subprocess.Popen[str]],
) -> None:
    child = start(f"{os.getpid()}:1")
    assert child.pid in orphans.kill_orphans()


@pytest.mark.parametrize("mark", ["", "1", "1:", ":1", "x:1", "1:x", "1:2:3"])
def test_a_process_without_scalers_mark_keeps_running(start: Callable[[str], subprocess.Popen[str]], mark: str) -> None:
    child = start(mark)
    assert child.pid not in orphans.kill_orphans()
    assert child.poll() is None


def test_children_of_a_running_process_keep_running(start: Callable[[str], subprocess.Popen[str]]) -> None:
    child = start(orphans.mark())
    assert child.pid not in orphans.kill_orphans()
    assert child.poll() is None


def test_a_process_in_another_pid_namespace_keeps_running(
    start: Callable[[str], subprocess.Popen[str]], monkeypatch: pytest.MonkeyPatch
) -> None:
    child = start(mark_of_ended_process())
    monkeypatch.setattr(orphans, "_namespace", lambda process: "other" if process == child.pid else "own")
    assert child.pid not in orphans.kill_orphans()
    assert child.poll() is None
