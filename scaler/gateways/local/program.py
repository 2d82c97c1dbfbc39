"""Run a program of the operator: JSON on its standard input, a timeout, and only the end of its output in memory."""

from __future__ import annotations

import json
import os
import selectors
import shutil
import signal
import subprocess
import tempfile
import time
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.gateways.local.process import LOCALE, Completed, NotStartedError, ProcessError

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

_KEPT_BYTES = 1 << 16
_SHOWN_CHARACTERS = 400
# Between SIGTERM and SIGKILL.
_GRACE_SECONDS = 2


def must_exist(what: str, program: str, directory: Path) -> None:
    """Raise InputError unless ``program`` can be run; a relative path is relative to ``directory``."""
    if not shutil.which(directory.absolute() / program if "/" in program else program):
        raise InputError(
            f"{what}: {program} is not an executable file on this machine",
            hint=f"install it, or correct the inventory; a relative path starts at {directory}",
        )


def call(argv: Sequence[str], request: object, *, timeout: float, cwd: Path, env: Mapping[str, str]) -> Completed:
    """Run ``argv`` with ``request`` as JSON; a timeout or an abort ends it together with its children.

    Raises ProcessError if it cannot be started or times out. Errors leave out its arguments, which can have a token.
    """
    with tempfile.TemporaryFile() as stdin:
        stdin.write(json.dumps(request).encode() + b"\n")
        stdin.seek(0)
        try:
            child = subprocess.Popen(
                argv,
                stdin=stdin,
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                cwd=cwd,
                env={**os.environ, **LOCALE, **env},
                start_new_session=True,
            )
        except OSError as e:
            raise NotStartedError(argv[:1], f"cannot be run on this machine: {e.strerror}") from e
    with child:
        try:
            return _wait(child, time.monotonic() + timeout)
        except subprocess.TimeoutExpired as e:
            raise ProcessError(argv[:1], f"timed out after {timeout:g} s") from e
        finally:
            for number in (signal.SIGTERM, signal.SIGKILL) if child.poll() is None else ():
                with suppress(ProcessLookupError, PermissionError, subprocess.TimeoutExpired):
                    os.killpg(child.pid, number)
                    child.wait(_GRACE_SECONDS)


def _wait(child: subprocess.Popen[bytes], deadline: float) -> Completed:
    """Read until the program has ended; a daemon that it started may keep the pipes open."""
    kept = {pipe.fileno(): b"" for pipe in (child.stdout, child.stderr) if pipe}
    with selectors.DefaultSelector() as selector:
        for pipe in kept:
            selector.register(pipe, selectors.EVENT_READ)
        ended = False
        while selector.get_map() and not ended and time.monotonic() < deadline:
            ended = child.poll() is not None
            for key, _ in selector.select(0 if ended else 0.1):
                if data := os.read(key.fd, 1 << 20):
                    kept[key.fd] = (kept[key.fd] + data)[-_KEPT_BYTES:]
                else:
                    selector.unregister(key.fd)
    status = child.wait(max(0.0, deadline - time.monotonic()))
    return Completed(status, *(data.decode(errors="replace") for data in kept.values()))


def last_words(text: str) -> str:
    """Return the end of a program's or a device's ``text`` as one line, without control characters."""
    line = " ".join("".join(each if each.isprintable() else " " for each in text).split())
    return line if len(line) <= _SHOWN_CHARACTERS else f"…{line[-_SHOWN_CHARACTERS:]}"
