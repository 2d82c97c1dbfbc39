"""The cgroups of a host: v1, hybrid or v2, like on this machine. They also show which processes belong to the host."""

from __future__ import annotations

import contextlib
import os
import signal
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local import process
from scaler.lab.tools import wait_until

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

# Short, so that a host that has used up its CPU quota waits only for milliseconds.
_PERIOD_US = 10_000
# The CPU weight of the lab as a whole in v1 and v2: 16 times that of another program. The kernel's threads that write
# the hosts' disks are such programs. With a much higher weight they starve, and etcd's fsync takes up to 0.2 s.
_WEIGHTS = {"cpu.shares": 16 * 1024, "cpu.weight": 16 * 100}
_V2_CONTROLLERS = ("cpu", "cpuset", "io", "memory", "pids")


@dataclass(frozen=True)
class Hierarchy:
    """One mounted cgroup tree."""

    path: Path
    v2: bool


def parse_mounts(text: str) -> tuple[Hierarchy, ...]:
    """Find the cgroup trees in the text of /proc/mounts."""
    found: dict[Path, Hierarchy] = {}
    for line in text.splitlines():
        _, point, kind = line.split()[:3]
        if kind in {"cgroup", "cgroup2"} and point.startswith("/sys/fs/cgroup"):
            found[Path(point)] = Hierarchy(Path(point), v2=kind == "cgroup2")
    return tuple(found.values())


def hierarchies() -> tuple[Hierarchy, ...]:
    """Find all cgroup trees of this machine."""
    return parse_mounts(Path("/proc/self/mounts").read_text())


def unified() -> bool:
    """Return whether this machine has only cgroup v2. A host gets the same layout as its machine."""
    return all(tree.v2 for tree in hierarchies())


def make(cgroup: str) -> list[Path]:
    """Create ``cgroup`` in every tree. A PID written to each of the returned files moves that process there."""
    only_v2 = unified()
    entries = []
    for tree in hierarchies():
        parent = tree.path
        for part in Path(cgroup).parts:
            here = parent / part
            if only_v2:
                for controller in _V2_CONTROLLERS:
                    # A controller that this machine lacks or does not delegate is not available to the host.
                    with contextlib.suppress(OSError):
                        (parent / "cgroup.subtree_control").write_text(f"+{controller}")
            here.mkdir(exist_ok=True)
            # A new v1 cpuset is empty and accepts no process until it has processors and memory nodes.
            for name in ("cpuset.cpus", "cpuset.mems"):
                if not tree.v2 and (here / name).exists() and not (here / name).read_text().strip():
                    (here / name).write_text((parent / name).read_text())
            parent = here
        _weigh(tree.path / part for part in list(Path(cgroup).parents)[:-1])
        _limit(parent)
        entries.append(parent / "cgroup.procs")
    return entries


def _weigh(above: Iterable[Path]) -> None:
    """Give the hosts more CPU weight than other programs, so that the Ansible controller does not slow them.

    Without it, all hosts of a lab together have the weight of one program outside, such as one of Ansible's forks.
    """
    for directory in above:
        _write(directory, _WEIGHTS)


def _limit(host: Path) -> None:
    """Limit a host to half of the machine's processors, so that a starting control plane cannot starve other hosts."""
    quota = max(1, (os.cpu_count() or 1) // 2) * _PERIOD_US
    _write(host, {"cpu.max": f"{quota} {_PERIOD_US}", "cpu.cfs_period_us": _PERIOD_US, "cpu.cfs_quota_us": quota})


def remove_cpu_limit(cgroup: str) -> None:
    """Let a host use all processors. With cgroup v1, no container starts whose limit is above that of its host."""
    for tree in hierarchies():
        _write(tree.path / cgroup, {"cpu.max": "max", "cpu.cfs_quota_us": -1})


def _write(directory: Path, settings: Mapping[str, object]) -> None:
    for name, value in settings.items():
        if (directory / name).exists():
            # This machine's own limits may not allow the value. Then the host has no such limit.
            with contextlib.suppress(OSError):
                (directory / name).write_text(str(value))


def members(cgroup: str) -> set[int]:
    """Return every process in ``cgroup`` or below it, in any tree."""
    pids: set[int] = set()
    for tree in hierarchies():
        for directory, _, _ in os.walk(tree.path / cgroup):
            # The cgroup may be removed while it is read. Then it has no processes.
            with contextlib.suppress(OSError):
                pids.update(int(pid) for pid in (Path(directory) / "cgroup.procs").read_text().split())
    return pids


def holds(cgroup: str, pid: int) -> bool:
    """Return whether ``pid`` is in ``cgroup`` or below it now."""
    try:
        lines = Path(f"/proc/{pid}/cgroup").read_text().splitlines()
    except OSError:
        return False
    return any(f"{line.split(':', 2)[2]}/".startswith(f"/{cgroup}/") for line in lines)


def send(cgroup: str, pid: int, number: int) -> None:
    """Send a signal to ``pid`` if that process is still in ``cgroup``."""
    with contextlib.suppress(ProcessLookupError):
        process.send_if(pid, number, lambda: holds(cgroup, pid))


def kill(cgroup: str, *, timeout: float = 30) -> None:
    """Kill all processes in ``cgroup``, including those that start in the meantime."""

    def empty() -> bool:
        pids = members(cgroup)
        for pid in pids:
            send(cgroup, pid, signal.SIGKILL)
        return not pids

    wait_until(empty, f"the processes of {cgroup} end", timeout=timeout)


def remove(cgroup: str) -> None:
    """Remove ``cgroup`` and everything below it from every tree. It must have no processes."""

    def all_removed() -> bool:
        for tree in hierarchies():
            for directory, _, _ in os.walk(tree.path / cgroup, topdown=False):
                # The last process may still be exiting. Then try again.
                with contextlib.suppress(OSError):
                    Path(directory).rmdir()
        return not any((tree.path / cgroup).exists() for tree in hierarchies())

    wait_until(all_removed, f"cgroup {cgroup} is removed", timeout=10)


def remove_if_empty(cgroup: str) -> None:
    """Remove ``cgroup`` unless another lab has a cgroup below it."""
    for tree in hierarchies():
        with contextlib.suppress(OSError):
            (tree.path / cgroup).rmdir()
