"""Decide which static routes to pods and Services the masters need, if they are no Nodes."""

from __future__ import annotations

import re
from ipaddress import ip_address, ip_network
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.model.base import Value
from scaler.model.entry_lines import is_pod_cidr

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

# The gateways by destination. In a change, a destination without gateways is deleted.
Routes = dict[str, tuple[str, ...]]
_COMMAND = re.compile(r"[^#]*\bip (?:-[46] )?route (?:add|replace) ([\da-f.:]+/\d+)(?= (?:nexthop )?via )")
_GATEWAY = re.compile(r" via ([\da-f.:]+)")


class HostRouting(Value):
    """The output of ``host/read/node/routes.py``; ``kernel`` has all static routes of the host."""

    kernel: Routes = Field(default={})
    # The cluster's networks for which the host depends on static routes.
    networks: tuple[str, ...] = ()
    # The networks that the host reaches without a gateway.
    links: tuple[str, ...] = ()
    # The text of scaler's unit, and of the site's files that set routes at boot.
    unit: str = ""
    boot_files: dict[str, str] = Field(default={}, repr=False)
    daemons: tuple[str, ...] = ()
    has_network_manager: bool = False

    @property
    def saved(self) -> Routes:
        """The routes into ``networks`` that the host sets at boot."""
        return into(routes_in("\n".join([*self.boot_files.values(), self.unit])), self.networks)

    @property
    def active(self) -> Routes:
        """The routes into ``networks`` that the host uses now."""
        return into(self.kernel, self.networks)

    @property
    def routes(self) -> Routes:
        """The routes into ``networks`` that the host uses now, or after a boot."""
        return self.saved | self.active

    def is_neighbor(self, address: str) -> bool:
        """Return whether ``address`` can be a gateway of the host."""
        gateway = ip_address(address)
        return not gateway.is_link_local and any(gateway in ip_network(link, strict=False) for link in self.links)


def routes_in(text: str) -> Routes:
    """Return the routes that the ``ip route`` commands in ``text`` set."""
    commands = filter(None, map(_COMMAND.match, text.split("\n")))
    return {command[1]: tuple(_GATEWAY.findall(command.string, command.end())) for command in commands}


def arguments(destination: str, gateways: Sequence[str]) -> str:
    """Return a route as the arguments of ``ip route``."""
    via = " nexthop via " if gateways[1:] else " via "
    return via.join([destination, *gateways])


def edit_commands(text: str, changes: Routes) -> str:
    """Return a file of the site without the commands that contradict ``changes``, or with their new gateway."""
    lines = []
    for line in text.split("\n"):
        destination, old = next(iter(routes_in(line).items()), ("", ()))
        new = changes.get(destination, old)
        # A line with several commands stays, since the others are unknown.
        if new == old or re.search(r"[;&]|\\$", line):
            lines.append(line)
        elif new:
            hops = r" (?:nexthop )?via [\da-f.:]+(?:(?: dev \S+| weight \d+)* nexthop via [\da-f.:]+)*(?: weight \d+)?"
            lines.append(re.sub(re.escape(destination) + hops, arguments(destination, new), line))
    return "\n".join(lines)


def into(routes: Routes, networks: Collection[str]) -> Routes:
    """Return the ``routes`` into ``networks``. A wider route is narrowed to the network, so it affects nothing else."""
    result: Routes = {}
    # The most specific route comes last, and wins.
    for destination in sorted(routes, key=lambda each: ip_network(each, strict=False).prefixlen):
        target = ip_network(destination, strict=False)
        for network in map(ip_network, networks):
            if network.version == target.version and network.overlaps(target):
                narrower = network if network.prefixlen > target.prefixlen else target
                result[str(narrower)] = routes[destination]
    return result


def to_nodes(routes: Routes, pod_network: str, nodes: Collection[str]) -> Routes:
    """Return the ``routes`` that lead to a single node's pods via the address of one of ``nodes``."""
    return {cidr: via for cidr, via in routes.items() if is_pod_cidr(cidr, pod_network) and via[0] in nodes}


def wanted(masters: Sequence[Routes], of_nodes: Routes, pod_network: str, nodes: Collection[str]) -> Routes:
    """Return the routes that each master needs, from those that the ``masters`` have.

    ``nodes`` are the addresses of all Nodes. ``of_nodes`` are the routes to their pods, if masters need one for each
    node. A master that was down may lack routes, and may have routes via removed nodes.
    """
    result: Routes = {}
    for destination in sorted({destination for routes in masters for destination in routes}):
        choices = [routes[destination] for routes in masters if destination in routes]
        via_nodes = [gateways for gateways in choices if set(gateways).issubset(nodes)]
        is_on_all = len(choices) == len(masters)
        is_of_removed_node = of_nodes and is_pod_cidr(destination, pod_network) and not (via_nodes or is_on_all)
        if not is_of_removed_node:
            result[destination] = (via_nodes or choices)[0]
    for cidr, gateways in of_nodes.items():
        # A node in another subnet is reached via a router, which all masters agree on.
        is_via_router = cidr in result and all(routes.get(cidr) == result[cidr] for routes in masters)
        if not is_via_router or result[cidr][0] in nodes:
            result[cidr] = gateways
    return result


def changes_to(routes: Routes, target: Mapping[str, tuple[str, ...]]) -> Routes:
    """Return the changes that turn ``routes`` into ``target``."""
    every = sorted({*routes, *target})
    return {each: target.get(each, ()) for each in every if set(routes.get(each, ())) != set(target.get(each, ()))}


def without_gateways(routes: Routes, leaving: Collection[str], pod_network: str, others: Sequence[str]) -> Routes:
    """Return the changes after which ``routes`` do not use the ``leaving`` addresses.

    A route to one node's pods is deleted. Any node can forward the other routes, so one of ``others`` takes over.
    """
    changes: Routes = {}
    for destination, gateways in routes.items():
        staying = tuple(gateway for gateway in gateways if gateway not in leaving)
        if staying == gateways:
            continue
        same_family = [address for address in others if (":" in address) == (":" in destination)]
        successor = () if is_pod_cidr(destination, pod_network) else tuple(same_family[:1])
        changes[destination] = staying or successor
    return changes
