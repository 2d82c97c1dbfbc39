"""Check that scaler can set up a load balancer on a host without breaking another service."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import backend_lines
from scaler.model.findings import Finding
from scaler.model.iptables import VRRP, Packet, dropped_by
from scaler.network import load_balancers
from scaler.preflight import components, firewall

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Cluster, Host
    from scaler.network.balancer_host import BalancerFacts

BY_HAND = "set up or stop the load balancer by hand, then change the group 'loadbalancers' in the inventory"
# The default of the role haproxy. Each connection takes two files, and health checks take some more.
_DEFAULT_MAXCONN, _SPARE_CONNECTIONS = 20000, 50
_CONNECTIONS_PER_HOST = 20
_OTHER_HOST = "choose another host for the load balancer (--loadbalancers in set-endpoint)"


def why_foreign(cluster: Cluster, host: Host, facts: BalancerFacts) -> str:
    """Return why a load balancer or Keepalived on ``host`` is not scaler's for ``cluster``; empty if it is."""
    program, keepalived = load_balancers.own_program(cluster.settings), facts.files.get("keepalived", "")
    serves = host in cluster.loadbalancers and cluster.settings.api_port in facts.ports
    if not facts.installed and (serves or facts.ports_of(program)):
        return (
            f"{facts.ports[cluster.settings.api_port] if serves else program} is in use, and scaler did not set it up"
        )
    if cluster.settings.vip and "vrrp_instance" in keepalived and "scaler-check-api" not in keepalived:
        return "keepalived is in use, and scaler did not set it up"
    backends = backend_lines.hosts(facts.files.get(program, ""), cluster.settings.api_server_port)
    if backends and all(backends.isdisjoint(each.aliases) for each in cluster.hosts().values()):
        return f"{program} serves another cluster ({', '.join(sorted(backends))})"
    return ""


def default_maxconn(cluster: Cluster, facts: BalancerFacts) -> int:
    """Return the default of haproxy_maxconn; an adopted cluster gets a container's limit, if that is enough."""
    possible = facts.open_files // 2 - _SPARE_CONNECTIONS
    enough = cluster.settings.adopted and possible >= _CONNECTIONS_PER_HOST * len(cluster.hosts())
    return min(possible, _DEFAULT_MAXCONN) if enough else _DEFAULT_MAXCONN


def violations(cluster: Cluster, target: Cluster, host: Host, facts: BalancerFacts) -> Iterator[Finding]:
    """Yield each reason why ``host`` cannot be a load balancer of ``target``, which is ``cluster`` after the change."""
    settings, program, member = (
        target.settings,
        load_balancers.own_program(target.settings),
        host in cluster.loadbalancers,
    )
    port, own_ports = settings.api_port, facts.ports_of(program)
    if why := why_foreign(target.model_copy(update={"loadbalancers": cluster.loadbalancers}), host, facts):
        same_endpoint = member and settings.api_endpoint == cluster.settings.api_endpoint
        yield Finding.unmet(
            "foreign-balancer",
            why,
            fix=BY_HAND if same_endpoint else f"{_OTHER_HOST}, or disable that service if it is unused",
        )
        return
    yield from components.balancer_violations(target.variables_of(host), facts)
    if not own_ports:
        yield from components.wrong_nginx_paths(target.variables_of(host), facts)
    keepalived = facts.files.get("keepalived", "")
    other_vip = "scaler-check-api" in keepalived and f" {settings.vip}/" not in keepalived
    if not member and (other_vip or (own_ports and port not in own_ports)):
        yield Finding.unmet(
            "former-endpoint",
            "it still serves a former endpoint",
            fix=f"reset it first: scaler remove-loadbalancer {host.name}",
        )
    if port in facts.ports.keys() - own_ports:
        yield Finding.unmet(
            "port-in-use", f"port {port} is in use by {facts.ports[port] or 'another program'}", fix=_OTHER_HOST
        )
    elif port == settings.api_server_port and host in target.masters:
        yield Finding.unmet("port-in-use", f"port {port} of a master belongs to its API server", fix=_OTHER_HOST)
    if settings.vip and "nginx" in facts.running and f"listen {host.address}:{port};" in facts.files["nginx"]:
        yield Finding.unmet(
            "nginx-without-vip",
            f"nginx listens only at {host.address}, and a reload cannot add the VIP",
            fix=_OTHER_HOST,
        )
    if program == "haproxy" and not own_ports:
        wanted = int(str(target.variables_of(host).get("haproxy_maxconn", default_maxconn(target, facts))))
        yield from maxconn_violations(facts, "haproxy_maxconn", wanted)
    yield from _closed_ports(target, host, facts)


def maxconn_violations(facts: BalancerFacts, variable: str, wanted: int) -> Iterator[Finding]:
    """Yield a violation if HAProxy cannot open enough files for the ``wanted`` value of ``variable``."""
    possible = facts.open_files // 2 - _SPARE_CONNECTIONS
    if wanted > possible:
        message = f"HAProxy cannot have {wanted} connections with the host's limit of {facts.open_files} open files"
        yield Finding.unmet("too-few-open-files", message, fix=f"set {variable}: {possible} in the inventory")


def _closed_ports(target: Cluster, host: Host, facts: BalancerFacts) -> Iterator[Finding]:
    settings, interface = target.settings, facts.interface_with(host.address)
    clients = [each.address for each in (*target.masters, *target.workers) if each.name != host.name]
    peers = [each.address for each in target.loadbalancers if each.name != host.name and settings.vip]
    if facts.firewalld:
        yield from firewall.closed_ports(
            facts.firewalld, interface, {f"{settings.api_port}/tcp": clients, "vrrp": peers}
        )
        return
    address, port = settings.vip or host.address, settings.api_port
    traffic = {
        f"TCP port {port}": [Packet(each, address, interface, port) for each in clients],
        "VRRP (IP protocol 112)": [Packet(each, host.address, interface, protocol=VRRP) for each in peers],
    }
    for name, packets in traffic.items():
        verdicts = ((each, dropped_by(rules, "INPUT", each)) for each in packets for rules in facts.rules.values())
        if dropped := next((f"from {packet.source}: {rule}" for packet, rule in verdicts if rule), ""):
            yield Finding.unmet(
                "port-closed",
                f"its firewall drops {name} {dropped}",
                fix="accept it, also in the rules that are loaded at boot",
            )
