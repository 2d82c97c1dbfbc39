"""Find out whether other work on this machine would disturb a measurement."""

from __future__ import annotations

import os
import time
from pathlib import Path

from scaler.lab import cgroups
from scaler.lab.layout import CGROUP_ROOT
from scaler.lab.tools import within

# The share of the processors that may be busy before a part, and before a measurement, when the part's cluster runs.
_BUSY_BEFORE_PART = 0.2
_BUSY_BEFORE_MEASUREMENT = 0.4
_PART_WAIT_SECONDS = 60.0
_MEASUREMENT_WAIT_SECONDS = 15.0


def find_disturbance(own_lab: str | None, *, wait: bool) -> str:
    """Return why the machine is not quiet, or nothing. With ``wait``, busy processors get a minute to become idle."""
    if other_labs := sorted(running_labs() - {own_lab}):
        return f"other labs run: {', '.join(other_labs)}"
    os.sync()
    if within(_PART_WAIT_SECONDS if wait else 0, lambda: busy_share(3) <= _BUSY_BEFORE_PART):
        return ""
    return f"the processors are more than {_BUSY_BEFORE_PART:.0%} busy"


def wait_until_idle() -> None:
    """Wait until what prepared a measurement has ended; on a machine that stays busy, the load average shows it."""
    os.sync()
    within(_MEASUREMENT_WAIT_SECONDS, lambda: busy_share(0.5) <= _BUSY_BEFORE_MEASUREMENT)


def running_labs() -> set[str]:
    """Return the names of the labs that have processes, wherever their directories are."""
    names: set[str] = set()
    for tree in cgroups.hierarchies():
        names.update(path.name for path in (tree.path / CGROUP_ROOT).glob("*/"))
    return {name for name in names if cgroups.members(f"{CGROUP_ROOT}/{name}")}


def busy_share(seconds: float) -> float:
    """Return the share of the next ``seconds`` in which the processors work or wait for a disk."""
    idle_before, total_before = _read_ticks()
    time.sleep(seconds)
    idle, total = _read_ticks()
    return 1 - (idle - idle_before) / (total - total_before)


def _read_ticks() -> tuple[int, int]:
    columns = [int(word) for word in Path("/proc/stat").read_text(encoding="utf-8").split()[1:9]]
    return columns[3], sum(columns)
