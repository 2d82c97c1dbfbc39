"""Reads in a Python that stays on the host, over a real SSH connection."""

from __future__ import annotations

import os
import signal
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from scaler.clients.parallel import Threads
from scaler.clients.ssh import LostError, ParamikoSsh, SshResult, host_script, login
from scaler.clients.ssh.interpreters import ReadingProgram
from scaler.errors import UnreachableError
from scaler.lab import pythons
from tests.servers.openssh import openssh
from tests.servers.sshd import sshd

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.model.inventory import Host
    from tests.servers.openssh import OpenSshd

PARENT = "import os; print(os.getppid())"


@pytest.fixture
def ssh(tmp_path: Path) -> Iterator[ParamikoSsh]:
    with closing(ParamikoSsh(tmp_path / "known_hosts")) as client:
        yield client


@pytest.fixture
def server(tmp_path: Path) -> Iterator[OpenSshd]:
    with openssh(tmp_path, "m1") as running:
        yield running


def read(ssh: ParamikoSsh, host: Host, text: str, *, loader: str = "", timeout: float = 60) -> SshResult:
    program = ReadingProgram(loader + text, loader)
    return ssh.run(host, [host.connection.python, "-", "test.read"], stdin=program, timeout=timeout)


def start_interpreter(ssh: ParamikoSsh, host: Host) -> int:
    """Read ``host`` until it has an interpreter; return that process."""
    read(ssh, host, "")
    process = int(read(ssh, host, PARENT).out)
    assert int(read(ssh, host, PARENT).out) == process
    return process


def with_python(host: Host, python: Path) -> Host:
    return host.model_copy(update={"connection": host.connection.model_copy(update={"python": str(python)})})


@pytest.mark.parametrize(
    "text",
    [
        "import sys; print(sys.argv, __name__, repr(sys.stdin.read()), '' in sys.path[1:])",
        "import sys; sys.stdout.buffer.write(b'\\xff\\n' * 300000); sys.stderr.write('e' * 300000)",
        "raise SystemExit('refused')",
        "raise SystemExit(3)",
        "import subprocess; subprocess.run(['cat'])",
    ],
)
def test_a_read_has_the_result_of_a_command(ssh: ParamikoSsh, server: OpenSshd, text: str) -> None:
    host = server.host()
    start_interpreter(ssh, host)
    result = read(ssh, host, text)
    command = ssh.run(host, [host.connection.python, "-", "test.read"], stdin=text + "\n")
    assert result == command


def test_a_failed_read_has_its_cause_and_leaves_nothing_for_the_next(ssh: ParamikoSsh, server: OpenSshd) -> None:
    host = server.host()
    process = start_interpreter(ssh, host)
    missing = read(ssh, host, "", loader="import no_such_module\n")
    assert (missing.status, host_script.cause(missing)) == (1, "ModuleNotFoundError: No module named 'no_such_module'")
    assert read(ssh, host, "import os; os.environ['LEFT'] = '1'; os.kill(os.getpid(), 9)").status == 137
    assert read(ssh, host, f"{PARENT}; print('LEFT' in os.environ)").out == f"{process}\nFalse\n"


@pytest.mark.parametrize("python", pythons.installed().values(), ids=str)
def test_each_python_reads_files_as_they_are_now(
    ssh: ParamikoSsh, server: OpenSshd, python: Path, tmp_path: Path
) -> None:
    host, path = with_python(server.host(), python), tmp_path / "file"
    start_interpreter(ssh, host)
    for text in ("first", "second"):
        path.write_text(text)
        assert host_script.run(ssh, host, "paths.read_text", {"path": str(path)}).out == f'{{"text": "{text}"}}\n'


def test_sudo_runs_once_for_many_reads_and_for_each_change(ssh: ParamikoSsh, tmp_path: Path) -> None:
    with sshd(tmp_path) as host:
        (tmp_path / "bin/needs-password").touch()
        start_interpreter(ssh, host)
        attempts = tmp_path / "bin/attempts"
        attempts.write_text("")
        for _ in range(3):
            assert host_script.run(ssh, host, "paths.read_text", {"path": os.devnull}).status == 0
        assert attempts.read_text() == ""
        for _ in range(2):
            host_script.must_change(ssh, host, "files.remove_directory", {"path": str(tmp_path / "none")}, failed="")
        assert len(attempts.read_text().splitlines()) == 2


def test_an_interpreter_that_has_ended_is_replaced_without_a_login(ssh: ParamikoSsh, server: OpenSshd) -> None:
    os.kill(start_interpreter(ssh, server.host()), signal.SIGKILL)
    assert read(ssh, server.host(), "print(1)").out == "1\n"
    assert server.logins == 1


@pytest.mark.parametrize("fault", ["cut", "blackhole"])
def test_a_connection_that_broke_before_a_read_is_replaced(
    ssh: ParamikoSsh, server: OpenSshd, fault: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    start_interpreter(ssh, server.host())
    monkeypatch.setattr(login, "CONNECT_TIMEOUT", 2)
    getattr(server, fault)()
    assert read(ssh, server.host(), "print(1)").out == "1\n"


def test_a_host_that_has_stopped_is_unreachable_and_has_lost_no_read(ssh: ParamikoSsh, server: OpenSshd) -> None:
    start_interpreter(ssh, server.host())
    server.stop()
    with pytest.raises(UnreachableError) as caught:
        read(ssh, server.host(), "")
    assert not isinstance(caught.value, LostError)


@pytest.mark.parametrize(
    ("text", "words"),
    [("import time; time.sleep(5)", "timed out"), ("import os; os.kill(os.getppid(), 9)", "lost while running")],
)
def test_a_read_without_a_response_is_lost(ssh: ParamikoSsh, server: OpenSshd, text: str, words: str) -> None:
    start_interpreter(ssh, server.host())
    with pytest.raises(LostError, match=words):
        read(ssh, server.host(), text, timeout=1)
    assert read(ssh, server.host(), "print(1)").out == "1\n"


def test_a_python_that_was_removed_is_reported_by_the_shell(ssh: ParamikoSsh, server: OpenSshd, tmp_path: Path) -> None:
    python = tmp_path / "python"
    python.symlink_to("/usr/bin/python3")
    host = with_python(server.host(), python)
    read(ssh, host, "")
    python.unlink()
    assert read(ssh, host, "").status == 127


@pytest.mark.parametrize("sessions", [1, 10])
def test_parallel_reads_and_commands_get_their_own_results(ssh: ParamikoSsh, tmp_path: Path, sessions: int) -> None:
    with openssh(tmp_path, "m1", f"MaxSessions {sessions}") as server, Threads(4) as pool:
        host = server.host()
        start_interpreter(ssh, host)

        def repeat(number: int) -> tuple[str, str]:
            return read(ssh, host, f"print({number})").out, ssh.run(host, ["echo", str(number)]).out

        assert list(pool.map(repeat, range(12))) == [(f"{number}\n",) * 2 for number in range(12)]
