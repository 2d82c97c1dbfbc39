"""Read a host's kubeconfigs and its connections to API servers.

No credential leaves the host: a kubeconfig is reported by its paths and the scheme, host and port of its servers, and a
process by its name and unit.
"""

import contextlib
import glob
import os
import re
import socket
import stat
import threading
import time
from typing import Callable, Dict, Iterator, List, Optional, Set, Tuple

from scaler.host.common import (
    ESTABLISHED,
    MAX_CONFIG_BYTES,
    SKIPPED_DIRECTORIES,
    Json,
    Process,
    components,
    flag,
    link,
    processes,
    read_text,
    sockets,
)
from scaler.host.timeouts import scaled

API_PORT = 6443
# The maximum depth and number of files for each directory that is searched.
MAX_DEPTH, MAX_FILES = 3, 2000
# A home directory on NFS or a name server may never answer.
SECONDS = 6.0
COMMENT = re.compile(r"(^|\s)#.*", re.MULTILINE)
CLUSTERS = re.compile(r"\bclusters[\"']?\s*:")
SERVER = re.compile(
    r"(?<![\w-])server[\"']?\s*:\s*[\"']?(https?://)?(?:[^\s/\"']*@)?(\[[0-9a-f:.]+\]|[a-z0-9._-]+)(:[0-9]+)?",
    re.IGNORECASE | re.ASCII,
)
KUBECONFIG_PATH = re.compile(r"kube_?config\w*[\"']?\s*[:=]\s*[\"']?(/[^\s\"',}]+)", re.IGNORECASE)


def program(process: Process) -> Json:
    return {"name": process.name, "unit": process.unit(), "in_pod": process.in_pod()}


def outgoing_connections(running: List[Process], servers: List[str], port: int) -> Tuple[List[Json], Set[str]]:
    """Return the programs with a connection to one of ``servers``, and this host's addresses in all connections.

    The socket of a pod that uses a Service has the Service's address, so such a pod is left out.
    """
    networks = {each.namespace("net"): each.pid for each in running}
    every = [each for pid in networks.values() for each in sockets(ESTABLISHED, pid)]
    wanted = {each.name: each.peer for each in every if each.peer in servers and each.peer_port == port}
    connections = []
    for process in running if wanted else ():
        used = {wanted[name] for name in process.open_files() if name in wanted}
        connections += [{"server": server, "program": program(process)} for server in sorted(used)]
    return connections, {each.address for each in every}


