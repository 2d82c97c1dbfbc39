"""Check that the host's own rules in nftables let the cluster's packets pass, and let iptables work."""

from __future__ import annotations

import shlex
from ipaddress import ip_network
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

from scaler.model.findings import Finding, FindingKind
from scaler.model.iptables import IPIP, TCP, UDP, Packet, within
from scaler.model.nftables import Table, dropping_chains, family_of
from scaler.preflight import Check, NewHost, firewall

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

_ACTIVE = "nftables"
_KUBELET_HEALTH_PORT = 10248
# The checks "firewall" and "firewalld" follow these, and have the remedies that last.
_TABLES_OF_IPTABLES = {f"{family} {name}" for family in ("ip", "ip6") for name in ("filter", "mangle", "raw")}
_FIREWALLD = "firewalld"
# The daemons of these networks read all tables with iptables-save.
_READ_ALL_TABLES = {"calico", "cilium"}
_STATEMENTS_OF_IPTABLES = {"xt", "counter", "limit", "accept", "drop", "return", "jump", "goto"}


class _Traffic(NamedTuple):
    """Packets that must pass ``hook``, and the conditions of the rules that would accept them."""

    description: str
    hook: Literal["input", "forward"]
    packets: Sequence[Packet]
    conditions: Sequence[str]
    code: str = "port-closed"
    kind: FindingKind = FindingKind.unmet


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that the active and the saved rules of nftables accept the cluster's traffic, and let iptables work."""
    has_iptables = "iptables" in (subject.facts.programs or ())
    needed = list(_traffic(subject))
    for source, tables in subject.facts.firewall.nftables.items():
        for table in tables:
            if table.name == _FIREWALLD:
                continue
            is_of_iptables = has_iptables and str(table) in _TABLES_OF_IPTABLES
            for traffic in needed:
                chains = {name for each in traffic.packets for name in dropping_chains(table, traffic.hook, each)}
                for chain in sorted(chains):
                    if not (is_of_iptables and chain.isupper()):
                        yield _dropped(source, f"{table} {chain}", traffic)
    # These come last, since their remedy may rename a table.
    if subject.is_node:
        yield from _incompatible_tables(subject)


def _dropped(source: str, chain: str, traffic: _Traffic) -> Finding:
    rules = shlex.quote("; ".join(f"insert rule {chain} {condition} accept" for condition in traffic.conditions))
    if source == _ACTIVE:
        who, fix = source, f"nft {rules}"
    else:
        who, fix = f"{source}, which is loaded at boot,", f"printf '\\n%s\\n' {rules} >> {source}"
    return Finding(traffic.kind, traffic.code, f"{who} drops {traffic.description} in chain {chain}", fix)


def _traffic(subject: NewHost) -> Iterator[_Traffic]:
    for port, clients in firewall.clients_by_port(subject).items():
        yield from _to_host(subject, port, clients)
    if not subject.is_node:
        return
    # Their ports can be configured.
    for port, nodes in firewall.tunnels(subject).items():
        for traffic in _to_host(subject, port, nodes):
            yield traffic._replace(code="tunnel-port-closed", kind=FindingKind.action)
    local = Packet("127.0.0.1", "127.0.0.1", "lo", _KUBELET_HEALTH_PORT)
    yield _Traffic("connections on the loopback interface", "input", [local], ["iifname lo"])
    for pods in subject.network.cidrs or subject.cluster.settings.pod_networks:
        family = family_of(pods)
        masters = [master.address for master in subject.cluster.masters if master.name != subject.host.name]
        api_port = subject.cluster.settings.api_server_port
        # The interfaces of pods and tunnels do not exist yet.
        packets = [Packet(pods, pods, "")]
        packets += [Packet(pods, master, "", api_port) for master in masters if family_of(master) == family]
        conditions = [f"{family} saddr {pods}", f"{family} daddr {pods}"]
        yield _Traffic(f"the packets of pods ({pods})", "forward", packets, conditions, "forwarding-dropped")


