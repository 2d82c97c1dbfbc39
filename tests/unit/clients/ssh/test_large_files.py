"""Files are streamed over real SSH on loopback, through a sudo that needs a password."""

from __future__ import annotations

import hashlib
import os
import tracemalloc
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from scaler.clients import meter
from scaler.clients.ssh import LostError, ParamikoSsh, large_files
from scaler.clients.ssh.large_files import RemoteFile
from scaler.errors import IntegrityError, ScalerError, StepError
from scaler.host.disk import STAGED
from scaler.lab.tools import wait_until
from tests.messages import naming
from tests.servers.sshd import sshd

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.model.inventory import Host

# More than the window of an SSH channel.
CONTENT = bytes(range(256)) * 12_000
DIGEST = hashlib.sha256(CONTENT).hexdigest()


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Host]:
    with sshd(tmp_path) as served:
        (tmp_path / "bin" / "needs-password").touch()
        yield served


@pytest.fixture
def ssh(tmp_path: Path) -> Iterator[ParamikoSsh]:
    with closing(ParamikoSsh(tmp_path / "known_hosts")) as gateway:
        yield gateway


@pytest.fixture
def source(tmp_path: Path) -> Path:
    path = tmp_path / "source.db"
    path.write_bytes(CONTENT)
    return path


@pytest.fixture
def target(tmp_path: Path) -> Path:
    path = tmp_path / "member" / "etcd's copy.db"
    path.parent.mkdir()
    path.write_bytes(b"old")
    return path


@pytest.fixture(autouse=True)
def report_each_block(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(meter, "_EVERY_SECONDS", 0)


def assert_only(target: Path, content: bytes) -> None:
    wait_until(lambda: list(target.parent.iterdir()) == [target], "no temporary file", timeout=30)
    assert target.read_bytes() == content


def test_a_file_arrives_for_root_only_with_progress(ssh: ParamikoSsh, host: Host, source: Path, target: Path) -> None:
    messages: list[str] = []
    large_files.send(ssh, source, RemoteFile(host, str(target)), DIGEST, messages.append)
    assert_only(target, CONTENT)
    assert target.stat().st_mode & 0o777 == 0o600
    assert naming("w1", "2 of 3 MB") in messages


@pytest.mark.long
def test_a_copy_between_hosts_is_not_held_in_memory(ssh: ParamikoSsh, host: Host, source: Path, target: Path) -> None:
    content = CONTENT * 7
    source.write_bytes(content)
    origin = RemoteFile(host.model_copy(update={"name": "w2"}), str(source))
    digest = hashlib.sha256(content).hexdigest()
    tracemalloc.start()
    try:
        large_files.copy(ssh, origin, RemoteFile(host, str(target)), len(content), digest, print)
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert_only(target, content)
    assert peak < len(content) / 2


def test_the_fastest_cipher_is_used(ssh: ParamikoSsh, host: Host) -> None:
    assert vars(ssh._client(host).get_transport())["local_cipher"] == "aes128-gcm@openssh.com"


def test_a_file_with_another_digest_replaces_nothing(ssh: ParamikoSsh, host: Host, source: Path, target: Path) -> None:
    source.write_bytes(CONTENT[:1000])
    with pytest.raises(IntegrityError, match="w1"):
        large_files.send(ssh, source, RemoteFile(host, str(target)), DIGEST, print)
    assert_only(target, b"old")


def test_a_failed_write_is_named(ssh: ParamikoSsh, host: Host, source: Path, target: Path, tmp_path: Path) -> None:
    python = tmp_path / "bin" / "limited-python"
    python.write_text(f'#!/bin/sh\nulimit -f 1; exec {host.connection.python} "$@"\n')
    python.chmod(0o755)
    host = host.model_copy(update={"connection": host.connection.model_copy(update={"python": str(python)})})
    with pytest.raises(StepError, match=r"w1: .* File too large"):
        large_files.send(ssh, source, RemoteFile(host, str(target)), DIGEST, print)
    assert_only(target, b"old")


def test_a_missing_origin_is_an_error_of_its_host(ssh: ParamikoSsh, host: Host, target: Path) -> None:
    origin = RemoteFile(host.model_copy(update={"name": "w2"}), "/no/such.db")
    with pytest.raises(ScalerError, match=r"w2: /no/such\.db cannot be read"):
        large_files.copy(ssh, origin, RemoteFile(host, str(target)), 1, DIGEST, print)
    assert_only(target, b"old")


def test_a_copy_starts_again_after_a_lost_connection(ssh: ParamikoSsh, host: Host, source: Path, target: Path) -> None:
    messages: list[str] = []

    def disconnect_once(message: str) -> None:
        if not messages:
            wait_until(lambda: any(target.parent.glob(f".*{STAGED}")), "the copy has begun", timeout=30)
            ssh.close()
        messages.append(message)

    large_files.send(ssh, source, RemoteFile(host, str(target)), DIGEST, disconnect_once)
    assert naming("w1", "again") in messages
    assert_only(target, CONTENT)


def test_a_stalled_stream_times_out(
    ssh: ParamikoSsh, host: Host, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("scaler.clients.ssh.commands._STREAM_SECONDS", 0.3)
    pipe = tmp_path / "pipe"
    os.mkfifo(pipe)
    with pytest.raises(LostError, match=r"w1: lost while copying .* 0\.3 s"):
        ssh.feed(host, ["cat", str(pipe)], [CONTENT], timeout=600)
    # This ends the command.
    pipe.write_bytes(b"")
