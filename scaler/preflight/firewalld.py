"""Check that firewalld lets other hosts reach the host's components, and forwards the packets of pods."""

from __future__ import annotations

from ipaddress import ip_network
from typing import TYPE_CHECKING

from scaler.preflight import Check, Subject, Violation

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.model.firewalld import Firewalld

# The default ports of tunnels, by their kernel module.
_TUNNELS = {"ipip": "4", "vxlan": "8472/udp", "geneve": "6081/udp", "wireguard": "51820/udp"}
_OWN_TUNNELS = {"calico": {"vxlan": "4789/udp"}, "cilium": {"wireguard": "51871/udp"}}


def closed(firewalld: Firewalld, interface: str, ports: Mapping[str, Sequence[str]]) -> Iterator[Violation]:
    """Yield a violation for each zone that rejects some of ``ports``, which has the clients of each port."""
    lacking: dict[tuple[str, str, bool], dict[str, None]] = {}
    for port, clients in ports.items():
        for zone in (zone for client in clients for zone in firewalld.zones_of(client, interface)):
            if not zone.allows(port):
                # One command cannot add both ports and protocols.
                kind = "port" if "/" in port else "protocol"
                lacking.setdefault((zone.name, kind, firewalld.may_accept_more(zone)), {})[port] = None
    for (name, kind, unsure), wanted in lacking.items():
        options = " ".join(f"--add-{kind}={each}" for each in wanted)
        message = f"firewalld's zone {name} does not open the {kind}{'s' * (len(wanted) > 1)} {', '.join(wanted)}"
        yield _violation(message, firewalld.command(name, options), warning=unsure)


def _violation(message: str, command: str, *, warning: bool) -> Violation:
    # A plan shows only the message of a warning.
    return Violation(f"{message}; to allow it: {command}", warning=True) if warning else Violation(message, command)


def _check(subject: Subject) -> Iterator[Violation]:
    firewalld, link = subject.facts.firewalld, subject.facts.link_of(subject.host.address)
    if firewalld is None:
        return
    if not firewalld.runtime and not firewalld.permanent:
        yield Violation("firewalld is enabled, and its zones cannot be read: it may reject packets", warning=True)
        return
    interface, cluster = link.name if link else "", subject.cluster
    own = subject.host.address
    everyone = _addresses((host.address for host in cluster.hosts().values()), own)
    masters = _addresses((host.address for host in cluster.masters), own)
    members = _addresses((host.address for host in cluster.etcd), own)
    nodes = _addresses((host.address for host in (*cluster.masters, *cluster.workers)), own)
    balancers = _addresses((host.address for host in cluster.loadbalancers), own)
    ports: dict[str, Sequence[str]] = {}
    if subject.becomes == "masters":
        ports["6443/tcp"] = [*nodes, *balancers] or everyone
    if subject.has_member:
        ports |= {"2379/tcp": masters, "2380/tcp": members}
    if subject.is_node:
        ports |= {"10250/tcp": masters} | {f"{port}/tcp": nodes for port in subject.network.needs.ports}
    yield from closed(firewalld, interface, ports)
    if subject.is_node:
        yield from _of_pods(subject, firewalld, interface, nodes)


def _addresses(addresses: Iterable[str], own: str) -> list[str]:
    """Return the addresses of other hosts; if there are none yet, the host's own stands for those that come later."""
    return [address for address in addresses if address != own] or [own]


def _of_pods(subject: Subject, firewalld: Firewalld, interface: str, nodes: Sequence[str]) -> Iterator[Violation]:
    settings, network = subject.cluster.settings, subject.network
    # With the backend iptables, the rules of a network's daemon come before those of firewalld.
    overruled = not firewalld.nftables and settings.cni != "routed"
    trusts_interfaces = any(zone.accepts and zone.interfaces for zone in firewalld.permanent)
    for pods in network.cidrs or (settings.pod_cidr,):
        if zone := next((zone for zone in firewalld.zones_of(pods, interface) if not zone.accepts), None):
            yield _violation(
                f"firewalld's zone {zone.name} rejects the packets of pods ({pods})",
                firewalld.command("trusted", f"--change-source={pods}"),
                warning=overruled or trusts_interfaces or firewalld.may_accept_more(zone),
            )
    known = _TUNNELS | _OWN_TUNNELS.get(settings.cni, {})
    tunnels = {known[module]: nodes for module in network.needs.modules if module in known}
    # Their ports can be configured.
    for each in closed(firewalld, interface, tunnels):
        yield each if each.warning else _violation(f"{each.message} for tunnels", each.remedy, warning=True)
    rejected = any(not zone.accepts for node in nodes for zone in firewalld.zones_of(node, interface))
    if rejected and network.tunnels != "always" and not overruled:
        subnet = ip_network(subject.facts.with_prefix(subject.host.address), strict=False)
        yield _violation(
            "firewalld may reject connections from other nodes to its pods, like those of API servers to webhooks",
            firewalld.command("trusted", f"--change-source={subnet}"),
            warning=True,
        )


CHECK = Check("firewalld", _check)
