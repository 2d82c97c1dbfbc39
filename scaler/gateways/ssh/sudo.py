"""Run a command as root: directly, or with sudo and its password."""

from __future__ import annotations

import secrets
import shlex
from typing import TYPE_CHECKING

import paramiko

from scaler.errors import UnreachableError
from scaler.gateways.ssh.errors import (
    SudoError,
)
from scaler.gateways.ssh.login import (
    describe_error,
    send_input,
)
from scaler.model.inventory import DEFAULT_PYTHON

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Connection, Host

# PAM delays the response to a wrong password.
_SUDO_SECONDS = 20.0
# Read up to the line with the mark, which is $0, then run the command with the rest.
_SKIP = 'while IFS= read -r line && [ "$line" != "$0" ]; do :; done; exec "$@"'
# RHEL 8 has only platform-python, unless python3 was installed.
_FIND_PYTHON = (
    f'for p in {DEFAULT_PYTHON} /usr/libexec/platform-python; do [ -x $p ] && exec $p "$@"; done; exec python3 "$@"'
)
# Printed before each command: what comes earlier is from the login shell's own files.
BEGIN = "scaler-output-begins"


def as_root(connection: Connection, argv: Sequence[str]) -> tuple[str, str]:
    """Return the shell line that runs ``argv`` as root, and what its standard input has to begin with.

    sudo reads the password there, unless it needs none: so a shell skips everything up to a mark.
    """
    if argv[0] == connection.python:
        python = ["sh", "-c", _FIND_PYTHON, "python3"] if argv[0] == DEFAULT_PYTHON else [argv[0]]
        # Python 3.6 takes the encoding of paths and arguments from the locale.
        argv = ["env", "LC_ALL=C.UTF-8", *python, *argv[1:]]
    if not connection.needs_sudo:
        return f"echo {BEGIN}; {shlex.join(argv)}", ""
    if connection.sudo_password is None:
        return f"echo {BEGIN}; sudo -n -- {shlex.join(argv)}", ""
    mark = secrets.token_hex(8)
    line = shlex.join(["sudo", "-S", "-p", "", "--", "sh", "-c", _SKIP, mark, *argv])
    return f"echo {BEGIN}; {line}", f"{connection.sudo_password.get_secret_value()}\n{mark}\n"


def check_sudo_password(host: Host, client: paramiko.SSHClient) -> None:
    """Try the password for sudo, and only once: several attempts with a wrong one can lock the user."""
    password = host.connection.sudo_password
    if password is None or not host.connection.needs_sudo:
        return
    try:
        writer, reader, errors = client.exec_command("sudo -S -p '' -- true", timeout=_SUDO_SECONDS)
        send_input(writer, f"{password.get_secret_value()}\n")
        err = errors.read().decode(errors="replace")
        status = reader.channel.recv_exit_status()
    except (TimeoutError, paramiko.SSHException, OSError, EOFError) as e:
        raise UnreachableError(f"{host.name}: sudo does not answer: {describe_error(e, _SUDO_SECONDS)}") from e
    if status != 0:
        raise _no_root(host, err)


def must_have_become_root(host: Host, status: int, errors: str) -> None:
    """Raise SudoError if the exit status and the standard error of a command are those of sudo's refusal."""
    if host.connection.needs_sudo and status == 1 and "\nsudo:" in f"\n{errors}":
        raise _no_root(host, errors)


def _no_root(host: Host, errors: str) -> SudoError:
    user = host.connection.user
    return SudoError(
        f"{host.name}: {user} cannot become root: {' '.join(errors.split()) or 'sudo failed'}",
        hint=f"give {user} NOPASSWD in sudoers, without requiretty, or set ansible_become_password",
    )
