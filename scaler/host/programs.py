"""Run programs on a host. This module loads quickly, so operations that need no more do without ``common``."""

import contextlib
import glob
import os
import subprocess
from typing import Optional, Sequence

from scaler.host import disk
from scaler.host.timeouts import limit_text, scaled

NOT_FOUND = 127
TIMED_OUT = 124
_UNITS = "/etc/systemd/system"


def run(argv: Sequence[str], *, timeout: Optional[float] = None, stdin: str = "") -> "subprocess.CompletedProcess[str]":
    """Run a program and return its output. One that is missing or too slow fails, with the reason in ``stderr``."""
    try:
        return subprocess.run(
            argv,
            input=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            encoding="utf-8",
            errors="surrogateescape",
            timeout=timeout and scaled(timeout),
            check=False,
        )
    except OSError as e:
        return subprocess.CompletedProcess(argv, NOT_FOUND, "", str(e))
    except subprocess.TimeoutExpired:
        return subprocess.CompletedProcess(argv, TIMED_OUT, "", f"{argv[0]} timed out after {limit_text(timeout or 0)}")


def systemctl(*argv: str) -> "subprocess.CompletedProcess[str]":
    """Run systemctl; the caller checks the result. The links that enable units are flushed."""
    done = run(["systemctl", *argv])
    if argv[0] in ("enable", "disable"):
        for directory, _, _ in os.walk(_UNITS):
            disk.flush(directory)
    return done


def printable(output: str) -> str:
    """Return the output of ``run`` with a replacement for each byte that is not UTF-8."""
    return output.encode("utf-8", "surrogateescape").decode("utf-8", "replace")


def error_of(done: "subprocess.CompletedProcess[str]") -> str:
    """Return why a program has failed; empty if it has succeeded."""
    if done.returncode == 0:
        return ""
    return printable(done.stderr).strip() or f"exit status {done.returncode}"


def exit_on(error: str) -> None:
    """End the operation if there is an ``error``; it becomes one line, since scaler reports the last one."""
    if error:
        raise SystemExit(" ".join(error.splitlines()))


def run_checked(*argv: str) -> None:
    """Run a program, and end the operation if it fails."""
    exit_on(error_of(run(argv)))


def use_locale_of_login() -> None:
    """Do not pass on the locale that scaler sets for Python: shells print a warning if the host lacks it."""
    os.environ.pop("LC_ALL", None)


def runs_etcd(processes: str = "/proc") -> bool:
    """Return whether an etcd member runs on this host."""
    for path in glob.glob(glob.escape(processes) + "/[0-9]*/comm"):
        with contextlib.suppress(OSError), open(path, "rb") as file:
            if file.read() == b"etcd\n":
                return True
    return False
