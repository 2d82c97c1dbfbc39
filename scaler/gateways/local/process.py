"""Run programs on this machine, with arguments as a list and always a timeout, and signal processes."""

from __future__ import annotations

import errno
import os
import signal
import subprocess
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import ScalerError

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path


# Ansible only starts in a UTF-8 locale that this machine has, and the output of other programs is read in English. The
# user's own locale may be missing here: ssh sends its name from a laptop to any server.
LOCALE = {"LC_ALL": "C.UTF-8"}


class Completed(NamedTuple):
    """The result of a program: its exit status, standard output and standard error as text."""

    status: int
    out: str
    err: str


class ProcessError(ScalerError):
    """A program could not be started, ended with a status other than 0, or timed out."""

    kind = "process"

    def __init__(self, argv: Sequence[str], why: str, completed: Completed | None = None) -> None:
        super().__init__(f"{' '.join(argv[:4])}{' …' if len(argv) > 4 else ''}: {why}")  # noqa: PLR2004
        self.argv = tuple(argv)
        self.completed = completed


class NotStartedError(ProcessError):
    """A program is missing on this machine, or cannot be run here."""


def alive(pid: int) -> bool:
    """Return whether this machine has a process with this ID."""
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    except PermissionError:
        return True
    return True


def run(
    argv: Sequence[str],
    *,
    stdin: str = "",
    timeout: float = 60,
    check: bool = True,
    env: Mapping[str, str] | None = None,
    cwd: Path | None = None,
) -> Completed:
    """Run ``argv`` for at most ``timeout`` seconds, in a UTF-8 locale.

    ``env`` adds or replaces variables of this process' environment.
    Raises ProcessError if the program is missing, times out, or (with ``check``) ends with a status other than 0.
    """
    try:
        done = subprocess.run(
            list(argv),
            input=stdin,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            timeout=timeout,
            check=False,
            env={**os.environ, **LOCALE, **(env or {})},
            cwd=cwd,
            # Ctrl-C in a terminal signals the whole process group. Only scaler must get the signal, since it decides
            # what happens to the running step.
            start_new_session=True,
        )
    except FileNotFoundError as e:
        raise NotStartedError(argv, f"not found on this machine ({e.filename})") from e
    except OSError as e:
        raise NotStartedError(argv, f"cannot be run on this machine: {e.strerror}") from e
    except subprocess.TimeoutExpired as e:
        raise ProcessError(argv, f"timed out after {timeout:g} s") from e
    completed = Completed(done.returncode, done.stdout, done.stderr)
    if check and completed.status != 0:
        why = (completed.err.strip() or completed.out.strip() or "no output").splitlines()
        raise ProcessError(argv, f"exit status {completed.status}: {' / '.join(why[-5:])}", completed)
    return completed


def send_if(pid: int, number: int, holds: Callable[[], bool]) -> bool:
    """Send signal ``number`` to ``pid`` if ``holds``; return whether it was sent. Raises OSError."""
    descriptor = _descriptor(pid)
    try:
        if not holds():
            return False
        if descriptor is None:
            os.kill(pid, number)
        else:
            signal.pidfd_send_signal(descriptor, number)
        return True
    finally:
        if descriptor is not None:
            os.close(descriptor)


def _descriptor(pid: int) -> int | None:
    """Return a descriptor that always refers to this process.

    Return None with a kernel before 5.3, as on RHEL 8, and with a Python that was built for such kernels, as by conda.
    """
    try:
        return os.pidfd_open(pid) if hasattr(os, "pidfd_open") else None
    except OSError as e:
        # A container's seccomp profile answers an unknown call with EPERM.
        if e.errno in {errno.ENOSYS, errno.EPERM}:
            return None
        raise
