"""Start the process that has Ansible loaded, and send requests to a fork of it."""

from __future__ import annotations

import atexit
import json
import os
import socket
import subprocess
import sys
import tempfile
import threading
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.local import terminal
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from io import BufferedIOBase

MAX_SECONDS = 120
# Replaces what is read without its Vault password. It is valid as a password, a user, a host and a proxy.
PLACEHOLDER = "encrypted"
# A server that hangs while it loads must not keep scaler from ending.
_EXIT_SECONDS = 10
_PROMPTS = ("Vault password", *["That password does not decrypt everything. Vault password"] * 2)
_CONFIGURATIONS = ("ansible.cfg", "~/.ansible.cfg", "/etc/ansible/ansible.cfg")


class VaultError(InputError):
    """A value or a file cannot be decrypted."""


def locked(what: str, reason: str = "") -> VaultError:
    """Return the error for ``what``, a file or variables; ``reason`` says why a password could not be read."""
    return VaultError(
        f"{what} is encrypted with Ansible Vault, and no password that Ansible knows decrypts it"
        + (f": {reason}" if reason else ""),
        hint="set ANSIBLE_VAULT_PASSWORD_FILE, or vault_password_file in ansible.cfg",
    )


class AnsibleFork:
    """One fork, which keeps what it has read until the connection is closed; ``about`` begins its errors."""

    def __init__(self, stream: BufferedIOBase, about: object) -> None:
        self._stream = stream
        self._about = about

    def request(self, method: str, **arguments: object) -> Any:  # noqa: ANN401 - any JSON value
        """Return the result of a ``method`` of the server's ``Requests``; raises InputError."""
        line = b""
        with suppress(OSError):
            self._stream.write(json.dumps([method, arguments]).encode() + b"\n")
            self._stream.flush()
            line = self._stream.readline()
        if not line.endswith(b"\n"):
            raise InputError(
                f"{self._about}: Ansible did not start, or has not read it within {MAX_SECONDS} seconds",
                hint="ansible-inventory --graph shows whether ansible.cfg, a plugin or a program is the cause",
            )
        response = json.loads(line)
        if "locked" in response:
            raise locked(response["locked"] or str(self._about), response["reason"])
        if "error" in response:
            raise InputError(f"{self._about}: Ansible cannot read it: {response['error']}")
        return response["result"]


class _Server(NamedTuple):
    """The process, with the ``settings`` that Ansible has read at its start."""

    process: subprocess.Popen[bytes]
    control: socket.socket
    settings: object

    def end(self, seconds: float | None = None) -> None:
        """Let the process end, and wait for it; raises TimeoutExpired after ``seconds``."""
        self.control.close()
        self.process.wait(seconds)


class Readers:
    """The server of this process; threads may share it. It ends when scaler does."""

    def __init__(self) -> None:
        # Where Ansible runs, and so searches for ansible.cfg; None for the working directory.
        self.directory: Path | None = None
        self._server: _Server | None = None
        self._typed_passwords: list[str] = []
        self._lock = threading.RLock()

    def start(self) -> socket.socket:
        """Start the server, unless it runs with the present settings; this does not wait for it."""
        with self._lock:
            directory = self._working_directory()
            settings = _settings(directory)
            if self._server and (self._server.settings != settings or self._server.process.poll() is not None):
                self.stop()
            self._server = self._server or _start_server(directory, settings)
            return self._server.control

    def stop(self) -> None:
        """End the server; forks that still read are not affected."""
        with self._lock:
            if self._server:
                self._server.end()
            self._server = None

    def stop_at_exit(self) -> None:
        """End the server before scaler, since systemd kills and reports what a job leaves behind."""
        # Without the lock, which another thread may hold while it asks for a password.
        if self._server:
            with suppress(subprocess.TimeoutExpired):
                self._server.end(_EXIT_SECONDS)

    def forget(self) -> None:
        """Begin without a typed password and a directory."""
        self._typed_passwords.clear()
        self.directory = None

    def read(self, about: object, use: Callable[[AnsibleFork], Any]) -> Any:  # noqa: ANN401 - the result of use
        """Return what ``use`` gets from a new fork; on a terminal, prompt for a missing Vault password."""
        for prompt in _PROMPTS:
            known = len(self._typed_passwords)
            try:
                with self._forked(about) as reader:
                    return use(reader)
            except VaultError:
                if not self._has_more_passwords(known, prompt):
                    raise
        with self._forked(about) as reader:
            return use(reader)

    def _has_more_passwords(self, known: int, prompt: str) -> bool:
        """Return whether another thread has got a further password, or the operator types one now."""
        with self._lock:
            is_needed = len(self._typed_passwords) == known and terminal.takes_answers()
            if is_needed and (typed := terminal.ask_password(prompt)):
                self._typed_passwords.append(typed)
            return len(self._typed_passwords) > known

    @contextmanager
    def _forked(self, about: object) -> Iterator[AnsibleFork]:
        near, far = socket.socketpair()
        with near, near.makefile("rwb") as stream:
            with far, self._lock, suppress(ConnectionError):
                socket.send_fds(self.start(), [b"\n"], [far.fileno()])
            reader = AnsibleFork(stream, about)
            reader.request(
                "begin",
                environment=_environment(),
                directory=str(self._working_directory()),
                passwords=self._typed_passwords,
                seconds=MAX_SECONDS,
            )
            yield reader

    def _working_directory(self) -> Path:
        # After sudo -u, the user may not be allowed to enter it.
        with suppress(OSError):
            if os.access(directory := self.directory or Path.cwd(), os.X_OK):
                return directory
        return Path("/")


def _environment() -> dict[str, str]:
    """Return the environment in which Ansible logs nothing, and needs no writable home directory."""
    own = {"ANSIBLE_NOCOLOR": "1", "ANSIBLE_LOCAL_TEMP": tempfile.gettempdir(), "ANSIBLE_LOG_PATH": os.devnull}
    return {**os.environ, **own, "LC_ALL": "C.UTF-8"}


def _settings(directory: Path) -> object:
    """Return what Ansible reads only when it is imported."""
    settings = {name: value for name, value in os.environ.items() if name.startswith("ANSIBLE_")}
    named = settings.get("ANSIBLE_CONFIG", "")
    for name in (named, f"{named}/ansible.cfg", *_CONFIGURATIONS):
        with suppress(OSError, RuntimeError):
            path = directory / Path(name).expanduser()
            settings[str(path)] = path.read_bytes().hex()
    # Paths in the settings may be relative.
    return settings and (directory, settings)


def _start_server(directory: Path, settings: object) -> _Server:
    control, far = socket.socketpair()
    with far:
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", f"{__package__}.server"],
            stdin=far.fileno(),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            cwd=directory,
            env=_environment(),
            # Ctrl-C in a terminal is for scaler alone.
            start_new_session=True,
        )
    return _Server(process, control, settings)


READERS = Readers()
atexit.register(READERS.stop_at_exit)
