"""Runs on a host by its own Python (3.6 and later, standard library only): its clients of API servers, as JSON.

It reads, it changes nothing. Its one argument is JSON: the ``servers`` (addresses) to which connections are wanted, and
the ``places`` to search for kubeconfigs. Of a kubeconfig only scheme, host and port of its servers leave the host; of a
process only its name.
"""

import glob
import ipaddress
import json
import os
import re
import socket
import stat
import struct
import sys
import threading
import time

API_PORT = 6443
LARGEST = 1 << 20
# Limits for each place that is searched.
DEPTH, FILES = 3, 2000
# A home directory on NFS or a name server may never answer.
SECONDS = 6.0
SKIPPED = ("pods", "plugins", "cache", "http-cache", "volumes")
COMMENT = re.compile(r"(^|\s)#.*", re.MULTILINE)
CLUSTERS = re.compile(r"\bclusters[\"']?\s*:")
SERVER = re.compile(
    r"(?<![\w-])server[\"']?\s*:\s*[\"']?(https?://)?(?:[^\s/\"']*@)?(\[[0-9a-f:.]+\]|[a-z0-9._-]+)(:[0-9]+)?",
    re.IGNORECASE | re.ASCII,
)
NAMED = re.compile(r"kube_?config\w*[\"']?\s*[:=]\s*[\"']?(/[^\s\"',}]+)", re.IGNORECASE)


def of_proc(path):
    try:
        with open(path, "rb") as file:
            return file.read().decode(errors="replace")
    except OSError:
        return ""


def link(path):
    try:
        return os.readlink(path)
    except OSError:
        return ""


def address_of(text):
    """Return address and port; the kernel prints an address as 32-bit numbers of this machine's byte order."""
    address, _, port = text.partition(":")
    words = [int(address[at : at + 8], 16) for at in range(0, len(address), 8)]
    found = ipaddress.ip_address(struct.pack("=%dI" % len(words), *words))
    return str(getattr(found, "ipv4_mapped", None) or found), int(port, 16)


def established(pid):
    """Yield the local end, the remote end and the name of each TCP connection in the network of a process."""
    for table in ("tcp", "tcp6"):
        for line in of_proc("/proc/%s/net/%s" % (pid, table)).splitlines()[1:]:
            words = line.split()
            if words[3] == "01":
                yield address_of(words[1]), address_of(words[2]), "socket:[%s]" % words[9]


def program(pid, argv):
    """Return the name of a process, its unit, and whether it is in a pod."""
    groups = of_proc("/proc/%s/cgroup" % pid)
    units = re.findall(r"/([^/\n]+\.service)", groups)
    # nginx keeps its title, "nginx: worker process", whatever its file is called.
    name = os.path.basename((argv[0].split() or [""])[0]).rstrip(":")
    return {"name": name, "unit": units[-1] if units else "", "in_pod": "/kubepods" in groups}


def connected(processes, servers, port):
    """Return the programs with a connection to one of ``servers``, and this host's addresses in all connections.

    The socket of a pod that uses a Service has the Service's address, so such a pod is left out.
    """
    networks = {link("/proc/%s/ns/net" % pid): pid for pid in processes}
    every = [each for pid in networks.values() for each in established(pid)]
    wanted = {name: remote[0] for _, remote, name in every if remote[0] in servers and remote[1] == port}
    found = []
    for pid in processes if wanted else ():
        used = {wanted.get(link(path)) for path in glob.glob("/proc/%s/fd/*" % pid)} - {None}
        found += [{"server": server, "program": program(pid, processes[pid])} for server in sorted(used)]
    return found, {local[0] for local, _, _ in every}


def source_for(server):
    """Return the address from which this host, and a pod behind its NAT, reaches ``server``; no packet is sent."""
    try:
        with socket.socket(socket.AF_INET6 if ":" in server else socket.AF_INET, socket.SOCK_DGRAM) as probe:
            probe.connect((server, API_PORT))
            return probe.getsockname()[0]
    except OSError:
        return ""


def named_by(pid, argv):
    """Yield the paths that a process names in its arguments or in $KUBECONFIG."""
    variables = of_proc("/proc/%s/environ" % pid).split("\0")
    paths = [path for each in variables if each.startswith("KUBECONFIG=") for path in each[11:].split(":")]
    # A kubelet uses its bootstrap kubeconfig only to join.
    words = re.sub(r"--bootstrap-kubeconfig[=\0][^\0]*", "", "\0".join(argv[1:])).split("\0")
    for word in [*paths, *(word.rpartition("=")[2] for word in words)]:
        if word and not word.startswith("-"):
            yield os.path.normpath(os.path.join(link("/proc/%s/cwd" % pid), word))


