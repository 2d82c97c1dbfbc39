"""Refuse the combinations of layout, network, proxy mode and runtime that cannot run."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.lab.layouts import LabChoices, LabLayout, LabProxyMode, LabRuntime
from scaler.lab.layouts.model import read
from scaler.lab.networks import LabNetwork
from scaler.lab.roles import MASTER, WORKER, role_of
from scaler.model.versions import reached

if TYPE_CHECKING:
    from collections.abc import Sequence

_ON_MACHINES = "--layout hard-way --workers 2 --vm n1,n2"


def check(
    layout: LabLayout | None,
    choices: LabChoices,
    kubernetes: str,
    containers: Sequence[str],
    modules: Path = Path("/sys/module"),
) -> None:
    """Raise InputError if the cluster could not start; ``containers`` are the hosts with this machine's kernel."""
    if not layout and choices != LabChoices(choices.network):
        raise InputError(
            "--proxy-mode, --runtime and --dns-cache need --layout",
            hint="for a cluster of scaler init, use a variable, like --set kube_proxy_mode=nftables",
        )
    if layout and choices.network in {LabNetwork.calico_reflectors, LabNetwork.calico_policy}:
        raise InputError(f"--network {choices.network} cannot be used with --layout", hint="use --network calico-bgp")
    if layout and (choices.network is not LabNetwork.routed or choices.dns_cache) and read(layout).own_network:
        raise InputError(f"the layout {layout} takes neither --network nor --dns-cache", hint="use --layout hard-way")
    if choices.runtime is LabRuntime.docker and reached(kubernetes, "1.24"):
        raise InputError(f"the kubelet of Kubernetes {kubernetes} has no dockershim", hint="add --kubernetes 1.23")
    if layout and choices.runtime is LabRuntime.containerd and not reached(kubernetes, "1.24"):
        raise InputError(
            f"a layout with Kubernetes {kubernetes} needs Docker", hint="use --layout opt-kubernetes --runtime docker"
        )
    if choices.proxy_mode is LabProxyMode.nftables and not reached(kubernetes, "1.31"):
        raise InputError(f"kube-proxy {kubernetes} has no mode nftables", hint="use --kubernetes 1.31 or newer")
    roles = {WORKER} if layout and "masters" not in read(layout).nodes else {MASTER, WORKER}
    nodes = [host for host in containers if role_of(host) in roles]
    needs = {"ip_vs": choices.proxy_mode is LabProxyMode.ipvs, "ipip": choices.network is LabNetwork.calico_ipip}
    if nodes and (missing := [name for name, needed in needs.items() if needed and not (modules / name).exists()]):
        raise InputError(
            f"{', '.join(nodes)} would use this machine's kernel, which has not loaded {' and '.join(missing)}",
            hint=f"run modprobe --all {' '.join(missing)}, or give every node its own kernel: {_ON_MACHINES}",
        )
