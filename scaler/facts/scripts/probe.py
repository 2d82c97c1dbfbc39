"""Runs on a host by its own Python (3.6 and later, standard library only) and prints what it sees as JSON.

It reads, it changes nothing. Its one argument is JSON: paths, ports, networks, endpoints and the CA to look with.
"""

import base64
import contextlib
import glob
import gzip
import hashlib
import json
import os
import platform
import re
import shutil
import socket
import ssl
import stat
import subprocess
import sys
import time

NO_DATA = {"lost+found", ".snapshot", ".snapshots", ".zfs", ".keep", ".kubelet-keep", ".kubernetes-cni-keep"}
# useradd copies these to the home of the user etcd, which is its data directory.
NO_DATA |= {".bashrc", ".bash_logout", ".bash_profile", ".profile"}
PROGRAMS_IN = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def text(path, default=""):
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read().strip()
    except OSError:
        return default


def digest(path):
    """SHA-256 of a file's very bytes, nothing where it is not there."""
    try:
        with open(path, "rb") as file:
            return hashlib.sha256(file.read()).hexdigest()
    except OSError:
        return ""


def output(*argv):
    try:
        done = subprocess.run(argv, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, timeout=10)
        return done.stdout.decode(errors="replace") if done.returncode == 0 else ""
    except (OSError, subprocess.TimeoutExpired):
        return ""


def sysctl(name):
    """A kernel setting's value, or why it cannot be had: absent, or read-only."""
    path = "/proc/sys/" + name.replace(".", "/")
    if not os.path.exists(path):
        return "absent"
    if os.statvfs(path).f_flag & os.ST_RDONLY or not os.access(path, os.W_OK):
        return "read-only"
    return text(path)


def listeners():
    """Every TCP port somebody listens on, with the process' name."""
    inodes = {}
    for name in ("/proc/net/tcp", "/proc/net/tcp6"):
        for line in text(name).splitlines()[1:]:
            words = line.split()
            if words[3] == "0A":
                inodes[words[9]] = int(words[1].rsplit(":", 1)[1], 16)
    owners = {}  # type: dict[str, str]
    for link in glob.glob("/proc/[0-9]*/fd/*"):
        try:
            target = os.readlink(link)
        except OSError:
            continue
        if target.startswith("socket:[") and target[8:-1] in inodes:
            owners.setdefault(target[8:-1], text("/proc/%s/comm" % link.split("/")[2]))
    seen = {port: owners.get(inode, "?") for inode, port in inodes.items()}
    return [{"port": port, "process": seen[port]} for port in sorted(seen)]


def space(path):
    """Room and writability of the nearest existing directory at or above path."""
    where, dangling = path, ""
    while not os.path.isdir(where):
        if os.path.islink(where) and not os.path.exists(where):
            dangling = "%s -> %s" % (where, os.readlink(where))
        where = os.path.dirname(where)
    disk = os.statvfs(where)
    return {
        "path": path,
        "dangling": dangling,
        "size": disk.f_blocks * disk.f_frsize,
        "inodes": disk.f_files,
        "free_inodes": disk.f_favail,
        "noexec": bool(disk.f_flag & os.ST_NOEXEC),
        "mount_point": output("findmnt", "--first-only", "-no", "TARGET", "--target", where).strip(),
        "volatile": output("stat", "--file-system", "--format=%T", where).strip() in ("tmpfs", "ramfs"),
        "closed": closed(path),
        "free": disk.f_bavail * disk.f_frsize,
        "writable": not disk.f_flag & os.ST_RDONLY and os.access(where, os.W_OK),
    }


def closed(path):
    """The directory on the way to path that the user etcd cannot enter; its own data directory is given to it."""
    where = os.path.realpath(path)
    where = os.path.dirname(where) if path == "/var/lib/etcd" else where
    while where != "/":
        if os.path.isdir(where) and not os.stat(where).st_mode & stat.S_IXOTH:
            if not output("runuser", "-u", "etcd", "--", "ls", "-d", where + "/."):
                return where
        where = os.path.dirname(where)
    return ""


def reach(endpoint, ca):
    """A TLS handshake with endpoint, its certificate checked against the cluster's CA."""
    host, _, port = endpoint.rpartition(":")
    try:
        context = ssl.create_default_context(cadata=ca)
        # From Python 3.13 on a CA without key usage would be refused, as openssl makes them; Kubernetes takes it.
        context.verify_flags &= ~getattr(ssl, "VERIFY_X509_STRICT", 0)
        # As Kubernetes does, trust a CA that is no root (VERIFY_X509_PARTIAL_CHAIN, unnamed before Python 3.10).
        context.verify_flags |= 0x80000
        with socket.create_connection((host.strip("[]"), int(port)), timeout=5) as raw:
            with context.wrap_socket(raw, server_hostname=host.strip("[]")) as talk:
                return {"endpoint": endpoint, "error": "", "version": served(talk)}
    except (OSError, ValueError) as e:
        return {"endpoint": endpoint, "error": str(e) or type(e).__name__}


def served(talk):
    """Return the version of an API server, which needs no login; empty if there is no answer."""
    try:
        talk.settimeout(2)
        talk.sendall(b"GET /version HTTP/1.0\r\nAccept: application/json\r\n\r\n")
        response = b""
        # A Python before 3.10 with OpenSSL 3 raises an error at the end of a connection that was simply closed.
        with contextlib.suppress(ssl.SSLError):
            while len(response) < 1 << 16:
                block = talk.recv(4096)
                if not block:
                    break
                response += block
        return str(json.loads(response.partition(b"\r\n\r\n")[2].decode())["gitVersion"]).lstrip("v")
    except (OSError, ValueError, KeyError, TypeError):
        return ""


