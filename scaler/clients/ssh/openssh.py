"""Decide how Ansible logs in with OpenSSH, so that the number of processes does not grow with the number of hosts."""

from __future__ import annotations

import hashlib
import os
import shlex
from contextlib import suppress
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local import process
from scaler.clients.ssh.hops import Hop, hop_of
from scaler.clients.ssh.proxy_command import with_own_environment
from scaler.clients.ssh.transport import BUSY_TIMEOUT
from scaler.clients.timeouts import Exact, limit_text, scaled_int

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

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
_LOGIN_SECONDS, _EXIT_SECONDS = 20, 2


class Logins(NamedTuple):
    """How many hosts Ansible works on at a time, and the variables with the arguments of ssh for each host."""

    forks: int
    variables: dict[str, dict[str, str]]


def prepare(hosts: Sequence[Host], known_hosts: Path, control: Path, environment: Mapping[str, str]) -> Logins:
    """Log in once to each jump host of ``hosts``, and return how one run of a playbook reaches them.

    ``control`` is Ansible's directory for control sockets. The connections there have ``environment``, are shared by
    all runs, and close when they are idle.
    """
    # Where TMPDIR is too long for a socket, each task makes its own connection.
    fits = len(os.fsencode(control)) <= _LONGEST_CONTROL
    # An idle connection is a process, or two with a jump host: those of many hosts must not add up.
    idle_seconds = 60 if len(hosts) <= FORKS else 5
    sharing = ["ControlMaster=auto", f"ControlPersist={idle_seconds}s"] if fits else ["ControlMaster=no"]
    hops = {host.name: hop_of(host.connection) for host in hosts}
    # The ProxyCommand that leads through each jump host.
    through = dict[Hop, str]()
    forks = FORKS
    for jump in dict.fromkeys(chain.from_iterable(hop.jumps for hop in hops.values())):
        login = [*_options(jump, known_hosts, "BatchMode=yes"), *_proxy_option(jump, through)]
        login += ["-l", jump.user, "-p", str(jump.port), jump.name]
        socket = _shared_connection(login, control, environment) if fits else None
        forks = forks if socket else STARTUPS
        through[jump] = _proxy(login, socket)
    variables = {}
    for name, hop in hops.items():
        variables[name] = {"ansible_ssh_args": shlex.join(_options(hop, known_hosts, *sharing))}
        if not hop.is_direct:
            variables[name]["ansible_ssh_common_args"] = shlex.join(_proxy_option(hop, through))
    return Logins(min(len(hosts), forks), variables)


def disconnect(control: Path) -> None:
    """Close the shared connections in ``control``. Otherwise they outlive scaler, and a job's systemd kills them."""
    for socket in control.glob("*"):
        # ssh demands the name of a host, but talks only to the socket.
        argv = ["ssh", "-F", os.devnull, "-S", _unexpanded(socket), "-O", "exit", "localhost"]
        with suppress(process.ProcessError):
            process.run(argv, timeout=_EXIT_SECONDS)


def describe_timeouts() -> str:
    """Return the timeouts of OpenSSH, which its errors leave out."""
    silence = _ALIVE_SECONDS * scaled_int(_ALIVE_COUNT)
    return f"SSH waits {limit_text(Exact(scaled_int(_CONNECT_SECONDS)))} for a login, and {silence} s for a silent host"


def _options(hop: Hop, known_hosts: Path, *more: str) -> list[str]:
    """Return the options for ``hop``. ssh reads no configuration, so it uses only what paramiko uses."""
    seconds = int(BUSY_TIMEOUT) if hop.proxy_command else _CONNECT_SECONDS
    timeouts = f"ConnectTimeout={scaled_int(seconds)}", f"ServerAliveCountMax={scaled_int(_ALIVE_COUNT)}"
    words = ["-F", os.devnull]
    for option in (f'UserKnownHostsFile="{known_hosts}"', *_OPTIONS, *timeouts, *more, *_login_options(hop)):
        words += ["-o", option]
    return words


def _login_options(hop: Hop) -> Iterator[str]:
    if hop.alias:
        yield f"HostName={_literal(hop.address)}"
    if hop.host_key_alias:
        yield f'HostKeyAlias="{hop.host_key_alias}"'
    if identities := hop.identities:
        # ssh warns of each missing file, and takes its default keys if it gets none.
        present = [file for file in identities.files if os.access(file, os.F_OK) or os.access(f"{file}.pub", os.F_OK)]
        yield from [f"IdentityFile={_literal(file)}" for file in present] or ["IdentityFile=none"]
        yield from (f"CertificateFile={_literal(file)}" for file in identities.certificates)
        yield f"IdentityAgent={_literal(identities.agent or 'none')}"
        yield f"IdentitiesOnly={'yes' if identities.only else 'no'}"
    elif hop.key:
        yield f"IdentityFile={_literal(hop.key)}"
        yield "IdentitiesOnly=yes"


def _literal(value: object) -> str:
    """Return the value of an option in which ssh expands tokens."""
    escaped = _unexpanded(value).replace('"', '\\"')
    return f'"{escaped}"'


def _unexpanded(value: object) -> str:
    """Return ``value`` with its percent signs doubled, since ssh would expand them."""
    return str(value).replace("%", "%%")


def _proxy_option(hop: Hop, through: Mapping[Hop, str]) -> list[str]:
    if hop.is_direct:
        return []
    command = through[hop.via] if hop.via else _unexpanded(with_own_environment(hop.proxy_command))
    return ["-o", f"ProxyCommand={command}"]


def _shared_connection(login: Sequence[str], control: Path, environment: Mapping[str, str]) -> str | None:
    """Return the control socket of an open connection; None if there is none: then each host reports the cause."""
    control.mkdir(mode=0o700, exist_ok=True)
    socket = _unexpanded(control / hashlib.sha256(shlex.join(login).encode()).hexdigest()[:10])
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
    return f"ssh -W '[%h]:%p' {_unexpanded(shlex.join([*shared, *login]))}"
