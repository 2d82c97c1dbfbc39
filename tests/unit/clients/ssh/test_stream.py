"""A command whose input stays open, over a real SSH connection and through sudo with a password."""

from __future__ import annotations

import json
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ssh import ParamikoSsh, host_script
from scaler.errors import UnreachableError
from tests.servers.sshd import sshd

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.model.inventory import Host


@pytest.fixture
def target(tmp_path: Path) -> Iterator[Host]:
    with sshd(tmp_path) as host:
        (tmp_path / "bin" / "needs-password").touch()
        yield host


@pytest.fixture
def ssh(tmp_path: Path) -> Iterator[ParamikoSsh]:
    with closing(ParamikoSsh(tmp_path / "known_hosts")) as client:
        yield client


def test_bytes_pass_unchanged_in_both_directions(ssh: ParamikoSsh, target: Host) -> None:
    with closing(ssh.open(target, ["cat"])) as stream:
        for line in (b"\xff\x00\r\n", b"second\n"):
            stream.write(line)
            assert stream.read_line() == line


def test_the_end_of_the_command_is_an_error_that_names_the_host(ssh: ParamikoSsh, target: Host) -> None:
    stream = ssh.open(target, ["sh", "-c", "echo no python >&2"])
    with pytest.raises(UnreachableError, match="w1: no python"):
        stream.read_line()


def test_a_script_reads_requests_after_its_own_source(ssh: ParamikoSsh, target: Host, tmp_path: Path) -> None:
    request = {"files": [], "directory": str(tmp_path), "cache": str(tmp_path)}
    with closing(host_script.start(ssh, target, "transfer.agent.run", request)) as stream:
        stream.write(b'{"do": "receive", "files": []}\n')
        assert [json.loads(stream.read_line())["error"] for _ in range(2)] == ["", ""]
        stream.write(b"no request\n")
        with pytest.raises(UnreachableError, match="JSONDecodeError"):
            stream.read_line()
