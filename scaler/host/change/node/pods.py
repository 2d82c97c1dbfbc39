"""Terminate pods in place of a kubelet that is broken."""

import contextlib
import os
import re
import signal
from typing import Dict, List

from scaler.host.common import Json, read_text
from scaler.host.programs import run

PROCESSES = "/proc"


def terminate(signals: Dict[str, str]) -> Json:
    """Send TERM, KILL or no signal to each pod, by UID; return as ``ended`` the pods without processes and mounts."""
    ended = []
    for uid, name in signals.items():
        parents = _processes_of(uid)
        if parents:
            _send_signal(name, parents)
        elif _unmount_volumes(uid):
            ended.append(uid)
    return {"ended": ended}


def _processes_of(uid: str) -> Dict[int, int]:
    """Return the parent of each process in the cgroup of a pod, without zombies."""
    parents = {}
    for pid in filter(str.isdigit, os.listdir(PROCESSES)):
        # The cgroup driver systemd writes the UID with underscores.
        cgroup = read_text(os.path.join(PROCESSES, pid, "cgroup")).replace("_", "-")
        if "pod" + uid not in cgroup:
            continue
        status = dict(re.findall(r"(?m)^(State|PPid):\s(\S+)", read_text(os.path.join(PROCESSES, pid, "status"))))
        if status.get("State", "Z") != "Z":
            parents[int(pid)] = int(status["PPid"])
    return parents


def _send_signal(name: str, parents: Dict[int, int]) -> None:
    """Signal the processes of a pod; as by the kubelet, SIGTERM goes only to main processes."""
    for pid, parent in parents.items():
        with contextlib.suppress(OSError):
            if name == "KILL":
                os.kill(pid, signal.SIGKILL)
            elif name == "TERM" and parent not in parents:
                os.kill(pid, signal.SIGTERM)


def _unmount_volumes(uid: str) -> bool:
    """Flush and unmount the volumes of a pod, the innermost first; return whether none is left."""
    directory = "/pods/%s/" % uid
    mount_points = [line.split(" ")[1] for line in _mounts()]
    for path in sorted(mount_points, reverse=True):
        if directory in path:
            run(["sync", "--file-system", path])
            run(["umount", path])
    return not any(directory in line for line in _mounts())


def _mounts() -> List[str]:
    with open(PROCESSES + "/mounts", "rb") as file:
        return [os.fsdecode(line) for line in file]