def below(place):
    """Yield ``place`` if it is a file, else the files below it."""
    yield place
    count = 0
    for directory, names, files in os.walk(place):
        deep = directory[len(place) :].count("/") >= DEPTH
        names[:] = [] if deep else sorted(name for name in names if name not in SKIPPED)
        for name in sorted(files):
            count += 1
            if count > FILES:
                return
            yield os.path.join(directory, name)


def expanded(pattern):
    """Return the paths that match ``pattern``, in which ~ is the home directory of any user."""
    if not pattern.startswith("~/"):
        return sorted(glob.glob(pattern))
    users = [line.split(":") for line in of_proc("/etc/passwd").splitlines()]
    homes = {"/root", *glob.glob("/home/*"), *(fields[5] for fields in users if len(fields) > 5 and fields[5])}
    return [path for home in sorted(homes) for path in glob.glob(os.path.join(glob.escape(home), pattern[2:]))]


class Kubeconfigs:
    """The kubeconfigs that were found so far; a file with several paths is read once."""

    def __init__(self):
        self.found, self.named, self.addresses = {}, {}, {}
        self.lookups = []

    def search(self, processes, places):
        for pid, argv in processes.items():
            root = "/proc/%s/root" % pid
            for path in named_by(pid, argv):
                for inner in self.add(root, path, pid, argv):
                    self.add(root, inner, pid, argv)
        for path in (path for pattern in places for place in expanded(pattern) for path in below(place)):
            self.add("", path)

    def add(self, root, path, pid="", argv=()):
        """Record the file if it is a kubeconfig; return the kubeconfigs that it names."""
        try:
            about = os.stat(root + path)
            if not (stat.S_ISREG(about.st_mode) and 0 < about.st_size <= LARGEST):
                return []
        except (OSError, ValueError):
            return []
        key = about.st_dev, about.st_ino
        if key not in self.named:
            text = "" if path.startswith(("/proc/", "/sys/")) else COMMENT.sub("", of_proc(root + path))
            self.named[key] = NAMED.findall(text)
            servers = SERVER.findall(text) if CLUSTERS.search(text) and "\0" not in text else []
            if servers:
                urls = [(scheme or "https://") + host + port for scheme, host, port in servers]
                self.found[key] = {"paths": [], "servers": urls, "programs": []}
            for _, host, _ in servers:
                self.resolve(host.strip("[]").lower())
        if key in self.found:
            self.found[key]["paths"].append(path)
            self.found[key]["programs"] += [program(pid, argv)] if pid else []
        return self.named[key]

    def resolve(self, name):
        """Start to look up ``name`` as the programs of this host do."""

        def look_up():
            try:
                self.addresses[name] = sorted({each[4][0] for each in socket.getaddrinfo(name, None)})
            except (OSError, ValueError):
                pass

        if name not in self.addresses:
            self.addresses[name] = []
            self.lookups.append(started(look_up))


def started(work, *arguments):
    thread = threading.Thread(target=work, args=arguments, daemon=True)
    thread.start()
    return thread


def api_port(processes):
    """Return the port of this host's API server; None if none runs."""
    for argv in processes.values():
        if os.path.basename(argv[0]) == "kube-apiserver":
            return int((re.findall(r"--secure-port[= ](\d+)", " ".join(argv)) or [API_PORT])[-1])
    return None


def main():
    request = json.loads(sys.argv[1])
    pids = [pid for pid in os.listdir("/proc") if pid.isdigit() and int(pid) != os.getpid()]
    commands = {pid: [word for word in of_proc("/proc/%s/cmdline" % pid).split("\0") if word] for pid in pids}
    processes = {pid: argv for pid, argv in commands.items() if argv}
    port = api_port(processes)
    incoming = {(local[0], remote[0]) for local, remote, _ in established("self") if local[1] == port}
    outgoing, own = connected(processes, request["servers"], request["port"])
    files, end = Kubeconfigs(), time.monotonic() + SECONDS
    search = started(files.search, processes, request["places"])
    search.join(SECONDS)
    for lookup in list(files.lookups):
        lookup.join(max(0.0, end - time.monotonic()))
    answer = {
        "api_port": port,
        "incoming": sorted(incoming),
        "outgoing": outgoing,
        "addresses": sorted(own.union(map(source_for, request["servers"])) - {""}),
        "kubeconfigs": [each for each in list(files.found.values()) if each["paths"]],
        "resolved": dict(files.addresses),
        "complete": not any(thread.is_alive() for thread in [search, *files.lookups]),
    }
    print(json.dumps(answer), flush=True)
    # Do not wait for a thread that hangs.
    os._exit(0)


main()