def _to_host(subject: NewHost, port: str, clients: Sequence[str]) -> Iterator[_Traffic]:
    """Yield the traffic of other hosts to ``port``, which is like 10250/tcp, or the number of the protocol IPIP."""
    address, link = subject.host.address, subject.facts.link_of(subject.host.address)
    family = family_of(address)
    others = [each for each in dict.fromkeys(clients) if each != address and family_of(each) == family]
    if link is None or not others:
        return
    number, _, name = port.partition("/")
    # A host may connect from another address in the subnet than its own.
    subnet = str(ip_network(subject.facts.with_prefix(address), strict=False))
    admitted = dict.fromkeys(subnet if within(each, subnet) else each for each in others)
    sources = f"{family} saddr {{ {', '.join(admitted)} }}"
    if name:
        packets = [Packet(each, address, link.name, int(number), TCP if name == "tcp" else UDP) for each in others]
        yield _Traffic(f"connections to port {port}", "input", packets, [f"{sources} {name} dport {number}"])
    else:
        packets = [Packet(each, address, link.name, protocol=IPIP) for each in others]
        yield _Traffic("IPIP packets", "input", packets, [f"{sources} meta l4proto {number}"])


def _incompatible_tables(subject: NewHost) -> Iterator[Finding]:
    found = subject.facts.firewall
    families = {family_of(pods) for pods in subject.cluster.settings.pod_networks}
    for table in found.nftables.get(_ACTIVE, ()):
        if table.family not in families or str(table) not in found.incompatible:
            continue
        if user := _failing_user(subject, table, in_built_in_chain=found.incompatible[str(table)]):
            message = f"table {table} has native rules of nftables that iptables cannot read, so {user} would fail"
            yield _separate(table, message)


def _failing_user(subject: NewHost, table: Table, *, in_built_in_chain: bool) -> str:
    """Return the component that needs to read ``table`` with iptables; empty if none does."""
    cni = subject.cluster.settings.cni
    if table.name == "filter" and in_built_in_chain and firewall.proxy_mode(subject) in {"iptables", "ipvs"}:
        return "kube-proxy"
    if cni in _READ_ALL_TABLES or (cni == "flannel" and table.name == "filter" and in_built_in_chain):
        return cni
    return "the CNI plugins" if table.name == "nat" else ""


def _separate(table: Table, message: str) -> Finding:
    """Return the refusal with the command that takes the native rules out of ``table``."""
    rules = [(name, rule) for name, chain in table.chains.items() for rule in chain.rules]
    native = [(name, rule) for name, rule in rules if not all(map(_is_of_iptables, rule.statements))]
    # nft cannot load the extensions of iptables again, so such a table cannot be renamed.
    if native and any("xt" in statement for _, rule in rules for statement in rule.statements):
        fix = " && ".join(
            shlex.join(["nft", f"delete rule {table} {name} handle {rule.handle}"]) for name, rule in native
        )
        message += "; add the same rules with iptables before you delete them, also where they are loaded at boot"
    else:
        renamed = f"nft list table {table} | sed 's/^table {table} /table {table}_site /'"
        fix = f"(echo delete table {table}; {renamed}) | nft -f -"
        message += "; rename the table, also where it is loaded at boot"
    return Finding.unmet("nftables-incompatible", message, fix=fix)


def _is_of_iptables(statement: dict[str, Any]) -> bool:
    """Return whether iptables writes such a statement itself."""
    match statement:
        case {"match": {"right": {"set": _}}}:
            return False
        case {"match": {"right": str(name)}} if name.startswith("@"):
            return False
        case {"match": {"left": {"meta": {"key": key}}}}:
            return key in {"iifname", "oifname", "l4proto", "mark", "pkttype"}
        case {"match": {"left": left}}:
            return "payload" in left or "&" in left
    return statement.keys() <= _STATEMENTS_OF_IPTABLES


CHECKS = [Check("nftables", _check)]
