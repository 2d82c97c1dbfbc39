"""Verify that a reload has reached the running program.

systemctl only sends a signal. If HAProxy or nginx cannot load its files, the unit stays active and the old workers
keep serving, until the next start fails.
"""

import contextlib
import glob
import os
import re
import time
from typing import Callable, Set

from scaler.host.common import Process, read_text
from scaler.host.programs import printable, run
from scaler.host.read.balancers import keepalived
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
    old_workers = _workers_of(unit) if main.name in ("haproxy", "nginx", "keepalived") else set()
    log = _Log(unit, main)
    error = reload()
    if error or not old_workers:
        return error

    deadline = time.monotonic() + scaled(RELOAD_SECONDS)
    while True:
        workers = _workers_of(unit)
        time.sleep(_PAUSE_SECONDS)
        workers &= _workers_of(unit)
        if main.name == "keepalived":
            fault = keepalived.why_outdated() if workers else "it has exited"
        else:
            fault = "" if workers - old_workers else "no new worker runs"
        if not fault:
            return ""
        if time.monotonic() > deadline:
            return "%s %s after the reload: %s" % (fault, limit_text(RELOAD_SECONDS), log.cause())


def _workers_of(unit: str) -> Set[str]:
    """Return the running children of the main process of ``unit``."""
    parent = main_pid(unit)
    workers = set()
    for path in glob.glob("/proc/[0-9]*/stat") if parent else ():
        # The state and the parent follow the name, which may contain anything.
        fields = read_text(path).rpartition(")")[2].split()
        if fields and fields[0] != "Z" and int(fields[1]) == parent:
            workers.add(os.path.dirname(path))
    return workers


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
