"""Add and delete the lines about a node in files of other hosts: its name, and the route to its pods."""

from __future__ import annotations

import re
from ipaddress import ip_network

CIDR = r"\d+\.\d+\.\d+\.\d+/\d+"
_ROUTE = re.compile(rf"[^#]*\bip route (?:add|replace) ({CIDR}) via ([\d.]+)")


def with_block(text: str, node: str, block: str) -> str:
    """Return /etc/hosts with ``block`` as what scaler adds for ``node``; an empty one is deleted."""
    begin, end = (f"# {mark} scaler: node {node}\n" for mark in ("BEGIN", "END"))
    rest = re.sub(rf"(?ms)^{re.escape(begin)}.*?^{re.escape(end)}", "", text)
    return rest.removesuffix("\n") + f"\n{begin}{block}\n{end}" if block else rest


def with_route(text: str, pod_network: str, address: str, line: str, after: str) -> str:
    """Return ``text`` with ``line``, or none, as the route to the pods at ``address``.

    It follows the other routes, or the line ``after``; raises ValueError if there is neither.
    """
    lines = [each for each in text.split("\n") if (route(each, pod_network) or [""])[0] != address]
    if line:
        routes = [at for at, each in enumerate(lines) if route(each, pod_network)]
        lines.insert((routes[-1] if routes else lines.index(after)) + 1, line)
    return "\n".join(lines)


def route(line: str, pod_network: str) -> tuple[str, str] | None:
    """Return address and pod CIDR of a node, if ``line`` sets the route to its pods."""
    found = _ROUTE.match(line)
    return (found[2], found[1]) if found and is_pod_cidr(found[1], pod_network) else None


def is_pod_cidr(text: str, pod_network: str) -> bool:
    """Return whether ``text`` can be one node's part of the pod network."""
    try:
        part, whole = ip_network(text), ip_network(pod_network)
    except ValueError:
        return False
    return part.network_address in whole and whole.prefixlen < part.prefixlen < part.max_prefixlen
