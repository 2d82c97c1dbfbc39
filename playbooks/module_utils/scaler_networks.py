"""What daemons of pod networks leave in a host's kernel: links, addresses, routes, sets, tables and eBPF programs."""

# This runs on hosts: Python 3.6 and its standard library only.

import re
import shutil
from pathlib import Path
from typing import Collection

import scaler_module

# Links of Calico, flannel, Cilium, kube-proxy and NodeLocal DNSCache. The link of a pod is removed with the pod.
LINKS = re.compile(
    r"cali[0-9a-f]{11}|vxlan(?:-v6)?\.calico|wireguard\.cali|wg-v6\.cali|bpf(?:in|out|nat)\.cali"
    r"|flannel(?:-v6)?\.\d+|flannel-wg(?:-v6)?|cilium_\w+|lxc_health|kube-ipvs0|nodelocaldns"
)
# The bridge that CNI's plugin makes for flannel's pods.
BRIDGE = "cni0"
SETS = re.compile(
    r"cali[46]\S+|cilium_\S+"
    r"|KUBE-(?:6-)?(?:CLUSTER-IP|LOOP-BACK|EXTERNAL-IP|LOAD-BALANCER|NODE-PORT|HEALTH-CHECK|IPVS-IPS)\S*"
)
TABLES = re.compile(r"table (\w+ (?:calico|flannel-ipv[46]|kube-proxy))")
# How Cilium has named its programs: by file, later by function.
PROGRAMS = re.compile(r"pref (\d+) bpf .*handle (\S+) (?:bpf_(?:netdev|network|host|lxc|overlay)|cil_|cilium)")
PINS = ("/sys/fs/bpf/cilium", "/sys/fs/bpf/tc/globals/cilium_*")


def remove_networks(cidrs: Collection[str]) -> None:
    """Remove what such daemons made, and every address and route within ``cidrs``, the pods' networks.

    It goes as far as it can: what is left is found by the next preflight.
    """
    for line in run("ip", "-oneline", "link", "show").splitlines():
        device = line.split(": ")[1].partition("@")[0]
        if LINKS.fullmatch(device) or (device == BRIDGE and not run("ip", "link", "show", "master", BRIDGE)):
            run("ip", "link", "delete", device)
        else:
            _detach_programs(device)
    for cidr in cidrs:
        family = "-6" if ":" in cidr else "-4"
        _remove_addresses(family, cidr)
        run("ip", family, "route", "flush", "table", "all", "root", cidr)
    for name in run("ipset", "list", "-name").split():
        if SETS.fullmatch(name):
            run("ipset", "destroy", name)
    for table in TABLES.findall(run("nft", "list", "tables")):
        run("nft", "delete", "table", *table.split())
    for pattern in PINS:
        for pin in Path("/").glob(pattern[1:]):
            shutil.rmtree(pin, ignore_errors=True) if pin.is_dir() else pin.unlink()


def _remove_addresses(family: str, cidr: str) -> None:
    """Remove addresses within ``cidr``; a device that the kernel made for tunnels stays, and is down again."""
    for line in run("ip", family, "-oneline", "address", "show", "to", cidr).splitlines():
        device = line.split()[1].partition("@")[0]
        run("ip", family, "address", "flush", "dev", device, "to", cidr)
        if device == "tunl0":
            run("ip", "link", "set", device, "down")


def _detach_programs(device: str) -> None:
    """Detach Cilium's programs from a device of the host's own."""
    for way in ("ingress", "egress"):
        for preference, handle in PROGRAMS.findall(run("tc", "filter", "show", "dev", device, way)):
            run("tc", "filter", "delete", "dev", device, way, "pref", preference, "handle", handle, "bpf")


def run(*argv: str) -> str:
    """Run a program and return what it printed; one that is not there prints nothing."""
    return scaler_module.run(argv, timeout=30).stdout
