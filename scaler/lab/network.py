"""The lab's network: a bridge from which no packet leaves this machine, and this machine's settings for it."""

from __future__ import annotations

import json
from ipaddress import IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.errors import LabError
from scaler.lab.layout import BRIDGE_PREFIX, RUNTIME
from scaler.lab.tools import do

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.lab.layout import Lab

POD_NETWORK = IPv4Network("10.244.0.0/16")
SERVICE_NETWORK = IPv4Network("10.96.0.0/16")
SUBNETS = IPv4Network("10.213.0.0/16")
# Hosts need a default route to send to IPv6 Services. Nothing has this address: the bridge itself has no IPv6.
GATEWAY6 = "fd00:213::1"

# The protocol number of the lab's own routes. No routing daemon uses it.
_PROTOCOL = "213"
_SAVED = RUNTIME / "machine.json"
# Between two subnets of one lab this machine is the router.
_OF_THE_BRIDGE = {"ipv6/conf/{}/disable_ipv6": "1", "ipv4/conf/{}/forwarding": "1"}
# These settings have no namespace. The kubelet changes the last three for the whole machine. They are set here first,
# so that their former values are saved and can be restored. The first is a limit that all hosts share.
_SYSCTLS = {
    "fs/inotify/max_user_instances": "8192",
    "vm/overcommit_memory": "1",
    "kernel/panic": "10",
    "kernel/panic_on_oops": "1",
}


def address6(address: str) -> str:
    """Return the IPv6 address of the host with the IPv4 ``address``; all hosts of a lab are in one /64."""
    return f"fd00:213::{address.rpartition('.')[2]}"


def pick_subnet(taken: Iterable[IPv4Network]) -> IPv4Network:
    """Choose the first of the lab's subnets that overlaps none of ``taken``."""
    used = list(taken)
    for subnet in SUBNETS.subnets(new_prefix=24):
        if not any(subnet.overlaps(other) for other in used):
            return subnet
    raise LabError(f"no free subnet in {SUBNETS}", hint="take a lab down that is not needed")


def parse_routes(text: str) -> list[IPv4Network]:
    """Return the networks in the output of ``ip -json route``, without the default route."""
    routes = [route["dst"] for route in json.loads(text or "[]")]
    return [IPv4Network(destination) for destination in routes if destination != "default"]


def machine_networks() -> list[IPv4Network]:
    """Return every network to which this machine has a route."""
    return parse_routes(do(["ip", "-json", "-4", "route", "show", "table", "all"]).out)


def ensure(lab: Lab, subnets: Sequence[IPv4Network]) -> None:
    """Create the bridge, firewall rules, routes and settings unless they exist.

    The rules are in place before a host can send.
    """
    RUNTIME.mkdir(parents=True, exist_ok=True)
    _save_sysctls()
    for network in (POD_NETWORK, SERVICE_NETWORK):
        if network not in _own_routes():
            do(
                ["ip", "route", "add", "unreachable", str(network), "proto", _PROTOCOL],
                hint=f"the lab's clusters use {network}, this machine must not",
            )
    for program, *rule in _rules(lab.bridge):
        if do([program, "-w", "-C", *rule], check=False).status != 0:
            do([program, "-w", "-I", *rule])
    if not exists(lab.bridge):
        # With its own MAC address, the bridge does not take that of one of its ports, which would change.
        mac = "02:5d:" + ":".join(f"{octet:02x}" for octet in subnets[0][1].packed)
        do(["ip", "link", "add", lab.bridge, "address", mac, "type", "bridge"])
        do(["ip", "link", "set", lab.bridge, "alias", str(lab.root)])
    elif not _is_ours(lab):
        raise LabError(f"{lab.bridge} is there and not this lab's ({lab.root})", hint="give the lab another name")
    for setting, value in _OF_THE_BRIDGE.items():
        path = Path("/proc/sys/net") / setting.format(lab.bridge)
        if path.exists():
            path.write_text(value)
    for subnet in subnets:
        do(["ip", "address", "replace", f"{subnet[1]}/{subnet.prefixlen}", "dev", lab.bridge])
    do(["ip", "link", "set", lab.bridge, "up"])


