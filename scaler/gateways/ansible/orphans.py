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

from scaler.gateways.clock import SystemClock, wait_until
from scaler.gateways.local import process as signals

VARIABLE = "SCALER_STARTED_BY"
END_SECONDS = 5.0
_BEGAN = 19
"""Field 22 of /proc/PID/stat (starttime), counted after the program's name, which may contain spaces."""


def mark() -> str:
    """Return the mark for the children of this process."""
    return f"{os.getpid()}:{_began(os.getpid())}"


def end() -> list[int]:
    """Kill this user's orphans and wait until they have ended; return their process IDs."""
    ended = []
    for directory in Path("/proc").iterdir():
        if directory.name.isdigit() and int(directory.name) != os.getpid():
            # The process may have ended, or belong to another user.
            with contextlib.suppress(OSError):
                if _ended(int(directory.name)):
                    ended.append(int(directory.name))
    return ended


def _ended(process: int) -> bool:
    """Kill ``process`` if it is an orphan; return whether it ended."""
    began = _began(process)
    killed = signals.send_if(process, signal.SIGKILL, lambda: _is_orphan(process))
    return killed and wait_until(SystemClock(), lambda: _began(process) != began, timeout=END_SECONDS, every=0.01)


def _is_orphan(process: int) -> bool:
    if Path(f"/proc/{process}").stat().st_uid != os.getuid() or _namespace(process) != _namespace(os.getpid()):
        return False
    environment = Path(f"/proc/{process}/environ").read_bytes().split(b"\0")
    prefix = f"{VARIABLE}=".encode()
    result = next((each.removeprefix(prefix).decode() for each in environment if each.startswith(prefix)), "")
    parent, _, began = result.partition(":")
    return parent.isdigit() and began.isdigit() and _began(int(parent)) != began


def _namespace(process: int) -> str:
    """Return the PID namespace of ``process``: in a container, the ID in its mark means another process."""
    return str(Path(f"/proc/{process}/ns/pid").readlink())


def _began(process: int) -> str:
    """Return the start time of ``process`` in the kernel's clock ticks, empty if it does not exist or is a zombie."""
    try:
        fields = Path(f"/proc/{process}/stat").read_text(encoding="utf-8", errors="replace").rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] in {"Z", "X"} else fields[_BEGAN]