def cgroups():
    """Version of the cgroup hierarchy containers would use, and its controllers."""
    if os.path.exists("/sys/fs/cgroup/cgroup.controllers"):
        return 2, text("/sys/fs/cgroup/cgroup.controllers").split()
    lines = [line.split("\t") for line in text("/proc/cgroups").splitlines()[1:]]
    return 1, [words[0] for words in lines if words[-1] == "1"]


def kernel_has(request):
    """For each module whether this kernel has it, by the symbol of its configuration: there, absent, or unknown.

    Inside the kernel it shows in the configuration only; as a module it is loaded, or a file below /lib/modules.
    """
    release = platform.release()
    settings = text("/boot/config-" + release)
    try:
        with gzip.open("/proc/config.gz", "rt") as file:
            settings = file.read()
    except (OSError, EOFError):
        pass
    inside = set(re.findall(r"^CONFIG_(\w+)=y$", settings, re.MULTILINE))
    listed = "/lib/modules/%s/modules." % release
    files = text(listed + "builtin") + "\n" + text(listed + "dep")
    names = {os.path.basename(line.split(":")[0]).split(".")[0].replace("-", "_") for line in files.splitlines()}
    found = {}
    for name, symbol in request.items():
        there = symbol in inside or name in names or os.path.isdir("/sys/module/" + name)
        known = bool(settings) or os.path.exists(listed + "dep")
        found[name] = "there" if there else "absent" if known else "unknown"
    return found


def links():
    """Every interface with its MTU and addresses, those of pods left out."""
    try:
        links = json.loads(output("ip", "-json", "addr", "show") or "[]")
    except ValueError:
        return []
    pods = ("cni", "veth", "kube-", "cali", "lxc")
    return [
        {
            "name": link["ifname"],
            "mtu": link["mtu"],
            "addresses": ["%s/%s" % (a["local"], a["prefixlen"]) for a in link.get("addr_info", []) if "local" in a],
        }
        for link in links
        if "ifname" in link and not link["ifname"].startswith(pods)
    ]


def exists_or_holds(path):
    """A file that is there, or a directory with a file in it; what file systems and packages create does not count."""
    for _, directories, files in os.walk(path):
        directories[:] = [name for name in directories if name not in NO_DATA]
        if set(files) - NO_DATA or "member" in directories:
            return True
    return os.path.isfile(path)


def receipt():
    """Whose bundle was placed here by an earlier run, if one was."""
    for name in ("worker", "master", "etcd"):
        try:
            claim = json.loads(text("/var/lib/scaler/%s.json" % name) or "{}").get("claim", {})
        except ValueError:
            continue
        if claim:
            return {str(key): str(value) for key, value in claim.items()}
    return {}


def main():
    request = json.loads(sys.argv[1])
    os_release = dict(
        line.split("=", 1) for line in text("/etc/os-release").splitlines() if "=" in line and not line.startswith("#")
    )
    version, controllers = cgroups()
    own = [
        n for n in os.listdir("/sys/class/net") if n != "lo" and not n.startswith(("cni", "veth", "kube-", "docker"))
    ]
    addresses = [w.split()[3].split("/")[0] for w in output("ip", "-o", "addr", "show").splitlines()]
    containerd = shutil.which("containerd", path=PROGRAMS_IN)
    print(
        json.dumps(
            {
                "hostname": socket.gethostname(),
                "machine_id": text("/etc/machine-id"),
                "product_uuid": text("/sys/class/dmi/id/product_uuid").lower(),
                "macs": sorted(text("/sys/class/net/%s/address" % name) for name in own),
                "addresses": addresses,
                "arch": platform.machine(),
                "os_id": os_release.get("ID", "").strip('"'),
                "os_version": os_release.get("VERSION_ID", "").strip('"'),
                "kernel": platform.release(),
                "python": platform.python_version(),
                "systemd": os.path.isdir("/run/systemd/system"),
                "cgroup": version,
                "controllers": controllers,
                "swaps": [line.split()[0] for line in text("/proc/swaps").splitlines()[1:]],
                "filesystems": [line.split()[-1] for line in text("/proc/filesystems").splitlines()],
                "sysctls": {name: sysctl(name) for name in request["sysctls"]},
                "listeners": listeners(),
                "spaces": [space(path) for path in request["spaces"]],
                "leftovers": [path for path in request["leftovers"] if exists_or_holds(path)],
                "ca_digest": digest(request["ca_file"]),
                "receipt": receipt(),
                "containerd": (output(containerd, "--version") + " ? ? ?").split()[2] if containerd else "",
                "routes": [
                    # Calico leaves "blackhole 10.244.1.0/26".
                    re.sub("^(blackhole|unreachable|prohibit) ", "", line).split()[0]
                    for line in output("ip", "route", "show", "table", "all").splitlines()
                    if line
                ],
                "reach": [
                    reach(endpoint, base64.b64decode(request["ca"]).decode()) for endpoint in request["endpoints"]
                ],
                "resolv_conf": os.path.exists("/etc/resolv.conf"),
                "files": [path for path in request["files"] if os.path.exists(path)],
                "nft": re.sub(r"^nftables v| .*", "", output("nft", "--version")),
                "modules": kernel_has(request["modules"]),
                "programs": [name for name in request["programs"] if shutil.which(name, path=PROGRAMS_IN)],
                "links": links(),
                "active": [name for name in request["units"] if output("systemctl", "is-active", name) == "active\n"],
                "time": time.time(),
            }
        )
    )


main()
