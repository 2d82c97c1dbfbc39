"""Read the facts from which ``scaler adopt`` writes an inventory.

Keys leave the host only as part of an administrator's kubeconfig, and only on request.
"""

import base64
import glob
import os
import platform
import re
import socket
from typing import Callable, Dict, Iterable, Iterator, List

from scaler.host.common import (
    CERTIFICATE,
    COMPONENTS,
    Json,
    Process,
    components,
    digest,
    flag,
    last,
    link,
    listeners,
    output,
    pods,
    processes,
    read_text,
    small_file,
    small_text,
)
from scaler.host.read.components import read as read_units
from scaler.host.read.running import proxy_mode
from scaler.host.static_routes import read_gateways

# The command-line tools that are usually installed with each component.
TOOLS = {"kubelet": ("kubectl",), "kube-apiserver": ("kubectl",), "etcd": ("etcdctl", "etcdutl")}
ADMIN_KUBECONFIGS = (
    "/root/.kube/config",
    "/etc/kubernetes/admin.conf",
    "/etc/kubernetes/admin.kubeconfig",
    "/etc/kubernetes/*/admin.kubeconfig",
    "/home/*/.kube/config",
    "/root/admin.kubeconfig",
    "/home/*/admin.kubeconfig",
)
CREDENTIAL_PATH = re.compile(r"(?:certificate-authority|client-certificate|client-key):\s*[\"']?([^\s\"']+)")
TAG = re.compile(r"image: \S*:v?(\d+\.\d+\.\d+)")
SANDBOX_IMAGE = re.compile(r"^\s*sandbox(?:_image)? = [\"']([^\"']+)", re.MULTILINE)
ETCD_VARIABLE = re.compile(r"ETCD_[A-Z_]*(?:URLS|NAME|CLUSTER|CLUSTER_STATE|CLUSTER_TOKEN|FILE|DIR|BYTES|AUTH)$")


def binaries(running: Iterable[Process], hash_file: Callable[[str], str]) -> Json:
    """Return path and SHA-256 of each component's binary, and of its command-line tools."""
    found = {}
    for process in running:
        path = link(process.path + "/exe")
        found[process.name] = {"path": path, "sha256": hash_file(process.path + "/exe")}
        for tool in TOOLS.get(process.name, ()):
            for directory in (os.path.dirname(path), "/usr/local/bin", "/usr/bin"):
                tool_path = os.path.join(directory, tool)
                if tool not in found and os.path.isfile(tool_path):
                    found[tool] = {"path": tool_path, "sha256": hash_file(tool_path)}
    return found


def certificates(running: Iterable[Process]) -> Dict[str, List[str]]:
    """Return the certificates in the files that flags and ETCD_* variables refer to, by path; never keys."""
    words = [word for each in running for word in (*each.argv[1:], *etcd_environment(each).values())]
    paths = dict.fromkeys(word.rpartition("=")[2] for word in words)
    found = {path: CERTIFICATE.findall(small_text(path)) for path in paths if path.startswith("/")}
    return {path: pems for path, pems in found.items() if pems}


def etcd_environment(process: Process) -> Dict[str, str]:
    variables = process.environment() if process.name == "etcd" else {}
    return {name: value for name, value in variables.items() if ETCD_VARIABLE.match(name)}


def admin_kubeconfigs() -> Iterator[Json]:
    """Yield the kubeconfigs of administrators with the files that they name."""
    for path in dict.fromkeys(path for pattern in ADMIN_KUBECONFIGS for path in sorted(glob.glob(pattern))):
        text = small_text(path)
        files = {name: small_file(os.path.join(os.path.dirname(path), name)) for name in CREDENTIAL_PATH.findall(text)}
        if text:
            yield {"path": path, "text": text, "files": {k: base64.b64encode(v).decode() for k, v in files.items()}}


def sandbox_image(containerd: Process) -> str:
    """Return the sandbox image of the running containerd, whose default changes with its releases."""
    config = flag(containerd.argv, "config")
    dump = output(containerd.path + "/exe", *(["--config", config] if config else []), "config", "dump")
    return last(SANDBOX_IMAGE.findall(dump))


def has_marker(marker: str) -> bool:
    """Return whether the host has an installer's ``marker``: a path, or PATH:TEXT for a file that contains TEXT."""
    path, _, text = marker.partition(":")
    return os.path.exists(path) and text in small_text(path)


def read(*, markers: List[str], digests: bool, administrators: bool) -> Json:
    """Return the host's units and facts; with ``digests`` also the SHA-256 of each binary, which takes seconds."""
    every = processes((*COMPONENTS, "containerd"))
    running = components(every)
    facts = {
        "hostname": socket.gethostname(),
        "architecture": platform.machine(),
        "machine_id": read_text("/etc/machine-id").strip(),
        "contained": sorted({each.name for each in every if each.in_container()}),
        "pods": pods(every),
        "etcd_tag": "".join(TAG.findall(small_text("/etc/kubernetes/manifests/etcd.yaml"))[:1]),
        "binaries": binaries(running.values(), digest if digests else lambda _: ""),
        "certificates": certificates(every),
        "etcd_environment": etcd_environment(running["etcd"]) if "etcd" in running else {},
        "listeners": [
            {
                "address": each.address,
                "port": each.port,
                "program": owner.read("comm").strip(),
                "unit": owner.unit().rpartition(".")[0],
            }
            for each, owners in listeners().items()
            for owner in owners[:1]
        ],
        "networks": sorted(os.path.basename(path) for path in glob.glob("/etc/cni/net.d/*.conf*")),
        "gateways": read_gateways(),
        "proxy_mode": proxy_mode(),
        "sandbox_image": sandbox_image(running["containerd"]) if "containerd" in running else "",
        "markers": list(filter(has_marker, markers)),
        "administrators": list(admin_kubeconfigs()) if administrators else [],
    }
    return {"set_up": read_units(), "facts": facts}