def source_address(server: str) -> str:
    """Return the address from which this host, and a pod behind its NAT, reaches ``server``; no packet is sent."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((server, API_PORT))
            return str(probe.getsockname()[0])
    except OSError:
        return ""


def referenced_paths(process: Process) -> Iterator[str]:
    """Yield each argument of a process and each entry of its $KUBECONFIG as an absolute path, which may not exist."""
    paths = process.environment().get("KUBECONFIG", "").split(":")
    # A kubelet uses its bootstrap kubeconfig only to join.
    words = re.sub(r"--bootstrap-kubeconfig[=\0][^\0]*", "", "\0".join(process.argv[1:])).split("\0")
    for word in [*paths, *(word.rpartition("=")[2] for word in words)]:
        if word and not word.startswith("-"):
            yield os.path.normpath(os.path.join(link(process.path + "/cwd"), word))


def walk_files(place: str) -> Iterator[str]:
    """Yield ``place`` itself, then the files below it, within the limits on depth and number."""
    yield place
    count = 0
    for directory, names, files in os.walk(place):
        deep = directory[len(place) :].count("/") >= MAX_DEPTH
        names[:] = [] if deep else sorted(name for name in names if name not in SKIPPED_DIRECTORIES)
        for name in sorted(files):
            count += 1
            if count > MAX_FILES:
                return
            yield os.path.join(directory, name)


def expand_pattern(pattern: str) -> List[str]:
    """Return the paths that match ``pattern``, in which ~ is the home directory of any user."""
    if not pattern.startswith("~/"):
        return sorted(glob.glob(pattern))
    users = [line.split(":") for line in read_text("/etc/passwd").splitlines()]
    homes = {"/root", *glob.glob("/home/*"), *(fields[5] for fields in users if len(fields) > 5 and fields[5])}
    return [path for home in sorted(homes) for path in glob.glob(os.path.join(glob.escape(home), pattern[2:]))]


class Kubeconfigs:
    """The kubeconfigs that were found so far; a file with several paths is read once."""

    def __init__(self) -> None:
        self.by_inode: Dict[Tuple[int, int], Json] = {}
        self.references: Dict[Tuple[int, int], List[str]] = {}
        self.addresses: Dict[str, List[str]] = {}
        self.lookups: List[threading.Thread] = []

    def search(self, running: List[Process], places: List[str]) -> None:
        for process in running:
            for path in referenced_paths(process):
                for inner in self.add(path, process):
                    self.add(inner, process)
        for path in (path for pattern in places for place in expand_pattern(pattern) for path in walk_files(place)):
            self.add(path)

    def add(self, path: str, process: Optional[Process] = None) -> List[str]:
        """Record the file if it is a kubeconfig; return the kubeconfig paths that the file refers to."""
        root = process.path + "/root" if process else ""
        try:
            status = os.stat(root + path)
            if not (stat.S_ISREG(status.st_mode) and 0 < status.st_size <= MAX_CONFIG_BYTES):
                return []
        except (OSError, ValueError):
            return []
        key = status.st_dev, status.st_ino
        if key not in self.references:
            text = "" if path.startswith(("/proc/", "/sys/")) else COMMENT.sub("", read_text(root + path))
            self.references[key] = KUBECONFIG_PATH.findall(text)
            servers = SERVER.findall(text) if CLUSTERS.search(text) and "\0" not in text else []
            if servers:
                urls = [(scheme or "https://") + host + port for scheme, host, port in servers]
                self.by_inode[key] = {"paths": [], "servers": list(dict.fromkeys(urls)), "programs": []}
            for _, host, _ in servers:
                self.resolve(host.strip("[]").lower())
        if key in self.by_inode:
            found = self.by_inode[key]
            if path not in found["paths"]:
                found["paths"].append(path)
            if process:
                found["programs"].append(program(process))
        return self.references[key]

    def resolve(self, name: str) -> None:
        """Start to resolve ``name`` in a thread, with the host's resolver."""

        def look_up() -> None:
            with contextlib.suppress(OSError, ValueError):
                self.addresses[name] = sorted({str(each[4][0]) for each in socket.getaddrinfo(name, None)})

        if name not in self.addresses:
            self.addresses[name] = []
            self.lookups.append(start_thread(look_up))


def start_thread(work: Callable[..., None], *arguments: object) -> threading.Thread:
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def read(servers: List[str], port: int, places: List[str]) -> Json:
    """Read the connections to ``port`` of ``servers`` and to this host's API server, and search ``places``."""
    running = processes()
    own = [each for each in running if each.name == "kube-apiserver"]
    # An API server in a pod counts too: its clients would also lose their connections.
    api = components(own).get("kube-apiserver") or next(iter(own), None)
    api_port = int(flag(api.argv, "secure-port") or API_PORT) if api else None
    incoming = {(each.address, each.peer) for each in sockets(ESTABLISHED) if each.port == api_port}
    outgoing, addresses = outgoing_connections(running, servers, port)
    files, end = Kubeconfigs(), time.monotonic() + scaled(SECONDS)
    search = start_thread(files.search, running, places)
    search.join(scaled(SECONDS))
    for lookup in list(files.lookups):
        lookup.join(max(0.0, end - time.monotonic()))
    return {
        "api_port": api_port,
        "incoming": sorted(incoming),
        "outgoing": outgoing,
        "addresses": sorted(addresses.union(map(source_address, servers)) - {""}),
        "kubeconfigs": [each for each in list(files.by_inode.values()) if each["paths"]],
        "resolved": dict(files.addresses),
        "complete": not any(thread.is_alive() for thread in [search, *files.lookups]),
    }
