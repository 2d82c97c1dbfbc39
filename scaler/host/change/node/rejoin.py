"""Bring the pod network and the API endpoint of a node's host in line with its Node."""

import contextlib
import os
import signal
import subprocess
from ipaddress import ip_interface, ip_network
from typing import Dict, Sequence

from scaler.host.change import files
from scaler.host.common import (
    SERVER,
    SYSTEM_PATH,
    Json,
    output,
    read_text,
)
from scaler.host.read.node.rejoin import KUBECONFIGS, bridges, pod_uid, sandboxes, unrouted


def terminate_sandboxes(pods: Dict[str, int]) -> Json:
    """Terminate the sandbox process of each pod, unless its PID has been reused."""
    for uid, pid in pods.items():
        if pod_uid(pid) == uid:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
    return {}


def reset_pod_network(node_cidrs: Sequence[str], pod_networks: Sequence[str]) -> Json:
    """Delete the bridges, and terminate the sandboxes, that have a pod address outside ``node_cidrs``.

    The kubelet then stops the containers of these pods, and starts them in new sandboxes; their volumes stay.
    A bridge that stays gets its route back.
    """

    def is_stray(text: str) -> bool:
        address = ip_interface(text).ip
        own = [network for network in map(ip_network, node_cidrs) if network.version == address.version]
        of_pods = any(address in ip_network(network) for network in pod_networks)
        return bool(own) and of_pods and not any(address in network for network in own)

    for name, own in bridges().items():
        if any(map(is_stray, own)):
            subprocess.run(["ip", "link", "delete", name], check=True, env={"PATH": SYSTEM_PATH})
    for text, name in unrouted().items():
        address = ip_interface(text)
        if str(address.network) in node_cidrs:
            output("ip", "route", "replace", str(address.network), "dev", name, "src", str(address.ip))
    stray = [pid for pid, own in sandboxes().items() if any(map(is_stray, own))]
    for pid in stray:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return {"restarted": len(stray)}


def move_kubelet(server: str) -> Json:
    """Write ``server`` into the kubeconfig that the kubelet wrote at its first start."""
    for path in filter(os.path.isfile, KUBECONFIGS):
        text = SERVER.sub("server: " + server, read_text(path))
        files.write(path, text.encode())
    return {}
