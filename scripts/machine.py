"""Print why this machine cannot run the labs of ``make demo`` or ``make test-system``, or nothing if it can.

This runs before anything is installed, with the standard library alone.
"""

from __future__ import annotations

import os
import platform
import shutil
import sys
from pathlib import Path

from scaler.lab import privileges

GB = 10**9
# In GB. The tests run two labs at a time.
MEMORY = {"demo": 4, "test": 8}
DISK = {"demo": 10, "test": 15}
# The limit of a container, with cgroup v2 and v1.
MEMORY_LIMITS = (Path("/sys/fs/cgroup/memory.max"), Path("/sys/fs/cgroup/memory/memory.limit_in_bytes"))


def why_no_lab(goal: str) -> str:
    """Return the first thing that this machine lacks for a goal of make."""
    return _system() or privileges.lacking() or _memory(MEMORY[goal]) or _disk(DISK[goal])


def _system() -> str:
    if platform.system() != "Linux":
        return f"this machine runs {platform.system()}, not Linux"
    if platform.machine() not in {"x86_64", "aarch64"}:
        return f"the lab has no programs for {platform.machine()}"
    return "" if shutil.which("apt-get") else "this machine has no apt-get"


def _memory(needed: int) -> str:
    limits = [int(text) for path in MEMORY_LIMITS if path.exists() and (text := path.read_text().strip()).isdigit()]
    found = min([os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES"), *limits]) / GB
    # The kernel keeps a part for itself.
    return "" if round(found) >= needed else f"this machine has {found:.1f} GB of memory, and {needed} GB are needed"


def _disk(needed: int) -> str:
    labs = os.environ.get("SCALER_LAB_DIR") or "/var/lib/scaler-lab"
    cache = os.environ.get("SCALER_CACHE_DIR") or os.environ.get("XDG_CACHE_HOME") or "~/.cache/scaler"
    for path in (Path(each).expanduser().absolute() for each in (labs, cache)):
        existing = next(each for each in (path, *path.parents) if each.exists())
        if (free := shutil.disk_usage(existing).free / GB) < needed:
            return f"{existing} has {free:.1f} GB free, and {needed} GB are needed"
    return ""


if __name__ == "__main__":
    sys.stdout.write(why_no_lab("demo" if sys.argv[-1] == "demo" else "test"))
