"""What runs of Kubernetes' pods on a host ends: containers, processes, networks and mounts. Other containers stay."""

# This runs on hosts: Python 3.6 and its standard library only.

import contextlib
import os
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Iterable, List, Set

from scaler_module import read

from scaler.host.change.files import remove
from scaler.host.programs import run
from scaler.host.timeouts import scaled

MOUNTS = Path("/proc/self/mountinfo")
AT_ONCE = 8


def remove_containers() -> Set[str]:
    """Have containerd end and forget every container of Kubernetes', which takes their mounts and snapshots away.

    Return their IDs.
    """
    found = set()
    for kind, removal in (("tasks", ["tasks", "rm", "--force"]), ("containers", ["containers", "rm"])):
        names = ctr(kind, "ls", "--quiet").split()
        # Each ctr waits until its container has ended.
        with ThreadPoolExecutor(AT_ONCE) as pool:
            list(pool.map(partial(ctr, *removal), names))
        found.update(names)
    return found


def ctr(*argv: str) -> str:
    """Run containerd's own client in Kubernetes' namespace; without one, or without containerd, it says nothing."""
    return run(["ctr", "--namespace", "k8s.io", *argv], timeout=60).stdout


def remove_docker_containers() -> Set[str]:
    """Have Docker remove the containers of pods, which have labels of the kubelet's; return their IDs."""
    listed = ["docker", "ps", "--all", "--quiet", "--no-trunc", "--filter", "label=io.kubernetes.pod.uid"]
    names = run(listed, timeout=60).stdout.split()
    if names:
        run(["docker", "rm", "--force", *names], timeout=120)
    return set(names)


def end_pods() -> None:
    """Kill every process in a pod's cgroup and the shims that would look after it; their networks end with them."""
    deadline = time.monotonic() + scaled(10)
    while of_pods() and time.monotonic() < deadline:
        for pid in of_pods():
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGKILL)
        time.sleep(0.1)
    # The mount keeps a sandbox's network namespace after its processes have ended. The host's end of its link is
    # removed with it. A namespace that has processes belongs to the container of another program.
    used = networks_in_use()
    for namespace in Path("/run/netns").glob("cni-*"):
        if namespace.stat().st_ino not in used:
            unmount([str(namespace)])
            remove(namespace)


def networks_in_use() -> Set[int]:
    """Return the inodes of the network namespaces that have processes."""
    used = set()
    for network in Path("/proc").glob("[0-9]*/ns/net"):
        with contextlib.suppress(OSError):
            used.add(network.stat().st_ino)
    return used


def of_pods() -> List[int]:
    """Return the processes of pods, and the shims of Kubernetes' containers."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            shim = read(process / "comm").strip() == "containerd-shim"
            ours = shim and b"k8s.io" in (process / "cmdline").read_bytes()
            # A process that has ended but was not reaped yet holds no resources.
            ended = read(process / "stat").rpartition(")")[2].split()[0] == "Z"
            if (ours or "kubepods" in read(process / "cgroup")) and not ended:
                found.append(int(process.name))
    return found


def mounts_below(path: Path) -> List[str]:
    """Return every mount point below ``path``, as often as something is mounted there."""
    points = [line.split()[4] for line in read(MOUNTS).splitlines()]
    names = [re.sub(r"\\([0-7]{3})", lambda code: chr(int(code[1], 8)), point) for point in points]
    return [name for name in names if name.startswith(f"{path}/")]


def unmount(points: Iterable[str]) -> None:
    """Unmount ``points``, the innermost first; one that is in use goes once it is not."""
    for point in sorted(points, reverse=True):
        run(["umount", "-l", point])
