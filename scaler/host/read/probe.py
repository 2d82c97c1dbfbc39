"""Read the facts of a new host for preflight."""

import base64
import contextlib
import gzip
import os
import platform
import re
import shutil
import socket
import stat
import time
from typing import Any, Dict, List, Set, Tuple

from scaler.host.common import (
    SYSTEM_PATH,
    Json,
    claims,
    digest,
    output,
    ports,
    processes,
    read_text,
    server_version,
)
from scaler.host.disk import NO_DATA, STAGED
from scaler.host.interfaces import SERVICE_INTERFACES
from scaler.host.read.boot import read as read_boot
from scaler.host.read.network.packet_filter import read as read_packet_filter
from scaler.host.read.node.containerd import read as read_containerd
from scaler.host.read.node.setup import read_new as read_setup
from scaler.host.read.services import read as read_services
from scaler.host.read.system import read as read_system
from scaler.host.timeouts import limit_text, scaled
from scaler.host.tls import RefusedCertificateError, connect


def text(path: str) -> str:
    return read_text(path).strip()


def sysctl(name: str) -> str:
    """Return a kernel setting's value, or why it cannot be set: absent, or read-only."""
    path = "/proc/sys/" + name.replace(".", "/")
    if not os.path.exists(path):
        return "absent"
    if os.statvfs(path).f_flag & os.ST_RDONLY or not os.access(path, os.W_OK):
        return "read-only"
    return text(path)


def space(path: str) -> Json:
    """Return free space and writability of the nearest existing directory at or above path."""
    directory, dangling = path, ""
    while not os.path.isdir(directory):
        if os.path.islink(directory) and not os.path.exists(directory):
            dangling = "%s -> %s" % (directory, os.readlink(directory))
        directory = os.path.dirname(directory)
    disk = os.statvfs(directory)
    return {
        "path": path,
        "dangling": dangling,
        "size": disk.f_blocks * disk.f_frsize,
        "inodes": disk.f_files,
        "free_inodes": disk.f_favail,
        "noexec": bool(disk.f_flag & os.ST_NOEXEC),
        "mount_point": output("findmnt", "--first-only", "-no", "TARGET", "--target", directory).strip(),
        "volatile": output("stat", "--file-system", "--format=%T", directory).strip() in ("tmpfs", "ramfs"),
        "closed": inaccessible_directory(path),
        "free": disk.f_bavail * disk.f_frsize,
        "writable": not disk.f_flag & os.ST_RDONLY and os.access(directory, os.W_OK),
    }


def inaccessible_directory(path: str) -> str:
    """Return a directory at or above ``path`` that the user etcd cannot enter; empty if there is none.

    /var/lib/etcd itself is skipped, because that user will own it.
    """
    directory = os.path.realpath(path)
    directory = os.path.dirname(directory) if path == "/var/lib/etcd" else directory
    while directory != "/":
        if os.path.isdir(directory) and not os.stat(directory).st_mode & stat.S_IXOTH:
            if not output("runuser", "-u", "etcd", "--", "ls", "-d", directory + "/."):
                return directory
        directory = os.path.dirname(directory)
    return ""


def reach(endpoint: str, ca: str, name: str = "", address: str = "") -> Dict[str, str]:
    """Return the result of a TLS handshake with endpoint, whose certificate must be from the cluster's CA.

    The certificate must have ``name``, or else the endpoint's host. The join will append ``address`` for that host to
    /etc/hosts, where an existing line comes first.
    """
    host, _, port = endpoint.rpartition(":")
    host = host.strip("[]")
    if not address or host.lower() in re.sub("#.*", "", text("/etc/hosts")).lower().split():
        address = host
    try:
        with connect(address, int(port), 5, name=name or host, ca=ca) as connection:
            connection.settimeout(scaled(2))
            version = str(server_version(connection).get("gitVersion", "")).lstrip("v")
    except socket.timeout:
        return {"endpoint": endpoint, "error": "timed out after " + limit_text(5)}
    except RefusedCertificateError as e:
        return {"endpoint": endpoint, "error": e.why, "remedy": e.remedy}
    except (OSError, ValueError) as e:
        return {"endpoint": endpoint, "error": str(e) or type(e).__name__}
    return {"endpoint": endpoint, "error": "", "version": version}


def cgroups() -> Tuple[int, List[str]]:
    """Return the version of the cgroup hierarchy that containers would use, and its controllers."""
    if os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
        return 2, text("/sys/fs/cgroup/cgroup.controllers").split()
    lines = [line.split("\t") for line in text("/proc/cgroups").splitlines()[1:]]
    return 1, [words[0] for words in lines if words[-1] == "1"]


def module_names(index: str) -> Set[str]:
    """Return the modules in a file like modules.dep."""
    return {os.path.basename(line.split(":")[0]).split(".")[0].replace("-", "_") for line in index.splitlines()}


def uninstalled_modules(names: List[str]) -> List[str]:
    """Return those of ``names`` that were built for the running kernel, but are in a package that the host lacks."""
    index = "/lib/modules/%s/modules." % platform.release()
    uninstalled = module_names(text(index + "order")) - module_names(text(index + "dep"))
    return [name for name in names if name in uninstalled]


