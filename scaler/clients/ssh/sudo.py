"""Run a command as root: directly, or with sudo and its password."""

from __future__ import annotations

import re
import secrets
import shlex
from contextlib import closing, suppress
from typing import TYPE_CHECKING

import paramiko

from scaler.clients.ssh.errors import SudoError
from scaler.clients.ssh.login import describe_error
from scaler.errors import UnreachableError
from scaler.model.inventory import DEFAULT_PYTHON

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Connection, Host

# PAM delays the response to a wrong password.
_SUDO_SECONDS = 20.0
_NOT_FOUND = 127
# Read up to the line with the mark, which is $0, then run the command with the rest.
_SKIP = (
    'while IFS= read -r line; do [ "$line" != "$0" ] || exec "$@"; done; '
    'echo "sudo: the input of the command was lost" >&2; exit 1'
)
# sudo-rs reads the password through a buffer of 8 KiB, and drops the rest of that buffer.
_PADDING = "-" * 8192
_PROMPT = "scaler-sudo-prompt"
_ACCEPTED = "scaler-sudo-accepted"
# Run sudo, which is $0, and kill it at its second prompt: sudo-rs takes the end of its input for more wrong passwords.
# It is one line, for login shells like csh.
_TRY_ONCE = (
    f'prompt=$(printf "{_PROMPT}\\n "); '
    f"""sh -c 'echo $$; exec "$@"' sh "$0" -S -p "$prompt" -- echo {_ACCEPTED} 2>&1 | """
    "{ read -r pid; asked=; while read -r line; do "
    f'case $line in *{_PROMPT}*) [ -z "$asked" ] || kill -9 "$pid"; asked=1;; esac; '
    'printf "%s\\n" "$line"; done; }'
)
# sudo-rs puts its own text around the prompt.
_SHOWN_PROMPT = re.compile(rf"(\[sudo: )?{_PROMPT}\s*(\] \w+:)?")
# sudo also reports a host name that is not in DNS, and a program that does not exist.
_REFUSAL = re.compile(r"(?m)^sudo[\w.-]*: (?!unable to resolve host|cannot execute|.*: command not found)")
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
        return f"echo {BEGIN}; {connection.sudo} -n -- {shlex.join(argv)}", ""
    mark = secrets.token_hex(8)
    line = shlex.join([connection.sudo, "-S", "-p", "", "--", "sh", "-c", _SKIP, mark, *argv])
    return f"echo {BEGIN}; {line}", f"{connection.sudo_password.get_secret_value()}\n{_PADDING}\n{mark}\n"


def check_sudo_password(host: Host, client: paramiko.SSHClient) -> None:
    """Try the password for sudo, and only once: several attempts with a wrong one can lock the user."""
    password = host.connection.sudo_password
    if password is None or not host.connection.needs_sudo:
        return
    try:
        output = _try_password(client, host.connection.sudo, password.get_secret_value())
    except (TimeoutError, paramiko.SSHException, OSError, EOFError) as e:
        raise UnreachableError(f"{host.name}: sudo does not answer: {describe_error(e, _SUDO_SECONDS)}") from e
    if output.count(_PROMPT) > 1:
        raise SudoError(
            f"{host.name}: {host.connection.user} cannot become root: the password is not accepted",
            hint="correct ansible_become_password",
        )
    if not any(line.endswith(_ACCEPTED) for line in output.splitlines()):
        raise _no_root(host, _SHOWN_PROMPT.sub("", output))


def needs_password(host: Host, client: paramiko.SSHClient) -> bool:
    """Return whether sudo asks the user for a password on ``host``; this is no attempt that could lock the user."""
    command = shlex.join(["env", "LC_ALL=C", host.connection.sudo, "-n", "--", "true"])
    try:
        errors = client.exec_command(command, timeout=_SUDO_SECONDS)[2].read()
    except (TimeoutError, paramiko.SSHException, OSError, EOFError) as e:
        raise UnreachableError(f"{host.name}: sudo does not answer: {describe_error(e, _SUDO_SECONDS)}") from e
    return bool(re.search(rb"password is required|authentication is required", errors))


def _try_password(client: paramiko.SSHClient, program: str, password: str) -> str:
    """Return sudo's output. Its input stays open until it ends, or asks again."""
    writer, reader, _ = client.exec_command(shlex.join(["sh", "-c", _TRY_ONCE, program]), timeout=_SUDO_SECONDS)
    output = b""
    with closing(reader.channel) as channel:
        # A sudo that needs no password may have ended already.
        with suppress(OSError):
            writer.write(f"{password}\n")
        while block := channel.recv(4096):
            output += block
            if output.count(_PROMPT.encode()) > 1:
                channel.shutdown_write()
        if channel.recv_exit_status() < 0:
            raise EOFError
    return output.decode(errors="replace")


def must_have_become_root(host: Host, status: int, errors: str) -> None:
    """Raise SudoError if the exit status and the standard error of a command are those of sudo's refusal."""
    if not host.connection.needs_sudo:
        return
    if (status == 1 and _REFUSAL.search(errors)) or (status == _NOT_FOUND and _lacks_sudo(host, errors)):
        raise _no_root(host, errors)


def _lacks_sudo(host: Host, errors: str) -> bool:
    return bool(re.search(rf"{re.escape(host.connection.sudo)}: (command )?(not found|No such file)", errors))


def _no_root(host: Host, errors: str) -> SudoError:
    user = host.connection.user
    hint = f"give {user} NOPASSWD in sudoers, without requiretty, or set ansible_become_password"
    if _lacks_sudo(host, errors):
        hint = f"install {host.connection.sudo} there, or set ansible_become_exe to the path of sudo"
    return SudoError(f"{host.name}: {user} cannot become root: {' '.join(errors.split()) or 'sudo failed'}", hint=hint)
