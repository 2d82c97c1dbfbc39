"""Check that iptables, ufw and firewalld on the host let the cluster's packets pass."""

from __future__ import annotations

from ipaddress import ip_network
from typing import TYPE_CHECKING

from scaler.model.findings import Finding, FindingKind
from scaler.model.iptables import Packet, dropped_by
from scaler.preflight import Check, NewHost, unmet_unless
from scaler.preflight.proxy import DEFAULT_MODE

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.model.firewalld import Firewalld

_KUBELET_PORT = 10250
_UFW = ":ufw-user-input "
_FIREWALLD = ":INPUT_ZONES "
# The default ports of tunnels, by their kernel module.
_TUNNELS = {"ipip": "4", "vxlan": "8472/udp", "geneve": "6081/udp", "wireguard": "51820/udp"}
_OWN_TUNNELS = {"calico": {"vxlan": "4789/udp"}, "cilium": {"wireguard": "51871/udp"}}


def _check_firewall(subject: NewHost) -> Iterator[Finding]:
    """Check that the active and the saved IPv4 rules of iptables accept pod traffic and the required TCP ports."""
    if subject.is_node:
        yield from _of_node(subject)
    yield from _check_ports(subject, of_ufw=False)


def _check_ufw(subject: NewHost) -> Iterator[Finding]:
    """Check that ufw allows the TCP ports of the API server, etcd and BGP; the ports of tunnels are not checked."""
    return _check_ports(subject, of_ufw=True)


def _of_node(subject: NewHost) -> Iterator[Finding]:
    """Check that the host's own packet filter lets pods talk to each other, and API servers to the kubelet."""
    settings, host, model = subject.cluster.settings, subject.host, subject.model
    link, pods = subject.facts.link_of(host.address), settings.pod_networks[0]
    if link is None or ":" in host.address:
        return
    masters = [master for master in subject.cluster.masters if master.name != host.name]
    # Daemons of networks add their own rules that accept the packets of pods.
    bridged = settings.cni == "routed" or (model is not None and model.uses("peer_ip"))
    for source, rules in subject.facts.firewall.rules.items():
        if _FIREWALLD in rules:
            # firewalld wrote these, and its own check has the remedies that last.
            continue
        who = f"{source}, which is loaded at boot," if source.startswith("/") else source
        # ufw replaces rules that were added with iptables.
        ufw = _UFW in rules
        who = "ufw" if ufw else who
        if bridged and (rule := dropped_by(rules, "FORWARD", Packet(pods, pods, link.name))):
            yield Finding.unmet(
                "forwarding-dropped",
                f"{who} drops the packets of pods: {rule}",
                fix=f"ufw route allow from {pods} && ufw route allow to {pods}"
                if ufw
                else f"add -I FORWARD -s {pods} -j ACCEPT and the same with -d, also to the rules that are loaded "
                "at boot",
            )
        for master in masters:
            if rule := dropped_by(rules, "INPUT", Packet(master.address, host.address, link.name, _KUBELET_PORT)):
                yield Finding.unmet(
                    "port-closed",
                    f"{who} blocks the API server on {master.name} from the kubelet's port {_KUBELET_PORT}: {rule}",
                    fix=_ufw_allow((each.address for each in masters), _KUBELET_PORT)
                    if ufw
                    else "accept that TCP port from the masters, also in the rules that are loaded at boot",
                )
                break


def closed_ports(firewalld: Firewalld, interface: str, ports: Mapping[str, Sequence[str]]) -> Iterator[Finding]:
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
        yield Finding(
            unmet_unless(unsure, FindingKind.action), "port-closed", message, firewalld.command(name, options)
        )


def _check_ports(subject: NewHost, *, of_ufw: bool) -> Iterator[Finding]:
    """Check that ufw, or else iptables, lets other hosts reach the ports other than the kubelet's."""
    address, link = subject.host.address, subject.facts.link_of(subject.host.address)
    if link is None or ":" in address:
        return
    for source, rules in subject.facts.firewall.rules.items():
        if (_UFW in rules) != of_ufw or _FIREWALLD in rules:
            continue
        for name, clients in clients_by_port(subject).items():
            port = int(name.removesuffix("/tcp"))
            others = (each for each in dict.fromkeys(clients) if each != address and port != _KUBELET_PORT)
            dropped = [each for each in others if dropped_by(rules, "INPUT", Packet(each, address, link.name, port))]
            if dropped:
                yield _closed_port("ufw" if of_ufw else source, dropped, port)


def _closed_port(source: str, clients: Sequence[str], port: int) -> Finding:
    rules = [f"INPUT -s {client} -p tcp --dport {port} -j ACCEPT" for client in clients]
    if source == "ufw":
        fix = _ufw_allow(clients, port)
    elif source.startswith("/"):
        # The lines of the built-in chains come before all rules.
        after_chains = "/^[*]filter/,/^COMMIT/s|^:OUTPUT .*|&"
        fix = " && ".join(f"sed -i '{after_chains}\\n-A {rule}|' {source}" for rule in rules)
    else:
        fix = " && ".join(f"{source} -I {rule}" for rule in rules)
    return Finding.unmet("port-closed", f"{source} drops connections of the cluster to port {port}", fix=fix)