def kernel_modules(symbols: Dict[str, str]) -> Dict[str, str]:
    """Return "there", "absent" or "unknown" for each kernel module; ``symbols`` has their CONFIG_ names.

    A module is there if it is built into the kernel, is loaded, or can be loaded from /lib/modules.
    """
    release = platform.release()
    settings = text("/boot/config-" + release)
    with contextlib.suppress(OSError, EOFError), gzip.open("/proc/config.gz", "rt") as file:
        settings = file.read()
    built_in = set(re.findall(r"^CONFIG_(\w+)=y$", settings, re.MULTILINE))
    listed = "/lib/modules/%s/modules." % release
    loadable = "" if text("/proc/sys/kernel/modules_disabled") == "1" else text(listed + "dep")
    files = text(listed + "builtin") + "\n" + loadable
    names = module_names(files)
    states = {}
    for name, symbol in symbols.items():
        there = symbol in built_in or name in names or os.path.isdir("/sys/module/" + name)
        known = bool(settings) or os.path.exists(listed + "dep")
        states[name] = "there" if there else "absent" if known else "unknown"
    return states


def links() -> List[Json]:
    """Return every interface with its MTU and addresses, except the pods' interfaces."""
    # The ip of CentOS 7 has no JSON output.
    addresses = re.findall(r"(?m)^(\d+): \S+\s+inet6? ([^/\s]+)(?: peer [^/\s]+)?(/\d+)", output("ip", "-o", "addr"))
    pods = ("cni", "veth", "kube-", "cali", "lxc", *SERVICE_INTERFACES)
    return [
        {"name": name, "mtu": int(mtu), "addresses": [address + bits for at, address, bits in addresses if at == index]}
        for index, name, mtu in re.findall(r"(?m)^(\d+): ([^@:\s]+)\S* <\S*> mtu (\d+)", output("ip", "-o", "link"))
        if not name.startswith(pods)
    ]


def own_addresses() -> List[str]:
    """Return the host's addresses, without those of Services."""
    rows = [line.split() for line in output("ip", "-o", "addr", "show").splitlines()]
    return [row[3].split("/")[0] for row in rows if row[1] not in SERVICE_INTERFACES]


def has_data(path: str) -> bool:
    """Return whether ``path`` is a file or contains data; placeholders of file systems and packages do not count."""
    for _, directories, files in os.walk(path):
        directories[:] = [name for name in directories if name not in NO_DATA]
        in_place = {name for name in files if not name.endswith(STAGED)}
        if in_place - NO_DATA or "member" in directories:
            return True
    return os.path.isfile(path)


def docker() -> Json:
    """Read Docker's version, cgroup driver and number of containers; a request to its socket could start Docker."""
    shims = [each for each in processes() if each.name.startswith("containerd-shim") and "moby" in each.argv]
    return {
        "version": "".join(re.findall(r"Docker version ([^\s,]+)", output("dockerd", "--version"))),
        "cgroup_driver": "".join(re.findall(r"native\.cgroupdriver=(\w+)", text("/etc/docker/daemon.json"))[-1:]),
        "containers": len(shims),
    }


def read(**request: Any) -> Json:
    """Return the host's facts for a ``request`` that ``preflight.probe.request`` has built."""
    version, controllers = cgroups()
    own = [
        n for n in os.listdir("/sys/class/net") if n != "lo" and not n.startswith(("cni", "veth", "kube-", "docker"))
    ]
    containerd, receipts = shutil.which("containerd", path=SYSTEM_PATH), claims()
    ca = base64.b64decode(request["ca"]).decode()
    targets = request.get("targets", {})
    return {
        "hostname": socket.gethostname(),
        "calico_name": text("/var/lib/calico/nodename"),
        "machine_id": text("/etc/machine-id"),
        "product_uuid": text("/sys/class/dmi/id/product_uuid").lower(),
        "macs": sorted(text("/sys/class/net/%s/address" % name) for name in own),
        "addresses": own_addresses(),
        "arch": platform.machine(),
        "kernel": platform.release(),
        "systemd": os.path.isdir("/run/systemd/system"),
        "cgroup": version,
        "controllers": controllers,
        "swaps": [line.split()[0] for line in text("/proc/swaps").splitlines()[1:]],
        "filesystems": [line.split()[-1] for line in text("/proc/filesystems").splitlines()],
        "sysctls": {name: sysctl(name) for name in request["sysctls"]},
        "listeners": [{"port": port, "process": name or "?"} for port, name in ports().items()],
        "spaces": [space(path) for path in request["spaces"]],
        "leftovers": [path for path in request["leftovers"] if has_data(path)],
        "ca_digest": digest(request["ca_file"]),
        "receipt": next(filter(None, map(receipts.get, ("worker", "master", "etcd"))), {}),
        "containerd": (output(containerd, "--version") + " ? ? ?").split()[2] if containerd else "",
        "containerd_in_place": read_containerd(**request["containerd"]),
        "docker": docker(),
        "firewall": read_packet_filter(),
        "routes": [
            # Calico leaves "blackhole 10.244.1.0/26".
            re.sub("^(blackhole|unreachable|prohibit) ", "", line).split()[0]
            for line in output("ip", "route", "show", "table", "all").splitlines()
            if line
        ],
        "reach": [reach(endpoint, ca, **targets.get(endpoint, {})) for endpoint in request["endpoints"]],
        "resolv_conf": os.path.exists("/etc/resolv.conf"),
        "files": [path for path in request["files"] if os.path.exists(path)],
        "nft": re.sub(r"^nftables v| .*", "", output("nft", "--version")),
        "modules": kernel_modules(request["modules"]),
        "uninstalled_modules": uninstalled_modules(request.get("further_modules", [])),
        "programs": [name for name in request["programs"] if shutil.which(name, path=SYSTEM_PATH)],
        "links": links(),
        "setup": read_setup(request.get("resolv_confs", [])),
        "active": [name for name in request["units"] if output("systemctl", "is-active", name) == "active\n"],
        "time": time.time(),
        **read_boot(request["sysctls"]),
        **read_services(request),
        **read_system(balancers=request["balancers"], joins=True),
    }
