"""Run programs on this machine, with arguments as a list and always a timeout, and signal processes."""

from __future__ import annotations

import errno
import json
import os
import selectors
import shutil
import signal
import subprocess
import tempfile
import time
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.local import terminal
from scaler.clients.timeouts import Exact, limit_text, scaled
from scaler.errors import InputError, ScalerError
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from pathlib import Path


# Ansible only starts in a UTF-8 locale that this machine has, and the output of other programs is read in English. The
# user's own locale may be missing here: ssh sends its name from a laptop to any server.
LOCALE = {"LC_ALL": "C.UTF-8"}
_KEPT_BYTES, _SHOWN_CHARACTERS = 1 << 16, 400


class Completed(NamedTuple):
    """The result of a program: its exit status, standard output and standard error as text."""

    status: int
    out: str
    err: str


class ProcessError(ScalerError):
    """A program on this machine could not be started, ended with a status other than 0, or timed out."""

    kind = "process"

    def __init__(self, argv: Sequence[str], why: str, completed: Completed | None = None) -> None:
        super().__init__(f"{' '.join(argv[:4])}{' …' if len(argv) > 4 else ''}: {why}")  # noqa: PLR2004
        self.argv = tuple(argv)
        self.completed = completed


class NotStartedError(ProcessError):
    """A program is missing on this machine, or cannot be run here."""


class TimedOutError(ProcessError):
    """A program was ended at its timeout; ``err`` is its standard error until then."""

    def __init__(self, argv: Sequence[str], timeout: float, err: bytes | None = None) -> None:
        limit = f"{timeout:g} s" if isinstance(timeout, Exact) else limit_text(timeout)
        super().__init__(argv, f"timed out after {limit}")
        self.err = (err or b"").decode(errors="replace")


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
    """Run ``argv`` for at most ``timeout`` seconds (scaled), in a UTF-8 locale.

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
            timeout=scaled(timeout),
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
        raise TimedOutError(argv, timeout, e.stderr) from e
    completed = Completed(done.returncode, done.stdout, done.stderr)
    if check and completed.status != 0:
        why = (completed.err.strip() or completed.out.strip() or "no output").splitlines()
        raise ProcessError(argv, f"exit status {completed.status}: {' / '.join(why[-5:])}", completed)
    return completed


def run_in_terminal(argv: Sequence[str], *, timeout: float, env: Mapping[str, str], stdin: bool) -> Completed:
    """Run a program that may prompt: show its standard error at once, and with ``stdin`` let it read the terminal."""
    pipe, source = subprocess.PIPE, None if stdin else subprocess.DEVNULL
    with terminal.lend():
        try:
            child = subprocess.Popen(argv, stdin=source, stdout=pipe, stderr=pipe, env={**os.environ, **LOCALE, **env})
        except OSError as e:
            raise NotStartedError(argv[:1], f"cannot be run on this machine: {e.strerror}") from e
        with child:
            try:
                return _wait(child, time.monotonic() + scaled(timeout), show_err=True)
            except subprocess.TimeoutExpired as e:
                raise TimedOutError(argv[:1], timeout) from e
            finally:
                child.kill()


def must_exist(what: str, program: str, directory: Path) -> None:
    """Raise InputError unless ``program`` can be run in ``directory``."""
    if not shutil.which(directory.absolute() / program if "/" in program else program):
        hint = f"install it, or correct the inventory; a relative path starts at {directory}"
        raise InputError(f"{what}: {program} is not an executable file on this machine", hint=hint)


def call(argv: Sequence[str], request: object, timeout: float, cwd: Path, **env: str) -> Completed:
    """Run a program of the operator with ``request`` as JSON; keep only the end of its output.

    Raises ProcessError, without its arguments, which can have a token. A timeout or an abort also ends its children.
    """
    pipe, env = subprocess.PIPE, {**os.environ, **LOCALE, **env}
    with tempfile.TemporaryFile() as stdin:
        os.pwrite(stdin.fileno(), json.dumps(request).encode() + b"\n", 0)
        try:
            child = subprocess.Popen(
                argv, stdin=stdin, stdout=pipe, stderr=pipe, cwd=cwd, env=env, start_new_session=True
            )
        except OSError as e:
            raise NotStartedError(argv[:1], f"cannot be run on this machine: {e.strerror}") from e
    with child:
        try:
            return _wait(child, time.monotonic() + scaled(timeout))
        except subprocess.TimeoutExpired as e:
            raise TimedOutError(argv[:1], timeout) from e
        finally:
            for number in (signal.SIGTERM, signal.SIGKILL) if child.poll() is None else ():
                with suppress(ProcessLookupError, PermissionError, subprocess.TimeoutExpired):
                    os.killpg(child.pid, number)
                    child.wait(2)


def _wait(child: subprocess.Popen[bytes], deadline: float, *, show_err: bool = False) -> Completed:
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
                    if show_err and child.stderr and key.fd == child.stderr.fileno():
                        os.write(terminal.STDERR, data)
                else:
                    selector.unregister(key.fd)
    status = child.wait(max(0.0, deadline - time.monotonic()))
    return Completed(status, *(data.decode(errors="replace") for data in kept.values()))


def last_words(text: str) -> str:
    """Return the end of a program's or a device's ``text`` as one line, without secrets and control characters."""
    line = " ".join("".join(each if each.isprintable() else " " for each in SECRETS.hide(text)).split())
    return line if len(line) <= _SHOWN_CHARACTERS else f"…{line[-_SHOWN_CHARACTERS:]}"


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
