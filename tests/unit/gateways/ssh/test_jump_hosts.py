"""The arguments that Ansible gets for a jump host, run by OpenSSH against a server on loopback."""

from __future__ import annotations

import shlex
import socket
import subprocess
from typing import TYPE_CHECKING

import paramiko
import pytest

from scaler.gateways.ansible.playbooks import _of_host
from scaler.model.inventory import Connection, Host

if TYPE_CHECKING:
    from pathlib import Path


class _Logins(paramiko.ServerInterface):
    """Refuses every login, and keeps the users and their keys."""

    def __init__(self) -> None:
        self.seen: list[tuple[str, paramiko.PKey]] = []

    def get_allowed_auths(self, username: str) -> str:
        del username
        return "publickey"

    def check_auth_publickey(self, username: str, key: paramiko.PKey) -> int:
        self.seen.append((username, key))
        return paramiko.common.AUTH_FAILED


@pytest.mark.parametrize("user", ["jane@corp.example", "CORP\\jane"])
def test_the_jump_host_gets_the_user_and_the_key_and_is_known_from_the_clusters_file(tmp_path: Path, user: str) -> None:
    own, hosts_key, logins = paramiko.ECDSAKey.generate(), paramiko.ECDSAKey.generate(), _Logins()
    key, known_hosts = tmp_path / "my key", tmp_path / "known hosts"
    own.write_private_key_file(str(key))
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(60)
        port = listener.getsockname()[1]
        known_hosts.write_text(f"[127.0.0.1]:{port} {hosts_key.get_name()} {hosts_key.get_base64()}\n")
        connection = Connection(address="127.0.0.2", key=key, jump=f"127.0.0.1:{port}", jump_user=user)
        arguments = _of_host(Host(name="w1", connection=connection), known_hosts)["ansible_ssh_common_args"]
        argv = ["ssh", "-F", "/dev/null", *shlex.split(arguments), "127.0.0.2", "true"]
        with (
            subprocess.Popen(argv, stdin=subprocess.DEVNULL) as client,
            paramiko.Transport(listener.accept()[0]) as ssh,
        ):
            ssh.add_server_key(hosts_key)
            ssh.start_server(server=logins)
            client.wait(60)
    assert (user, own) in logins.seen
