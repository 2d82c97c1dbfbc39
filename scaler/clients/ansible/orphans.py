"""Kill processes that a killed scaler left running on this machine: its Ansible would continue to change hosts.

Each process that scaler starts to change hosts has a mark in its environment, which its children inherit. The mark is
the process ID of scaler and its start time in the kernel's clock ticks, since process IDs are reused. A process whose
mark names a process that no longer runs is an orphan.
"""

from __future__ import annotations

import contextlib
import os
import signal
from pathlib import Path

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.local import process as processes

VARIABLE = "SCALER_STARTED_BY"
END_SECONDS = 5.0
_START_TIME = 19
"""Field 22 of /proc/PID/stat (starttime), counted after the program's name, which may contain spaces."""


def mark() -> str:
    """Return the mark for the children of this process."""
    return f"{os.getpid()}:{_start_time(os.getpid())}"


def kill_orphans() -> list[int]:
    """Kill this user's orphans and wait until they have ended; return their process IDs."""
    ended = []
    for directory in Path("/proc").iterdir():
        if directory.name.isdigit() and int(directory.name) != os.getpid():
            # The process may have ended, or belong to another user.
            with contextlib.suppress(OSError):
                if _kill_if_orphan(int(directory.name)):
                    ended.append(int(directory.name))
    return ended


def _kill_if_orphan(process: int) -> bool:
    """Kill ``process`` if it is an orphan; return whether it ended."""
    started = _start_time(process)
    killed = processes.send_if(process, signal.SIGKILL, lambda: _is_orphan(process))
    return killed and not wait_while(
        SystemClock(), lambda: _start_time(process) == started, timeout=END_SECONDS, every=0.01
    )


def _is_orphan(process: int) -> bool:
    if Path(f"/proc/{process}").stat().st_uid != os.getuid() or _namespace(process) != _namespace(os.getpid()):
        return False
    environment = Path(f"/proc/{process}/environ").read_bytes().split(b"\0")
    prefix = f"{VARIABLE}=".encode()
    own_mark = next((each.removeprefix(prefix).decode() for each in environment if each.startswith(prefix)), "")
    parent, _, started = own_mark.partition(":")
    return parent.isdigit() and started.isdigit() and _start_time(int(parent)) != started


def _namespace(process: int) -> str:
    """Return the PID namespace of ``process``: in a container, the ID in its mark means another process."""
    return str(Path(f"/proc/{process}/ns/pid").readlink())


def _start_time(process: int) -> str:
    """Return the start time of ``process`` in the kernel's clock ticks, empty if it does not exist or is a zombie."""
    try:
        fields = Path(f"/proc/{process}/stat").read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] in {"Z", "X"} else fields[_START_TIME]