def remove(lab: Lab) -> None:
    """Remove what ``ensure`` created. What all labs share is removed with the last lab."""
    if exists(lab.bridge) and _is_ours(lab):
        for tap in list(Path("/sys/class/net", lab.bridge).glob("lower_*/tun_flags")):
            delete_link(tap.parent.name.removeprefix("lower_"))
        delete_link(lab.bridge)
    if exists(lab.bridge):
        return
    for program, *rule in _rules(lab.bridge):
        while do([program, "-w", "-C", *rule], check=False).status == 0:
            do([program, "-w", "-D", *rule])
    if any(link.name.startswith(BRIDGE_PREFIX) for link in Path("/sys/class/net").iterdir()):
        return
    for network in _own_routes():
        do(["ip", "route", "delete", "unreachable", str(network), "proto", _PROTOCOL])
    _restore_sysctls()


def exists(link: str) -> bool:
    """Return whether this machine has a network interface called ``link``."""
    return (Path("/sys/class/net") / link).exists()


def set_link(link: str, *, up: bool) -> None:
    """Set a network interface up or down."""
    do(["ip", "link", "set", link, "up" if up else "down"])


def add_tap(link: str, bridge: str) -> None:
    """Create the network interface of a virtual machine unless it exists, and connect it to ``bridge``."""
    if not exists(link):
        do(["ip", "tuntap", "add", link, "mode", "tap"], hint="virtual machines need tap devices (modprobe tun)")
    do(["ip", "link", "set", link, "master", bridge, "up"])


def delete_link(link: str) -> None:
    """Delete a network interface if it exists."""
    if exists(link):
        do(["ip", "link", "delete", link])


def _rules(bridge: str) -> Iterator[list[str]]:
    mark = ["-m", "comment", "--comment", f"scaler lab {bridge}"]
    for program in ("iptables", "ip6tables") if Path("/proc/sys/net/ipv6").exists() else ("iptables",):
        # Each rule is inserted at the top, so the second is evaluated first: hosts reach each other, and nothing else.
        yield [program, "FORWARD", "-i", bridge, *mark, "-j", "REJECT"]
        yield [program, "FORWARD", "-i", bridge, "-o", bridge, *mark, "-j", "ACCEPT"]
    # An ICMP redirect would tell hosts in two subnets that they share a link.
    yield ["iptables", "OUTPUT", "-o", bridge, "-p", "icmp", "--icmp-type", "redirect", *mark, "-j", "DROP"]


def _is_ours(lab: Lab) -> bool:
    alias = Path("/sys/class/net") / lab.bridge / "ifalias"
    # A bridge without an alias is left from a creation that was interrupted between two commands.
    return alias.read_text().strip() in {"", str(lab.root)}


def _own_routes() -> list[IPv4Network]:
    return parse_routes(do(["ip", "-json", "-4", "route", "show", "proto", _PROTOCOL, "type", "unreachable"]).out)


def _save_sysctls() -> None:
    values = {name: (Path("/proc/sys") / name).read_text().strip() for name in _SYSCTLS}
    if not _SAVED.exists():
        new = _SAVED.with_suffix(".new")
        new.write_text(json.dumps(values))
        new.replace(_SAVED)
    for name, wanted in _SYSCTLS.items():
        enough = name.startswith("fs/") and int(values[name]) >= int(wanted)
        if values[name] != wanted and not enough:
            (Path("/proc/sys") / name).write_text(wanted)


def _restore_sysctls() -> None:
    if _SAVED.exists():
        for name, value in json.loads(_SAVED.read_text()).items():
            if name in _SYSCTLS:
                (Path("/proc/sys") / name).write_text(value)
        _SAVED.unlink()
