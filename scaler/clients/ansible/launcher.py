"""Have ansible-runner start ``ansible-playbook`` as a fork of ``fork_server``, so that Ansible is loaded only once."""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.ansible import fork_client
from scaler.errors import ScalerError

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

# Ansible reads its settings when it is imported, so ansible-runner's callback is named before that.
_SERVER = f"""
import os
from ansible_runner.utils import get_callback_dir
os.environ.update(ANSIBLE_CALLBACK_PLUGINS=get_callback_dir(), ANSIBLE_STDOUT_CALLBACK="awx_display")
from {__package__}.fork_server import main
main()
"""


class Launcher:
    """One fork server, with ``environment`` and a socket in the private ``directory``; threads may share it.

    It only saves time. If it does not start, or is killed, each playbook loads Ansible itself.
    """

    def __init__(self, environment: Mapping[str, str], directory: Path) -> None:
        self._environment, self._socket = environment, directory / "ansible"
        self._guard = threading.Lock()
        self._server: subprocess.Popen[bytes] | None = None
        self._closed = False

    def start(self) -> None:
        """Start the server, unless that was done; this does not wait for it."""
        # TMPDIR may be too long for a socket.
        with self._guard, suppress(OSError), socket.socket(socket.AF_UNIX) as listener:
            if self._closed:
                raise ScalerError("Ansible is not started: the command is ending")
            if self._server is None:
                listener.bind(str(self._socket))
                listener.listen()
                self._server = subprocess.Popen(
                    [sys.executable, "-P", "-c", _SERVER, str(listener.fileno())],
                    pass_fds=[listener.fileno()],
                    stdin=subprocess.PIPE,
                    stdout=subprocess.DEVNULL,
                    stderr=subprocess.DEVNULL,
                    cwd=self._socket.parent,
                    env=dict(self._environment),
                    # Ctrl-C in a terminal is for scaler alone, which decides what happens to the running step.
                    start_new_session=True,
                )

    def command(self, arguments: Sequence[str]) -> list[str]:
        """Return the command that works like ``ansible-playbook`` with ``arguments``; more may be appended."""
        self.start()
        # That of scaler's own Python environment. Beside it, Ansible finds the program that passes passwords to SSH.
        program = shutil.which("ansible-playbook", path=self._environment["PATH"]) or "ansible-playbook"
        return [sys.executable, "-I", "-S", fork_client.__file__, str(self._socket), program, *arguments]

    def close(self) -> None:
        """End the server, and the playbooks that still run."""
        with self._guard:
            server, self._server, self._closed = self._server, None, True
        if server:
            # It may still be loading Ansible. Its ID is not reused before it is reaped.
            with server, suppress(ProcessLookupError, PermissionError):
                os.killpg(server.pid, signal.SIGTERM)
