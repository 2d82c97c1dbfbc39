"""Read the worker processes of HAProxy, nginx and Keepalived."""

import glob
import re
import signal
from typing import Dict, Set

from scaler.host.common import Process, last, read_text


def is_running(pid: str) -> bool:
    return bool(_status(pid))


def children(master: str) -> Set[str]:
    """Return the running children of a process."""
    pids = [path.rpartition("/")[2] for path in glob.glob("/proc/[0-9]*")] if is_running(master) else []
    return {pid for pid in pids if _status(pid).get("PPid") == master}


def serving(master: str) -> Set[str]:
    """Return the workers of HAProxy or nginx that have completed their start."""
    return set(filter(_has_started, _workers(master)))


def has_reload_failed(master: Process) -> bool:
    """Return whether the last reload of HAProxy has failed; the master executes itself again for each reload."""
    if "HAPROXY_MWORKER_WAIT_ONLY" in master.environment():
        # Up to 2.4, it enters this mode only after a failure. 2.5 to 3.0 always do, and count the failures.
        failures = re.search(r"(?s)\btype=m\b.*?\bfailedreloads=(\d+)", master.read("environ"))
        return not failures or failures.group(1) != "0"
    # Its arguments name the workers that the reload was to stop.
    former = last(re.findall(r" -s[ft]((?: \d+)+)", " ".join(master.argv))).split()
    workers = _workers(master.pid)
    return _has_started(master.pid) and bool(workers) and workers.issubset(former)


def _workers(master: str) -> Set[str]:
    """Return the children that run the master's program: HAProxy starts others even if a reload fails."""
    name = _status(master).get("Name")
    return {pid for pid in children(master) if _status(pid).get("Name") == name}


def _has_started(pid: str) -> bool:
    """Return whether a process accepts SIGUSR1, which is blocked during a reload in the master and in new workers.

    From HAProxy 3.1 on, the new worker itself reads the file and binds the addresses, which can fail after seconds.
    It unblocks its signals last, just before it accepts connections.
    """
    status = _status(pid)
    return bool(status) and not int(status["SigBlk"], 16) & (1 << (signal.SIGUSR1 - 1))


def _status(pid: str) -> Dict[str, str]:
    """Return the fields of /proc/PID/status; empty if the process has exited."""
    status = dict(re.findall(r"(?m)^(\w+):\t(.*)", read_text("/proc/%s/status" % pid)))
    return {} if status.get("State", "").startswith("Z") else status
