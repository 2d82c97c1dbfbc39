"""Find the clients of the etcd member on this host, other than the API server."""

import glob
import os
import re
from typing import Iterator, List, Set

from scaler.host.common import ESTABLISHED, MAX_CONFIG_BYTES, Json, Socket, processes, read_bytes, sockets
from scaler.host.read.files import PATH, uncommented

# Where programs are started from time to time.
SCHEDULES = (
    "/etc/crontab",
    "/etc/cron.*/*",
    "/var/spool/cron/*",
    "/var/spool/cron/crontabs/*",
    "/etc/systemd/system/*.service",
)
_OWN = ("etcd", "kube-apiserver")


def read(ports: List[int], pattern: str, own_files: List[str], *, with_loopback: bool) -> Json:
    """Return the clients that are connected to ``ports``, and the scheduled files that match ``pattern``.

    These are the local ``programs``, the ``addresses`` of other hosts and pods, and the ``files``.
    """
    every = list(sockets(ESTABLISHED))
    local_ends = {(each.address, each.port) for each in every}
    incoming = [each for each in every if each.port in ports]
    outgoing = {each.name for each in every if _is_client(each, incoming, with_loopback=with_loopback)}
    programs = {
        each.unit() or each.name
        for each in processes()
        if each.name not in _OWN and not outgoing.isdisjoint(each.open_files())
    }
    return {
        "programs": sorted(programs),
        "addresses": sorted({each.peer for each in incoming if (each.peer, each.peer_port) not in local_ends}),
        "files": sorted(set(_matching_files(pattern, set(own_files)))),
    }


def _is_client(socket: Socket, incoming: List[Socket], *, with_loopback: bool) -> bool:
    if not with_loopback and (socket.peer.startswith("127.") or socket.peer == "::1"):
        return False
    return any((each.peer, each.peer_port) == (socket.address, socket.port) for each in incoming)


def _matching_files(pattern: str, skipped: Set[str]) -> Iterator[str]:
    """Yield each schedule that matches ``pattern``, and each such script or file of settings that one names."""
    for schedule in (path for each in SCHEDULES for path in glob.glob(each) if path not in skipped):
        for path in (schedule, *PATH.findall(_text_of(schedule))):
            if path not in skipped and re.search(pattern, _text_of(path)):
                yield path


def _text_of(path: str) -> str:
    """Return the lines of a text file that are no comments; nothing for any other path."""
    if not os.path.isfile(path) or path.startswith(("/proc/", "/sys/", "/var/log/")):
        return ""
    content = read_bytes(path, MAX_CONFIG_BYTES)
    return "" if b"\0" in content else uncommented(content.decode("latin-1"))