def _ufw_allow(clients: Iterable[str], port: int) -> str:
    return " && ".join(f"ufw allow proto tcp from {client} to any port {port}" for client in clients)


def _check_firewalld(subject: NewHost) -> Iterator[Finding]:
    """Check that firewalld lets other hosts reach the host's components, and forwards the packets of pods."""
    firewalld, link = subject.facts.firewalld, subject.facts.link_of(subject.host.address)
    if firewalld is None:
        return
    if not firewalld.runtime and not firewalld.permanent:
        yield Finding.action(
            "firewalld-unreadable",
            "firewalld is enabled, and its zones cannot be read: it may reject packets",
            fix="check them there: firewall-cmd --list-all-zones",
        )
        return
    interface = link.name if link else ""
    yield from closed_ports(firewalld, interface, clients_by_port(subject))
    if subject.is_node:
        yield from _of_pods(subject, firewalld, interface, _nodes(subject))


def clients_by_port(subject: NewHost) -> dict[str, Sequence[str]]:
    """Return the TCP ports of the host's components, each with the addresses of the hosts that connect to it."""
    cluster, own = subject.cluster, subject.host.address
    everyone = _addresses((host.address for host in cluster.hosts().values()), own)
    masters = _addresses((host.address for host in cluster.masters), own)
    members = _addresses((host.address for host in cluster.etcd), own)
    nodes = _nodes(subject)
    balancers = _addresses((host.address for host in cluster.loadbalancers), own)
    ports: dict[str, Sequence[str]] = {}
    if subject.becomes == "masters":
        ports[f"{cluster.settings.api_server_port}/tcp"] = [*nodes, *balancers] or everyone
    if subject.has_member:
        ports |= {"2379/tcp": masters, "2380/tcp": members}
    if subject.is_node:
        ports |= {"10250/tcp": masters} | {f"{port}/tcp": nodes for port in subject.network.needs.ports}
    return ports


def proxy_mode(subject: NewHost) -> str:
    """Return the mode of the kube-proxy that the host gets."""
    return subject.cluster.settings.kube_proxy_mode or subject.existing.mode or DEFAULT_MODE


def tunnels(subject: NewHost) -> dict[str, Sequence[str]]:
    """Return the default ports or protocols of the network's tunnels, each with the addresses of the other nodes."""
    known = _TUNNELS | _OWN_TUNNELS.get(subject.cluster.settings.cni, {})
    return {known[module]: _nodes(subject) for module in subject.network.needs.modules if module in known}


def _nodes(subject: NewHost) -> list[str]:
    cluster = subject.cluster
    return _addresses((host.address for host in (*cluster.masters, *cluster.workers)), subject.host.address)


def _addresses(addresses: Iterable[str], own: str) -> list[str]:
    """Return the addresses of other hosts; if there are none yet, the host's own stands for those that come later."""
    return [address for address in addresses if address != own] or [own]


def _of_pods(subject: NewHost, firewalld: Firewalld, interface: str, nodes: Sequence[str]) -> Iterator[Finding]:
    settings, network = subject.cluster.settings, subject.network
    # With the backend iptables, the rules of a network's daemon come before those of firewalld.
    overruled = not firewalld.nftables and settings.cni != "routed"
    trusts_interfaces = any(zone.accepts and zone.interfaces for zone in firewalld.permanent)
    for pods in network.cidrs or settings.pod_networks:
        if zone := next((zone for zone in firewalld.zones_of(pods, interface) if not zone.accepts), None):
            is_unsure = overruled or trusts_interfaces or firewalld.may_accept_more(zone)
            yield Finding(
                unmet_unless(is_unsure, FindingKind.action),
                "forwarding-dropped",
                f"firewalld's zone {zone.name} rejects the packets of pods ({pods})",
                firewalld.command("trusted", f"--change-source={pods}"),
            )
    # Their ports can be configured.
    for each in closed_ports(firewalld, interface, tunnels(subject)):
        yield Finding.action("tunnel-port-closed", f"{each.message} for tunnels", fix=each.fix)
    rejected = any(not zone.accepts for node in nodes for zone in firewalld.zones_of(node, interface))
    if rejected and network.tunnels != "always" and not overruled:
        subnet = ip_network(subject.facts.with_prefix(subject.host.address), strict=False)
        yield Finding.action(
            "pods-unreachable",
            "firewalld may reject connections from other nodes to its pods, like those of API servers to webhooks",
            fix=firewalld.command("trusted", f"--change-source={subnet}"),
        )


CHECKS = [
    Check("firewall", _check_firewall),
    Check("firewalld", _check_firewalld),
    Check("ufw", _check_ufw),
]
