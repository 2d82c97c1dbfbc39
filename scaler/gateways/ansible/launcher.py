"""Start ``ansible-playbook`` as a fork of ``fork_server``, so that Ansible is loaded once for all playbooks."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
import threading
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import ScalerError

if TYPE_CHECKING:
    from collections.abc import Generator, Mapping, Sequence


class Launcher:
    """One fork server, with ``environment`` and a log in the private ``directory``; threads may share it."""

    def __init__(self, environment: Mapping[str, str], directory: Path) -> None:
        self._environment, self._log = environment, directory / "ansible.log"
        self._guard = threading.RLock()
        self._server: tuple[subprocess.Popen[bytes], socket.socket] | None = None
        self._closed = False

    def start(self) -> socket.socket:
        """Start the server unless it runs, and return its socket; this does not wait for it."""
        with self._guard:
            if self._closed:
                raise ScalerError("Ansible is not started: the command is ending")
            if self._server is None or self._server[0].poll() is not None:
                self._stop()
                ours, theirs = socket.socketpair()
                with theirs, self._log.open("wb") as log:
                    process = subprocess.Popen(
                        [sys.executable, "-P", "-m", f"{__package__}.fork_server"],
                        stdin=theirs.fileno(),
                        stdout=log,
                        stderr=log,
                        cwd=self._log.parent,
                        env={**os.environ, **self._environment},
                        # Ctrl-C in a terminal is for scaler alone, which decides what happens to the running step.
                        start_new_session=True,
                    )
                self._server = process, ours
            return self._server[1]

    def output(self, arguments: Sequence[str]) -> Generator[str]:
        """Run ``ansible-playbook``, and yield the lines of its output; or those of the server, if that has failed."""
        # Ansible looks beside this file for the program that passes passwords to SSH.
        argv = [str(Path(sys.executable).with_name("ansible-playbook")), *arguments]
        ours, theirs = socket.socketpair()
        with ours, suppress(ConnectionError):
            with theirs, self._guard:
                socket.send_fds(self.start(), [b"\n"], [theirs.fileno()])
            ours.sendall(json.dumps(argv).encode() + b"\n")
            with ours.makefile(encoding="utf-8", errors="replace") as lines:
                yield from lines
        with suppress(FileNotFoundError):
            yield from self._log.read_text(encoding="utf-8", errors="replace").splitlines(keepends=True)

    def close(self) -> None:
        """End the server, and the playbooks that still run."""
        with self._guard:
            self._closed = True
            self._stop()

    def _stop(self) -> None:
        if self._server:
            (process, requests), self._server = self._server, None
            requests.close()
            # It may still be loading Ansible. Its ID is not reused before it is reaped.
            if process.returncode is None:
                with suppress(ProcessLookupError, PermissionError):
                    os.killpg(process.pid, signal.SIGTERM)
            process.wait()
