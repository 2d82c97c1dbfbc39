"""Hosts behind a jump host on loopback, reached by paramiko, and by OpenSSH with the arguments that Ansible gets."""

from __future__ import annotations

import shlex
import socket
import subprocess
import tempfile
import threading
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING
from unittest.mock import Mock

import paramiko
import pytest
from paramiko.common import cMSG_CHANNEL_CLOSE, cMSG_CHANNEL_EOF

from scaler.clients import ssh as gateway
from scaler.clients.local.process import run
from scaler.clients.ssh import HostKeyError, ParamikoSsh, SshResult, on_each, openssh
from scaler.errors import UnreachableError
from tests.servers.jump_host import JumpHost, jump_host
from tests.servers.sshd import sshd

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Host

OK = SshResult(0, "", "")


@pytest.fixture
def jump(tmp_path: Path) -> Iterator[JumpHost]:
    with jump_host(tmp_path) as server:
        yield server


@pytest.fixture
def known_hosts(tmp_path: Path) -> Path:
    return tmp_path / "known hosts"


@pytest.fixture
def target(tmp_path: Path, jump: JumpHost, known_hosts: Path) -> Iterator[Host]:
    with sshd(tmp_path) as host:
        known_hosts.write_text((tmp_path / "known_hosts").read_text() + jump.known_hosts_line)
        yield like(host, "w1", jump=jump.endpoint, key=jump.key_file, sudo_password=None)


@pytest.fixture
def ssh(known_hosts: Path) -> Iterator[ParamikoSsh]:
    with closing(ParamikoSsh(known_hosts)) as client:
        yield client


@pytest.fixture
def control() -> Iterator[Path]:
    """A directory whose name is short enough for sockets."""
    with tempfile.TemporaryDirectory(dir="/tmp") as directory:
        yield Path(directory) / "cp"


def like(host: Host, name: str, **connection: object) -> Host:
    return host.model_copy(update={"name": name, "connection": host.connection.model_copy(update=connection)})


def copies(host: Host, count: int) -> list[Host]:
    return [like(host, f"w{number}") for number in range(count)]


def test_hosts_share_one_connection_to_their_jump_host(ssh: ParamikoSsh, jump: JumpHost, target: Host) -> None:
    assert set(on_each(copies(target, 12), lambda host: ssh.run(host, ["true"])).values()) == {OK}
    assert len(jump.connections) == 1


def test_a_host_that_is_down_does_not_disturb_the_others(ssh: ParamikoSsh, jump: JumpHost, target: Host) -> None:
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with pytest.raises(UnreachableError, match=r"^down: "):
            ssh.run(like(target, "down", port=closed.getsockname()[1]), ["true"])
    assert ssh.run(target, ["true"]) == OK
    assert len(jump.connections) == 1


def test_a_lost_connection_to_the_jump_host_is_opened_again(ssh: ParamikoSsh, jump: JumpHost, target: Host) -> None:
    ssh.run(target, ["true"])
    jump.disconnect()
    assert ssh.run(target, ["true"]) == OK
    assert len(jump.connections) == 2


@pytest.mark.parametrize("noticed", ["by the request", "before the answer"])
def test_a_connection_that_is_lost_as_a_channel_opens_is_opened_again(
    ssh: ParamikoSsh, jump: JumpHost, target: Host, monkeypatch: pytest.MonkeyPatch, noticed: str
) -> None:
    channel = ssh._through(target)
    assert isinstance(channel, paramiko.Channel)
    if noticed == "by the request":
        monkeypatch.setattr(channel.get_transport().packetizer, "write_all", Mock(side_effect=EOFError))
    else:
        first = jump.connections[0]
        monkeypatch.setattr(first.server_object, "check_channel_direct_tcpip_request", lambda *_: first.sock.close())
    assert ssh.run(like(target, "w2"), ["true"]) == OK
    assert len(jump.connections) == 2


