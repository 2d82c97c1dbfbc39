"""Playbooks as forks of one real Ansible, on this machine."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible.playbooks import HostRun, RunnerPlaybooks
from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.local.files import private_directory
from scaler.clients.parallel import Threads
from scaler.errors import ScalerError
from tests.fakes.context import host

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.ansible
LOCAL = {"n1": {"ansible_connection": "local", "ansible_python_interpreter": sys.executable}}
# Prints the process ID of the playbook, and that of the server: the ancestors that run the server's command line.
ANCESTORS = """p=$$; while p=$(cut -d' ' -f4 /proc/$p/stat); [ $p -gt 1 ]; do
grep -q 'ansible.fork_serve[r]' /proc/$p/cmdline && echo $p; done | tail -n 2"""


@pytest.fixture(scope="module")
def playbooks() -> Iterator[RunnerPlaybooks]:
    with private_directory() as private, closing(RunnerPlaybooks(private / "known_hosts", private)) as made:
        yield made


def playbook(path: Path, *lines: str) -> str:
    tasks: list[dict[str, Any]] = [
        {"name": f"task {number}", "scaler_command": {"argv": ["sh", "-c", line]}} for number, line in enumerate(lines)
    ]
    path.write_text(json.dumps([{"hosts": "workers", "tasks": tasks}]))
    return str(path)


def run(playbooks: RunnerPlaybooks, path: str) -> HostRun:
    return playbooks.run(path, [host("n1", 11)], {}, group="workers", host_variables=LOCAL)["n1"]


def test_playbooks_run_at_once_as_forks_of_one_process(playbooks: RunnerPlaybooks, tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    paths = [
        playbook(tmp_path / f"{name}.yml", f"{line} {tmp_path}/pipe; ({ANCESTORS}) > {tmp_path}/{name}")
        for name, line in (("writer", "echo >"), ("reader", "cat"))
    ]
    with Threads(2) as pool:
        assert [each.failure for each in pool.map(lambda path: run(playbooks, path), paths)] == ["", ""]
    (first, server), (second, same) = ((tmp_path / name).read_text().split() for name in ("writer", "reader"))
    assert first != second
    assert server == same


def test_ansible_gets_no_secret_of_the_environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("AWS_SECRET_ACCESS_KEY", "a-cloud-key")
    monkeypatch.setenv("SSH_AUTH_SOCK", "the-agent")
    monkeypatch.setenv("NSS_WRAPPER_PASSWD", "the-containers-users")
    with private_directory() as private, closing(RunnerPlaybooks(private, private)) as own:
        script = f"env > {tmp_path}/task; cat {private}/*/artifacts/*/command > {tmp_path}/artifact"
        assert run(own, playbook(tmp_path / "play.yml", script)).failure == ""
    for text in ((tmp_path / name).read_text() for name in ("task", "artifact")):
        assert ("the-agent" in text, "the-containers-users" in text, "a-cloud-key" in text) == (True, True, False)


def test_a_failed_task_is_reported_with_its_output(playbooks: RunnerPlaybooks, tmp_path: Path) -> None:
    result = run(playbooks, playbook(tmp_path / "play.yml", "true", "echo no room >&2; exit 1"))
    assert set(result.results) == {"task 0"}
    assert "no room" in result.failure
    assert not result.lost


def test_a_playbook_that_does_not_load_is_an_error_with_the_cause(playbooks: RunnerPlaybooks, tmp_path: Path) -> None:
    with pytest.raises(ScalerError, match=r"missing\.yml could not be found"):
        run(playbooks, str(tmp_path / "missing.yml"))


def test_a_killed_ansible_is_no_success_and_later_playbooks_run_without_the_server(tmp_path: Path) -> None:
    with private_directory() as private, closing(RunnerPlaybooks(private, private)) as own:
        assert run(own, playbook(tmp_path / "kill.yml", "true", f"kill -KILL $({ANCESTORS} | tac)")).lost
        assert run(own, playbook(tmp_path / "play.yml", "true")).failure == ""


def test_an_ansible_that_cannot_start_is_an_error_with_the_cause(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("ANSIBLE_FORKS", "many")
    with closing(RunnerPlaybooks(tmp_path, tmp_path)) as broken, pytest.raises(ScalerError, match="many"):
        run(broken, "worker_remove.yml")


def test_a_playbook_ends_when_scaler_is_killed(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "pipe")
    path = playbook(tmp_path / "play.yml", f"({ANCESTORS}) > {tmp_path}/pipe; sleep 60")
    program = (
        "import pathlib, sys; from scaler.clients.ansible.playbooks import RunnerPlaybooks;"
        "from tests.fakes.context import host; at = pathlib.Path(sys.argv[1]);"
        f"RunnerPlaybooks(at, at).run(sys.argv[2], [host('n1', 11)], {{}}, group='workers', host_variables={LOCAL})"
    )
    with private_directory() as private, subprocess.Popen([sys.executable, "-c", program, private, path]) as scaler:
        processes = (tmp_path / "pipe").read_text().split()
        scaler.send_signal(signal.SIGKILL)

    def running() -> list[str]:
        return [each for each in processes if Path(f"/proc/{each}/cwd").exists()]

    assert len(processes) == 2
    assert wait_while(SystemClock(), running, timeout=30, every=0.05) == []
