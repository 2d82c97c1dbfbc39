"""Follow the first packet of a connection through the rules that iptables-save prints."""

from __future__ import annotations

import re
from fnmatch import fnmatchcase
from ipaddress import ip_network
from typing import NamedTuple

_OPTION = re.compile(r"(! )?(?<!\S)(--?[a-z][\w-]*)(?: ([^-!\s]\S*))?")
_QUOTED = re.compile(r'"(?:\\.|[^"\\])*"')
_NO_CONDITION = {"-m", "--comment", "-j", "-g", "--reject-with"}
OF_OTHERS = ("docker", "br-", "virbr", "lo")
TCP, UDP, VRRP, IPIP = ("tcp", "6"), ("udp", "17"), ("vrrp", "112"), ("ipencap", "4")


class Packet(NamedTuple):
    """From an address or network to another, arriving at ``interface``; the ``port`` 0 is any."""

    source: str
    destination: str
    interface: str
    port: int = 0
    protocol: tuple[str, str] = TCP


def dropped_by(rules: str, chain: str, packet: Packet) -> str:
    """Return the rule or policy that drops ``packet``; empty if it passes, or may pass by an unknown condition."""
    verdict = _walk(rules, (chain,), packet)
    if verdict is None and re.search(rf"(?m)^:{chain} DROP\b", rules):
        return f"-P {chain} DROP"
    return verdict or ""


def _walk(rules: str, chains: tuple[str, ...], packet: Packet) -> str | None:
    """Return the rule of the last of ``chains`` that drops; empty if one accepts, None if none decides."""
    for rule in re.findall(rf"(?m)^(?:\[\S+\] )?(-A {re.escape(chains[-1])} .*)", rules):
        options = _OPTION.findall(_QUOTED.sub("text", rule))
        results = [
            _holds(name, value, packet, negated=bool(no)) for no, name, value in options if name not in _NO_CONDITION
        ]
        target = next((value for _, name, value in options if name in {"-j", "-g"}), "")
        if False in results or target in {"", *chains}:
            continue
        if target == "RETURN":
            return "" if None in results else None
        known = {"ACCEPT": "", "NFQUEUE": "", "DROP": rule, "REJECT": rule}
        verdict = known[target] if target in known else _walk(rules, (*chains, target), packet)
        if verdict == "" or (verdict and None not in results):
            return verdict
    return None


def _holds(name: str, value: str, packet: Packet, *, negated: bool) -> bool | None:
    """Return whether a condition holds; None if that is not known."""
    matches: bool | None = None
    if name in {"-s", "-d"}:
        matches = within(packet.source if name == "-s" else packet.destination, value)
    elif name == "-p":
        matches = value in {*packet.protocol, "all"}
    elif name == "-i":
        matches = fnmatchcase(packet.interface, value.replace("+", "*"))
    elif name == "-o" and value.startswith(OF_OTHERS):
        matches = False
    elif name in {"--state", "--ctstate"}:
        matches = "NEW" in value.split(",")
    elif name == "--dst-type" and packet.port:
        matches = "LOCAL" in value.split(",")
    elif name in {"--dport", "--dports"} and packet.port:
        matches = any(int(a) <= packet.port <= int(b or a) for a, b in re.findall(r"(\d{1,5})(?::(\d{1,5}))?", value))
    return None if matches is None else matches != negated


def within(part: str, whole: str) -> bool | None:
    """Return whether ``part`` is in the network or the range FIRST-LAST; None if only partly, or if not known."""
    first, _, last = whole.partition("-")
    try:
        inner = ip_network(part)
        lowest, highest = ip_network(first, strict=False)[0], ip_network(last or first, strict=False)[-1]
    except ValueError:
        return None
    if inner.version != lowest.version or int(inner[-1]) < int(lowest) or int(inner[0]) > int(highest):
        return False
    return (int(lowest) <= int(inner[0]) and int(inner[-1]) <= int(highest)) or None