@pytest.mark.long
def test_a_connection_that_hangs_is_not_used_again(
    ssh: ParamikoSsh, jump: JumpHost, target: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    ssh.run(target, ["true"])
    ended, other = threading.Event(), like(target, "w2")
    hanging = jump.connections[0].server_object
    monkeypatch.setattr(hanging, "check_channel_direct_tcpip_request", lambda *_: ended.wait())
    monkeypatch.setattr(gateway.login, "CONNECT_TIMEOUT", 1.0)
    try:
        assert ssh.run(other, ["true"]) == OK
        assert len(jump.connections) == 2
    finally:
        ended.set()


def test_data_that_races_with_the_end_of_a_channel_is_not_sent(
    ssh: ParamikoSsh, target: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    channel = ssh._through(target)
    assert isinstance(channel, paramiko.Channel)
    sent, add_string = list[bytes](), paramiko.Message.add_string

    def close_meanwhile(message: paramiko.Message, data: bytes) -> None:
        # paramiko has just checked that the channel is open, and releases this lock before it sends.
        add_string(message, data)
        if data == b"late":
            channel.lock.release()
            channel.close()
            channel.lock.acquire()

    with monkeypatch.context() as patch:
        patch.setattr(channel.get_transport().packetizer, "send_message", lambda each: sent.append(each.asbytes()[:1]))
        patch.setattr(paramiko.Message, "add_string", close_meanwhile)
        channel.send(b"late")
    assert sent == [cMSG_CHANNEL_EOF, cMSG_CHANNEL_CLOSE]


def test_each_host_gets_the_error_of_the_jump_host(ssh: ParamikoSsh, target: Host, known_hosts: Path) -> None:
    known_hosts.write_text("")
    for name, error in on_each(copies(target, 4), lambda host: ssh.run(host, ["true"])).items():
        assert isinstance(error, HostKeyError)
        assert error.message.startswith(f"{name}: ")
        assert "scaler trust 127.0.0.1 " in error.hint


def reaches(host: Host, logins: openssh.Logins) -> bool:
    """Return whether OpenSSH has verified the key of ``host``, which then refuses the login without a password."""
    arguments = shlex.split(" ".join(logins.variables[host.name].values()))
    argv = ["ssh", "-F", "/dev/null", *arguments, "-o", "BatchMode=yes", "-p", str(host.connection.port), "127.0.0.1"]
    return "(password)" in subprocess.run(argv, capture_output=True, text=True, check=False, timeout=60).stderr


@pytest.mark.parametrize("user", ["jane@corp.example", "CORP\\jane"])
def test_ansibles_runs_share_one_login_with_the_user_and_the_key(
    jump: JumpHost, target: Host, known_hosts: Path, control: Path, user: str
) -> None:
    hosts = copies(like(target, "w", jump_user=user), 200)
    for host in hosts[:2]:
        logins = openssh.prepare(hosts, known_hosts, control, {})
        assert reaches(host, logins)
        assert logins.forks == openssh.FORKS
    assert (len(jump.connections), set(jump.users)) == (1, {user})


def test_ansible_logs_in_itself_if_the_shared_connection_has_closed(
    jump: JumpHost, target: Host, known_hosts: Path, control: Path
) -> None:
    logins = openssh.prepare([target], known_hosts, control, {})
    next(control.iterdir()).unlink()
    assert reaches(target, logins)
    assert len(jump.connections) == 2


def test_without_a_shared_connection_the_forks_stay_below_max_startups(target: Host, known_hosts: Path) -> None:
    logins = openssh.prepare(copies(target, 200), known_hosts, Path("/long" * 20), {})
    assert logins.forks < 10
    assert reaches(target, logins)


def test_ansible_refuses_a_jump_host_that_is_not_in_the_clusters_file(
    jump: JumpHost, target: Host, known_hosts: Path, control: Path
) -> None:
    known_hosts.write_text(known_hosts.read_text().replace(jump.known_hosts_line, ""))
    assert not reaches(target, openssh.prepare([target], known_hosts, control, {}))
    assert jump.users == []


def test_ansible_takes_host_keys_from_the_clusters_file_alone(target: Host, known_hosts: Path, control: Path) -> None:
    arguments = shlex.split(openssh.prepare([target], known_hosts, control, {}).variables["w1"]["ansible_ssh_args"])
    used = run(["ssh", "-G", "-F", "/dev/null", *arguments, "w1"]).out.splitlines()
    wanted = {f"userknownhostsfile {known_hosts}", "globalknownhostsfile /dev/null", "stricthostkeychecking true"}
    assert wanted <= set(used)


@pytest.mark.parametrize(("count", "forks", "idle"), [(3, 3, "60s"), (200, openssh.FORKS, "5s")])
def test_idle_connections_of_many_hosts_close_soon(
    target: Host, known_hosts: Path, control: Path, count: int, forks: int, idle: str
) -> None:
    logins = openssh.prepare(copies(like(target, "w", jump=None), count), known_hosts, control, {})
    assert logins.forks == forks
    assert f"ControlPersist={idle}" in shlex.split(logins.variables["w0"]["ansible_ssh_args"])
