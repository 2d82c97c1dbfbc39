"""What daemons of pod networks leave in a host's kernel: links, addresses, routes, sets, tables and eBPF programs."""

# This runs on hosts: Python 3.6 and its standard library only.

import re
import shutil
from pathlib import Path
from typing import Collection

from scaler.host import programs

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
# Cilium's pinned eBPF objects, and its file that turns rp_filter off at every boot.
FILES = ("/sys/fs/bpf/cilium", "/sys/fs/bpf/tc/globals/cilium_*", "/etc/sysctl.d/99-zzz-override_cilium.conf")
PROXY_RULES = re.compile(r"from all fwmark (0x[2ab]00/0xf00) lookup (200[45])\b")
LOCAL_RULES = re.compile(r"(\d+):\s+from all lookup local\b")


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
    for family in ("-4", "-6"):
        _restore_routing_rules(family)
    for pattern in FILES:
        for path in Path("/").glob(pattern[1:]):
            shutil.rmtree(path, ignore_errors=True) if path.is_dir() else path.unlink()


def _restore_routing_rules(family: str) -> None:
    """Remove the rules and tables of Cilium's proxy, and move the rule for local addresses back to priority 0."""
    rules = run("ip", family, "-details", "rule")
    for mark, table in PROXY_RULES.findall(rules):
        run("ip", family, "rule", "delete", "fwmark", mark, "table", table)
        run("ip", family, "route", "flush", "table", table)
    if re.search(r"(?m)^100:\s+from all lookup local proto kernel", rules):
        if LOCAL_RULES.findall(rules) == ["100"]:
            run("ip", family, "rule", "add", "priority", "0", "table", "local", "protocol", "kernel")
        # A host without such a rule is unreachable.
        if set(LOCAL_RULES.findall(run("ip", family, "rule"))) - {"100"}:
            run("ip", family, "rule", "delete", "priority", "100", "table", "local", "protocol", "kernel")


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
    return programs.run(argv, timeout=30).stdout
