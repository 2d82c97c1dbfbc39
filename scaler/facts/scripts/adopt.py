"""Runs on a host by its own Python (3.6 and later, standard library only): what an inventory needs, as JSON.

It runs after ``scripts/components.py`` in the same process, and reads only. Keys leave the host only as a part of an
administrator's kubeconfig, if that is wanted.
"""

import base64
import glob
import hashlib
import ipaddress
import json
import os
import platform
import re
import socket
import struct
import urllib.request

# Replaced by what is wanted besides the rest: "administrators", "binaries".
WANTED = "{WANTED}".split()
# Replaced by what installers leave on a host: each a path, or PATH:TEXT for a file with that text.
MARKERS = "{MARKERS}"
KUBERNETES = ("kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "kube-proxy")
PROGRAMS = (*KUBERNETES, "etcd", "containerd")
# Programs that stand beside a component, by the component.
BESIDE = {"kubelet": ("kubectl",), "kube-apiserver": ("kubectl",), "etcd": ("etcdctl", "etcdutl")}
ADMINS = (
    "/root/.kube/config",
    "/etc/kubernetes/admin.conf",
    "/etc/kubernetes/admin.kubeconfig",
    "/etc/kubernetes/*/admin.kubeconfig",
    "/home/*/.kube/config",
    "/root/admin.kubeconfig",
    "/home/*/admin.kubeconfig",
)
NAMED = re.compile(r"(?:certificate-authority|client-certificate|client-key):\s*[\"']?([^\s\"']+)")
PEM = re.compile("-----BEGIN CERTIFICATE-----.+?-----END CERTIFICATE-----", re.DOTALL)
TAG = re.compile(r"image: \S*:v?(\d+\.\d+\.\d+)")
LARGEST = 1 << 20
SETTINGS_OF_ETCD = re.compile(r"ETCD_[A-Z_]*(?:URLS|NAME|CLUSTER|CLUSTER_STATE|CLUSTER_TOKEN|FILE|DIR|BYTES|AUTH)$")


def content(path):
    try:
        if not os.path.isfile(path) or os.path.getsize(path) > LARGEST:
            return b""
        with open(path, "rb") as file:
            return file.read()
    except OSError:
        return b""


def digest(path):
    """Return the SHA-256 of a binary; reading all of them takes some seconds, so it has to be wanted."""
    if "binaries" not in WANTED:
        return ""
    found = hashlib.sha256()
    try:
        with open(path, "rb") as file:
            for block in iter(lambda: file.read(1 << 20), b""):
                found.update(block)
    except OSError:
        return ""
    return found.hexdigest()


def every_process():
    """Yield PID, program and arguments of each component, and whether it runs in a container."""
    here = os.readlink("/proc/self/ns/pid")
    for path in glob.glob("/proc/[0-9]*/cmdline"):
        pid = path.split("/")[2]
        argv = [word.decode(errors="replace") for word in content_of_proc(path).split(b"\0") if word]
        name = os.path.basename(argv[0]) if argv else ""
        if name in PROGRAMS:
            try:
                contained = os.readlink("/proc/%s/ns/pid" % pid) != here
            except OSError:
                continue
            yield pid, name, argv, contained or b"/kubepods" in content_of_proc("/proc/%s/cgroup" % pid)


def on_host_network(pid):
    """Return whether a process has the host's network, as the cluster's own components do."""
    try:
        return os.readlink("/proc/%s/ns/net" % pid) == os.readlink("/proc/self/ns/net")
    except OSError:
        return False


def content_of_proc(path):
    """Return a file of /proc, which has the size 0."""
    try:
        with open(path, "rb") as file:
            return file.read()
    except OSError:
        return b""


def binaries(running):
    """Return path and SHA-256 of each component's binary, and of the programs beside it."""
    found = {}
    for pid, name, _, contained in running:
        if contained:
            continue
        try:
            path = os.readlink("/proc/%s/exe" % pid)
        except OSError:
            continue
        found[name] = {"path": path, "sha256": digest("/proc/%s/exe" % pid)}
        for other in BESIDE.get(name, ()):
            for directory in (os.path.dirname(path), "/usr/local/bin", "/usr/bin"):
                beside = os.path.join(directory, other)
                if other not in found and os.path.isfile(beside):
                    found[other] = {"path": beside, "sha256": digest(beside)}
    return found


def certificates(running):
    """Return the certificates that flags, ETCD_* and settings of the components name, by path; keys are left out."""
    found = {}
    for pid, name, argv, _ in running:
        words = list(argv[1:])
        if name == "etcd":
            words += environment(pid).values()
        for word in words:
            path = word.rpartition("=")[2]
            if path.startswith("/") and path not in found:
                pems = PEM.findall(content(path).decode(errors="replace"))
                if pems:
                    found[path] = pems
    return found


def environment(pid):
    """Return the settings of etcd in the environment of its process."""
    words = content_of_proc("/proc/%s/environ" % pid).decode(errors="replace").split("\0")
    pairs = [word.partition("=") for word in words]
    return {name: value for name, _, value in pairs if SETTINGS_OF_ETCD.match(name)}


def address_of(text):
    words = [int(text[at : at + 8], 16) for at in range(0, len(text), 8)]
    found = ipaddress.ip_address(struct.pack("=%dI" % len(words), *words))
    return str(getattr(found, "ipv4_mapped", None) or found)


def listeners():
    """Return address, port, program and unit of each TCP port that is in use."""
    inodes = {}
    for path in ("/proc/net/tcp", "/proc/net/tcp6"):
        for line in content_of_proc(path).decode().splitlines()[1:]:
            words = line.split()
            if words[3] == "0A":
                address, _, port = words[1].partition(":")
                inodes["socket:[%s]" % words[9]] = (address_of(address), int(port, 16))
    found = {}
    for link in glob.glob("/proc/[0-9]*/fd/*"):
        try:
            target = os.readlink(link)
        except OSError:
            continue
        if target in inodes and target not in found:
            pid = link.split("/")[2]
            units = re.findall(r"/([^/\n]+)\.service", content_of_proc("/proc/%s/cgroup" % pid).decode())
            program = content_of_proc("/proc/%s/comm" % pid).decode(errors="replace").strip()
            found[target] = {"program": program, "unit": units[-1] if units else ""}
    return [dict(found[key], address=inodes[key][0], port=inodes[key][1]) for key in found]


def administrators():
    """Return the kubeconfigs of administrators with the files that they name."""
    found = []
    for pattern in ADMINS if "administrators" in WANTED else ():
        for path in sorted(glob.glob(pattern)):
            text = content(path).decode(errors="replace")
            above = os.path.dirname(path)
            files = {name: content(os.path.join(above, name)) for name in NAMED.findall(text)}
            if text and path not in [each["path"] for each in found]:
                encoded = {name: base64.b64encode(data).decode() for name, data in files.items()}
                found.append({"path": path, "text": text, "files": encoded})
    return found


def proxy_mode(listening):
    """Return the mode of kube-proxy, which may answer only at the host's own address."""
    address = next((each["address"] for each in listening if each["port"] == 10249), "127.0.0.1")
    every = not address.strip("0.:")  # 0.0.0.0 or ::
    host = "127.0.0.1" if every else "[%s]" % address if ":" in address else address
    try:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return opener.open("http://%s:10249/proxyMode" % host, timeout=2).read(64).decode(errors="replace").strip()
    except (OSError, ValueError):
        return ""


def markers():
    """Return the markers of installers that this host has."""
    found = []
    for marker in MARKERS.split("|"):
        path, _, text = marker.partition(":")
        if os.path.exists(path) and text.encode() in content(path):
            found.append(marker)
    return found


def main():
    running, listening = list(every_process()), listeners()
    etcd = [pid for pid, name, _, contained in running if name == "etcd" and not contained]
    print(
        json.dumps(
            {
                "hostname": socket.gethostname(),
                "architecture": platform.machine(),
                "machine_id": content("/etc/machine-id").decode().strip(),
                "contained": sorted({name for _, name, _, contained in running if contained}),
                "pods": {name: argv for pid, name, argv, contained in running if contained and on_host_network(pid)},
                "etcd_tag": "".join(TAG.findall(content("/etc/kubernetes/manifests/etcd.yaml").decode("latin-1"))[:1]),
                "binaries": binaries(running),
                "certificates": certificates(running),
                "etcd_environment": environment(etcd[0]) if etcd else {},
                "listeners": listening,
                "networks": sorted(os.path.basename(path) for path in glob.glob("/etc/cni/net.d/*.conf*")),
                "proxy_mode": proxy_mode(listening),
                "markers": markers(),
                "administrators": administrators(),
            }
        )
    )


main()
