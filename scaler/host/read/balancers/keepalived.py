"""Read from Keepalived whether scaler's check passes.

Running the check here would not show that: Keepalived has its own SELinux domain, sandbox and rules for scripts. Its
log has only changes, and is rotated. On SIGUSR1 it writes its state to a file, and changes nothing (keepalived(8)).
"""

import contextlib
import os
import re
import signal
import time
from typing import List, Optional, Tuple

from scaler.host.common import Json, Process, processes, read_text
from scaler.host.read.units import main_pid
from scaler.host.timeouts import scaled

_CONFIGURATION = "/etc/keepalived/keepalived.conf"
_CHECK = "scaler-check-api"
_DUMP = "keepalived.data"
_DUMP_SECONDS = 2


def read() -> Json:
    """Return the ``state`` of the check; it is unknown if Keepalived is not scaler's, does not run, or is silent."""
    return {"state": _state_in(_read_dump())}


def why_outdated() -> str:
    """Return a setting of its file that the running Keepalived lacks; empty if there is none, or if that is unknown."""
    dump = _read_dump()
    if _state_in(dump) == "unknown":
        return ""
    text = read_text(_CONFIGURATION)
    for priority in re.findall(r"(?m)^\s*priority +([1-9]\d*)$", text):
        if not re.search(r"(?m)^ +Priority = %s$" % priority, dump):
            return f"it lacks the priority {priority}"
    peers = "".join(re.findall(r"(?m)^\s*unicast_peer \{([^}]*)", text))
    for peer in re.findall(r"(?m)^\s*([\d.]+)$", peers):
        if not re.search(r"\b%s\b" % re.escape(peer), dump):
            return f"it lacks the peer {peer}"
    return ""


def _read_dump() -> str:
    if re.search(r"(?m)^\s*script\s.*" + _CHECK, read_text(_CONFIGURATION)):
        with contextlib.suppress(OSError):
            return _request_dump(Process(str(main_pid("keepalived.service"))))
    return ""


def _state_in(dump: str) -> str:
    # A full disk cuts the dump off.
    if "< VRRP Topology >" not in dump or not dump.endswith("\n"):
        return "unknown"
    for section in re.split(r"VRRP Script = |-< ", dump):
        fields = dict(re.findall(r"(?m)^ +(Command|Insecure|Status) = (.*)", section))
        if _CHECK not in fields.get("Command", "") or fields.get("Insecure") == "yes":
            continue
        if "Status" not in fields:
            return "unknown"
        return "passes" if fields["Status"] == "GOOD" else "fails"
    # Keepalived drops a script that it cannot find, or that others than root may change.
    return "disabled"


def _request_dump(main: Process) -> str:
    """Return a new dump of the Keepalived with the process ``main``; empty if it writes none."""
    children = [process for process in processes(["keepalived"]) if _status(process, "PPid") == main.pid]
    daemons = [main, *children]
    if main.name != "keepalived" or not all(map(_handles_signal, daemons)):
        return ""
    # The unit may have a private /tmp.
    path = "%s/root%s/%s" % (main.path, main.environment().get("TMPDIR", "/tmp"), _DUMP)  # noqa: S108 - Keepalived's
    previous = _version_of(path)
    os.kill(int(main.pid), signal.SIGUSR1)
    deadline = time.monotonic() + scaled(_DUMP_SECONDS)
    while time.monotonic() < deadline:
        time.sleep(0.02)
        version = _version_of(path)
        if version not in (None, previous) and not _is_writing(daemons):
            dump = read_text(path)
            # Another program may have requested a dump meanwhile.
            if _version_of(path) == version:
                return dump
    return ""


def _status(process: Process, field: str) -> str:
    return "".join(re.findall(r"(?m)^%s:\s+(\w+)" % field, process.read("status")))


def _handles_signal(process: Process) -> bool:
    """Return whether ``process`` is ready for SIGUSR1, which would terminate one that is just starting."""
    masks = [int(_status(process, field) or "0", 16) for field in ("SigBlk", "SigCgt", "SigIgn")]
    return any(mask & 1 << (signal.SIGUSR1 - 1) for mask in masks)


def _version_of(path: str) -> Optional[Tuple[int, int, int]]:
    """Return a value that changes with the file; None if it is missing, or belongs to another user."""
    with contextlib.suppress(OSError):
        status = os.lstat(path)
        if status.st_uid == os.geteuid():
            return status.st_ino, status.st_mtime_ns, status.st_size
    return None


def _is_writing(daemons: List[Process]) -> bool:
    return any(_DUMP in " ".join(process.open_files()) for process in daemons)
