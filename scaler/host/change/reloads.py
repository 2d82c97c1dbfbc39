"""Verify that a reload has reached the running program.

systemctl only sends a signal. If HAProxy or nginx cannot load its files, the unit stays active and the old workers
keep serving, until the next start fails. Some faults end the program instead.
"""

import contextlib
import os
import re
import time
from typing import Callable, Set

from scaler.host.common import Process
from scaler.host.programs import error_of, printable, run, systemctl
from scaler.host.read.balancers import keepalived, workers
from scaler.host.read.units import main_pid
from scaler.host.timeouts import limit_text, scaled

RELOAD_SECONDS = 15.0
# A worker may exit right after its start, so it must be seen twice with this pause.
_PAUSE_SECONDS = 0.25
_ERROR = re.compile(r"(?im)^.*(?:\[(?:alert|emerg)\]|\(Line \d+\)|: Line \d+\)|permanent error).*$")


def run_verified(unit: str, reload: Callable[[], str]) -> str:
    """Call ``reload``, and return its error, or why ``unit`` does not run with its present files afterwards."""
    main = Process(str(main_pid(unit)))
    # Without a master process, HAProxy reloads by a new start, whose failure systemctl reports.
    old_workers = workers.children(main.pid) if main.name in ("haproxy", "nginx", "keepalived") else set()
    log = _Log(unit, main)
    error = reload()
    if error or not old_workers:
        return error
    return _await_workers(unit, main.name, old_workers, log)


def run_or_restore(unit: str, reload: Callable[[], str], restore: Callable[[], None]) -> str:
    """Like ``run_verified``. After an error, call ``restore``, and start ``unit`` again if the reload has ended it."""
    main = Process(str(main_pid(unit)))
    has_workers = bool(workers.children(main.pid))
    error = run_verified(unit, reload)
    if not error:
        return ""
    restore()
    if not has_workers or workers.is_running(main.pid):
        return error
    log = _Log(unit, main)
    # systemd may have tried the new file up to its limit of starts, or be running it.
    systemctl("reset-failed", unit)
    fault = log.cause() if error_of(systemctl("restart", unit)) else _await_workers(unit, main.name, set(), log)
    if not fault:
        return "%s was started again with its previous file: %s" % (unit, " ".join(error.splitlines()))
    advice = "correct the file, then run: systemctl restart " + unit
    return "%s is down, and fails with its previous file too; %s (%s)" % (unit, advice, fault)


def _await_workers(unit: str, program: str, old_workers: Set[str], log: "_Log") -> str:
    """Wait until ``unit`` runs with its present files, or has exited; return the error."""
    read_workers = workers.children if program == "keepalived" else workers.serving
    deadline = time.monotonic() + scaled(RELOAD_SECONDS)
    while True:
        main = str(main_pid(unit))
        seen = read_workers(main)
        time.sleep(_PAUSE_SECONDS)
        seen &= read_workers(main)
        if not main_pid(unit):
            return "it has exited: " + log.cause()
        if program == "keepalived":
            fault = keepalived.why_outdated() if seen else "it has exited"
        else:
            fault = "" if seen - old_workers else "no new worker serves"
        if not fault:
            return ""
        if time.monotonic() > deadline:
            return "%s %s after the reload: %s" % (fault, limit_text(RELOAD_SECONDS), log.cause())


class _Log:
    """What a unit logs from now on: to the journal, or like nginx to the file that is its standard error."""

    def __init__(self, unit: str, main: Process) -> None:
        self._unit = unit
        self._since = "@%d" % time.time()
        self._file = main.path + "/fd/2"
        self._offset = os.path.getsize(self._file) if os.path.isfile(self._file) else None

    def cause(self) -> str:
        """Return the first errors, in one line."""
        argv = ["journalctl", "-u", self._unit, "--since", self._since, "--no-pager", "-o", "cat"]
        text = printable(run(argv, timeout=10).stdout)
        if self._offset is not None:
            with contextlib.suppress(OSError), open(self._file, "rb") as file:
                file.seek(self._offset)
                text += file.read(1 << 20).decode(errors="replace")
        return "; ".join(_ERROR.findall(text)[:2]) or "see journalctl -u " + self._unit
