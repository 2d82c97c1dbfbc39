"""Read which pod CIDRs and API endpoint a node's host uses."""

import glob
import os
import re
from ipaddress import ip_interface
from typing import Dict, List

from scaler.host.common import (
    SERVER,
    Json,
    claims,
    components,
    link,
    output,
    processes,
    read_text,
    small_text,
)

# The kubelet's kubeconfig in each of scaler's profiles.
KUBECONFIGS = ("/var/lib/kubelet/kubeconfig", "/var/lib/kubelet/kubelet.kubeconfig")


def addresses(*argv: str) -> List[str]:
    """Return the addresses, with their prefixes, that a command of ip lists."""
    return re.findall(r"inet6? (\S+/\d+)", output(*argv, required=True))


def bridges() -> Dict[str, List[str]]:
    """Return the addresses of each bridge that a CNI plugin makes."""
    names = {"cni0", *re.findall(r'"bridge"\s*:\s*"([^"]+)"', cni_configuration())}
    return {name: addresses("ip", "-o", "addr", "show", "dev", name) for name in sorted(names)}


def unrouted() -> Dict[str, str]:
    """Return the bridge for each of its addresses whose network has no route there.

    If another Node has this host's pod CIDR for a moment, the CNI's agent replaces that route, and then deletes it.
    """
    found = {}
    for name, own in bridges().items():
        for address in map(ip_interface, own):
            show = ["ip", "-%d" % address.version, "route", "show", str(address.network), "dev", name]
            if not address.ip.is_link_local and not output(*show).strip():
                found[str(address)] = name
    return found


def cni_configuration() -> str:
    """Return the file that the container runtime uses: the first one."""
    paths = [path for path in glob.glob("/etc/cni/net.d/*") if path.endswith((".conf", ".conflist", ".json"))]
    return small_text(min(paths)) if paths else ""


def sandboxes() -> Dict[int, List[str]]:
    """Return the addresses of each pod with a network of its own, by the process of its sandbox."""
    found = {}
    for process in glob.glob("/proc/[0-9]*"):
        if read_text(process + "/comm").strip() != "pause" or "kubepods" not in read_text(process + "/cgroup"):
            continue
        if link(process + "/ns/net") != link("/proc/self/ns/net"):
            pid = os.path.basename(process)
            found[int(pid)] = addresses("nsenter", "--target", pid, "--net", "ip", "-o", "addr", "show", "dev", "eth0")
    return found


def pod_uid(pid: int) -> str:
    """Return the UID of the pod of a process; the cgroup driver systemd writes it with underscores."""
    found = re.search(r"pod([0-9a-f_-]{32,36})", read_text("/proc/" + str(pid) + "/cgroup"))
    return found.group(1).replace("_", "-") if found else ""


def read_sandboxes() -> Json:
    """Return the process, the pod and the addresses of each sandbox."""
    found = []
    for pid, own in sandboxes().items():
        plain = [str(ip_interface(address).ip) for address in own]
        found.append({"pid": pid, "pod_uid": pod_uid(pid), "addresses": plain})
    return {"sandboxes": found}


def read() -> Json:
    """Return the claim of the node's receipt, the kubelet's API endpoint, and the pod CIDRs in files and in use."""
    on_bridges = [str(ip_interface(each).network) for own in bridges().values() for each in own]
    servers = [server for path in KUBECONFIGS for server in SERVER.findall(small_text(path))]
    kubelet = components(processes(["kubelet"])).get("kubelet")
    return {
        "kubelet_unit": (kubelet.unit() or "kubelet.service") if kubelet else "",
        "claim": claims().get("worker", {}),
        "server": servers[0] if servers else "",
        "configured": re.findall(r'"subnet"\s*:\s*"([0-9a-fA-F.:]+/\d+)"', cni_configuration()),
        "on_bridges": on_bridges,
        "unrouted": [str(ip_interface(address).network) for address in unrouted()],
    }
