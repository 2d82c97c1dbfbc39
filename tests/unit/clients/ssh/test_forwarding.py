"""TCP connections that OpenSSH's sshd forwards, on loopback."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from typing import TYPE_CHECKING

import pytest

from scaler.clients.ssh import (
    ForwardingProhibitedError,
    ParamikoSsh,
    TargetUnreachableError,
    login,
    run_with_retries,
    transport,
)
from scaler.errors import UnreachableError
from tests.fakes.clock import FakeClock
from tests.messages import naming
from tests.servers.openssh import OpenSshd, openssh

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path


@pytest.fixture
def ssh(tmp_path: Path) -> Iterator[ParamikoSsh]:
    with closing(ParamikoSsh(tmp_path / "known_hosts")) as client:
        yield client


@pytest.fixture
def bastion(tmp_path: Path) -> Iterator[OpenSshd]:
    with openssh(tmp_path, "bastion") as server:
        yield server


@pytest.fixture
def m1(tmp_path: Path) -> Iterator[OpenSshd]:
    with openssh(tmp_path, "m1") as server:
        yield server


@pytest.mark.parametrize("from_jump", [True, False])
@pytest.mark.parametrize("fault", ["cut", "blackhole"])
def test_forwarding_comes_back_after_a_lost_connection(
    ssh: ParamikoSsh, bastion: OpenSshd, m1: OpenSshd, monkeypatch: pytest.MonkeyPatch, fault: str, *, from_jump: bool
) -> None:
    host = m1.host(bastion)
    assert ssh.forward(host, m1.address, m1.port, from_jump=from_jump).recv(4) == b"SSH-"
    getattr(bastion, fault)()
    monkeypatch.setattr(login, "CONNECT_TIMEOUT", 2.0)
    assert ssh.forward(host, m1.address, m1.port, from_jump=from_jump, seconds=0.5).recv(4) == b"SSH-"
    assert (bastion.logins, m1.logins) == (2, 0 if from_jump else 2)


def test_the_channels_of_a_silent_connection_end(
    ssh: ParamikoSsh, m1: OpenSshd, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transport, "_PROBE_SECONDS", 0.1)
    monkeypatch.setattr(transport, "_SILENCE_SECONDS", 0.5)
    with socket.create_server(("127.0.0.1", 0)) as target:
        channel = ssh.forward(m1.host(), *target.getsockname(), from_jump=False)
        m1.blackhole()
        channel.settimeout(20)
        assert channel.recv(1) == b""


def test_a_silent_target_does_not_cost_the_connection(ssh: ParamikoSsh, m1: OpenSshd) -> None:
    with (
        socket.create_server(("127.0.0.1", 0), backlog=0) as full,
        socket.create_connection(full.getsockname()),
        pytest.raises(TargetUnreachableError, match="no answer"),
    ):
        ssh.forward(m1.host(), *full.getsockname(), from_jump=False, seconds=0.2)
    ssh.run(m1.host(), ["true"])
    assert m1.logins == 1


def test_a_host_that_is_down_is_not_blamed_on_the_target(ssh: ParamikoSsh, bastion: OpenSshd, m1: OpenSshd) -> None:
    m1.stop()
    with pytest.raises(UnreachableError) as caught:
        ssh.forward(m1.host(bastion), bastion.address, bastion.port, from_jump=False)
    assert type(caught.value) is UnreachableError


def test_each_thread_gets_the_reason_of_its_own_refusal(ssh: ParamikoSsh, m1: OpenSshd, tmp_path: Path) -> None:
    m1.stop()
    with openssh(tmp_path, "bastion", f"PermitOpen {m1.endpoint}") as bastion, ThreadPoolExecutor(16) as pool:
        host = m1.host(bastion)
        ports = [m1.port, bastion.port] * 32
        attempts = [pool.submit(ssh.forward, host, "127.0.0.1", port, from_jump=True) for port in ports]
        kinds = [type(attempt.exception()) for attempt in attempts]
    assert kinds == [TargetUnreachableError, ForwardingProhibitedError] * 32


@pytest.mark.parametrize(
    ("setting", "key_option"),
    [
        ("AllowTcpForwarding no", ""),
        ("DisableForwarding yes", ""),
        ("PermitOpen none", ""),
        ("", "restrict"),
        ("", "no-port-forwarding"),
    ],
)
def test_a_bastion_that_forbids_forwarding_is_reported_at_once(
    ssh: ParamikoSsh, m1: OpenSshd, tmp_path: Path, setting: str, key_option: str
) -> None:
    clock = FakeClock()
    with openssh(tmp_path, "bastion", setting) as bastion:
        host = m1.host(bastion)
        bastion.authorized_keys.write_text(f"{key_option} {m1.authorized_keys.read_text()}")
        with pytest.raises(ForwardingProhibitedError) as caught:
            run_with_retries(ssh, clock, host, ["true"], timeout=10, retry_seconds=60)
    assert caught.value.message == naming("m1", bastion.endpoint, m1.endpoint)
    assert (key_option or setting.split(maxsplit=1)[0]) in caught.value.hint
    assert clock.now() == FakeClock().now()
