"""Decide how Ansible logs in with OpenSSH, so that the number of processes does not grow with the number of hosts."""

from __future__ import annotations

import hashlib
import os
import shlex
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.gateways.local import process
from scaler.gateways.timeouts import Exact, limit_text, scaled_int
from scaler.model.endpoints import split_host_port

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from scaler.model.inventory import Connection, Host

# Each fork of Ansible takes tens of MB on this machine.
FORKS = 16
# By default sshd drops connections once 10 are not logged in yet (MaxStartups).
STARTUPS = 8
_CONNECT_SECONDS, _ALIVE_SECONDS, _ALIVE_COUNT = 8, 5, 3
_OPTIONS = (
    "StrictHostKeyChecking=yes",
    "GlobalKnownHostsFile=/dev/null",
    f"ServerAliveInterval={_ALIVE_SECONDS}",
    # Processors have instructions for AES. ChaCha20, the default, takes twice their time for a worker's binaries.
    "Ciphers=aes256-gcm@openssh.com,aes128-gcm@openssh.com,aes256-ctr,aes192-ctr,aes128-ctr",
)
# The longest directory for control sockets: a socket's path has at most 103 bytes (macOS), and SSH adds 28.
_LONGEST_CONTROL = 75
_LOGIN_SECONDS = 20


class Logins(NamedTuple):
    """How many hosts Ansible works on at a time, and the variables with the arguments of ssh for each host."""

    forks: int
    variables: dict[str, dict[str, str]]


def prepare(hosts: Sequence[Host], known_hosts: Path, control: Path, environment: Mapping[str, str]) -> Logins:
    """Log in once to each jump host of ``hosts``, and return how one run of a playbook reaches them.

    ``control`` is Ansible's directory for control sockets. The connections there have ``environment``, are shared by
    all runs, and close by themselves.
    """
    # Where TMPDIR is too long for a socket, each task makes its own connection.
    fits = len(os.fsencode(control)) <= _LONGEST_CONTROL
    # An idle connection is a process, or two with a jump host: those of many hosts must not add up.
    idle_seconds = 60 if len(hosts) <= FORKS else 5
    sharing = ["ControlMaster=auto", f"ControlPersist={idle_seconds}s"] if fits else ["ControlMaster=no"]
    variables = {host.name: {"ansible_ssh_args": shlex.join(_options(known_hosts, *sharing))} for host in hosts}
    jumps = dict[tuple[str, ...], list[str]]()
    for host in hosts:
        if host.connection.jump:
            jumps.setdefault(_jump_login(host.connection, known_hosts), []).append(host.name)
    forks = FORKS
    for login, names in jumps.items():
        socket = _shared_connection(login, control, environment) if fits else None
        forks = forks if socket else STARTUPS
        for name in names:
            variables[name]["ansible_ssh_common_args"] = shlex.join(["-o", f"ProxyCommand={_proxy(login, socket)}"])
    return Logins(min(len(hosts), forks), variables)


def describe_timeouts() -> str:
    """Return the timeouts of OpenSSH, which its errors leave out."""
    silence = _ALIVE_SECONDS * scaled_int(_ALIVE_COUNT)
    return f"SSH waits {limit_text(Exact(scaled_int(_CONNECT_SECONDS)))} for a login, and {silence} s for a silent host"


def _options(known_hosts: Path, *more: str) -> list[str]:
    timeouts = f"ConnectTimeout={scaled_int(_CONNECT_SECONDS)}", f"ServerAliveCountMax={scaled_int(_ALIVE_COUNT)}"
    options = f'UserKnownHostsFile="{known_hosts}"', *_OPTIONS, *timeouts, *more
    return [word for option in options for word in ("-o", option)]


def _jump_login(connection: Connection, known_hosts: Path) -> tuple[str, ...]:
    """Return the arguments of ssh that log in to the jump host."""
    address, port = split_host_port(connection.jump or "")
    key = ["-i", str(connection.key)] if connection.key else []
    return (*_options(known_hosts, "BatchMode=yes"), *key, "-l", connection.jump_user, "-p", str(port), address)


def _shared_connection(login: Sequence[str], control: Path, environment: Mapping[str, str]) -> str | None:
    """Return the control socket of an open connection; None if there is none: then each host reports the cause."""
    control.mkdir(mode=0o700, exist_ok=True)
    # ssh expands % in the path.
    socket = str(control / hashlib.sha256(shlex.join(login).encode()).hexdigest()[:10]).replace("%", "%%")
    start = ["-o", "ControlMaster=auto", "-o", "ControlPersist=60s", "-f", "-N"]
    for action in (["-O", "check"], start):
        with suppress(process.ProcessError):
            process.run(["ssh", "-S", socket, *action, *login], timeout=_LOGIN_SECONDS, env=environment)
            return socket
    return None


def _proxy(login: Sequence[str], socket: str | None) -> str:
    """Return the command that connects through the jump host; it logs in itself if ``socket`` has closed.

    ProxyJump would pass on neither known_hosts nor the key, and it gives the user's name to a shell unquoted. Ansible
    shares no connections if any argument has the word ControlPath. MaxSessions does not count forwarded connections.
    """
    shared = ["-S", socket] if socket else []
    return f"ssh -W '[%h]:%p' {shlex.join([*shared, *login]).replace('%', '%%')}"
