"""Run a ProxyCommand as OpenSSH does: in the user's shell, with scaler's environment and working directory."""

from __future__ import annotations

import os
import shlex
import signal
import socket
import subprocess
import tempfile
import threading
from contextlib import contextmanager, suppress
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local.process import last_words
from scaler.clients.ssh.errors import JumpHostError
from scaler.clients.timeouts import scaled
from scaler.errors import UnreachableError
from scaler.model.redaction.forms import redact

if TYPE_CHECKING:
    from collections.abc import Iterator

_RUN = 'exec "${SHELL:-/bin/sh}" -c "exec $1"'
# Standard input is a pipe that closes with scaler, even if that is killed: then the whole process group is ended.
# The command gets the socket, which is standard output, as its input too.
_RUN_WATCHED = f"exec 3<&0 <&1; (read -r _ <&3; kill 0) >/dev/null 2>&1 & {_RUN} 3<&-"
# The shell's exit statuses for a program that it cannot run.
_NOT_STARTED = (126, 127)
_KEPT_BYTES = 4096


class ProxySocket(socket.socket):
    """A connection to the standard input and output of a command; closing it ends the command."""

    def __init__(self, command: str) -> None:
        own, other = socket.socketpair()
        super().__init__(fileno=own.detach())
        self._ending = threading.Lock()
        self._output = ""
        self._errors = tempfile.TemporaryFile()  # noqa: SIM115 - closed with the socket
        with other:
            self._child = subprocess.Popen(
                ["/bin/sh", "-c", _RUN_WATCHED, "ProxyCommand", command],
                stdin=subprocess.PIPE,
                stdout=other.fileno(),
                stderr=self._errors,
                # After Ctrl-C, scaler still needs the connection for the running step.
                start_new_session=True,
            )

    def close(self) -> None:
        """Close the connection, and wait until the command has ended."""
        super().close()
        with self._ending:
            if self._errors.closed:
                return
            try:
                self._child.communicate(timeout=scaled(2))
            except subprocess.TimeoutExpired:
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(self._child.pid, signal.SIGKILL)
                    self._child.wait()
            with self._errors as errors:
                errors.seek(max(0, errors.seek(0, os.SEEK_END) - _KEPT_BYTES))
                self._output = last_words(redact(errors.read().decode(errors="replace")))

    def explain(self, error: UnreachableError) -> UnreachableError:
        """End the command, and return ``error`` with its output; the command itself may have a token."""
        self.close()
        kind = JumpHostError if self._child.returncode in _NOT_STARTED else UnreachableError
        return kind(
            f"{error.message}; its ProxyCommand printed: {self._output or 'nothing'}",
            hint="check that the ProxyCommand works without a prompt, and that the host's sshd runs",
        )


@contextmanager
def with_proxy_output(link: object) -> Iterator[None]:
    """Add the output of the command to the error of a server that does not answer, if ``link`` is a ProxySocket."""
    try:
        yield
    except UnreachableError as e:
        if isinstance(link, ProxySocket) and type(e) is UnreachableError:
            raise link.explain(e) from e
        raise


def with_own_environment(command: str) -> str:
    """Return ``command`` for Ansible's ssh, which has neither scaler's environment nor its working directory."""
    exports = [
        f"command export {name}={shlex.quote(value)}" for name, value in os.environ.items() if name.isidentifier()
    ]
    script = "\n".join([*exports, f"cd {shlex.quote(str(Path.cwd()))}", _RUN, ""])
    return shlex.join(["/bin/sh", _unnamed_file(script), command])


@cache
def _unnamed_file(text: str) -> str:
    """Return the path of a file that only this user can read, and that ends with this process: it may have secrets."""
    with tempfile.TemporaryFile() as file:
        file.write(os.fsencode(text))
        return f"/proc/{os.getpid()}/fd/{os.dup(file.fileno())}"
