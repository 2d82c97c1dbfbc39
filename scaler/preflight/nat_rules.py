"""Check that no NAT rule of an earlier cluster would take the packets of this one: the first translation wins."""

from __future__ import annotations

import re
import shlex
from itertools import pairwise
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.model import versions
from scaler.model.findings import Finding
from scaler.model.iptables import within
from scaler.preflight import Check, NewHost, firewall

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.nftables import Rule, Table

# The plugin portmap adds the jumps to this chain when a pod has a host port.
_HOST_PORTS = "CNI-HOSTPORT-DNAT"
_SERVICES = "KUBE-SERVICES"
# The names of the chains and tables of Kubernetes and of pod networks.
_OF_CLUSTERS = re.compile(r"(?i)(OLD_)?(kube|cni|cali|calico|cilium|flannel)([-_].*)?")
# From this version on, kube-proxy deletes the rules of its other modes when it starts.
_CLEANS_UP = "1.29"
_SHOWN = 3


class _Stale(NamedTuple):
    """Rules in one place, with the ``commands`` that delete them; ``is_of_cluster`` unless one is the site's own."""

    where: str
    chains: list[str]
    commands: Sequence[tuple[str, ...]]
    is_of_cluster: bool


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that no NAT rule of an earlier cluster would misdirect connections."""
    if subject.ours:
        return
    for stale in _find(subject):
        names = ", ".join(list(dict.fromkeys(stale.chains))[:_SHOWN])
        message = f"{stale.where} has NAT rules of an earlier cluster in {names}, which would misdirect connections"
        yield Finding.unmet("stale-nat-rules", message, fix=" && ".join(map(shlex.join, stale.commands)))


def of_former_node(subject: NewHost) -> tuple[tuple[str, ...], ...]:
    """Return the commands that delete all stale rules; none if the site has written one of the rules."""
    found = list(_find(subject)) if subject.is_node else []
    if not all(stale.is_of_cluster for stale in found):
        return ()
    return tuple(command for stale in found for command in stale.commands)


def _find(subject: NewHost) -> Iterator[_Stale]:
    found = subject.facts.firewall
    for program, text in found.nat.items():
        rules = list(dict.fromkeys(_NatTable(subject, program, text).stale_rules()))
        commands = [(program, "-w", "-t", "nat", "-D", *_words(rule)) for rule in rules]
        is_of_cluster = all(_names_cluster(_chain_of(rule), _option(rule, "-[jg]")) for rule in rules)
        if rules:
            yield _Stale(program, [_chain_of(rule) for rule in rules], commands, is_of_cluster)
    for table in found.nftables.get("nftables", ()):
        yield from _native(subject, table)


def _names_cluster(*names: str) -> bool:
    return any(map(_OF_CLUSTERS.fullmatch, names))


def _has_running_container(subject: NewHost, comment: str) -> bool:
    """Return whether a rule is for a container of the site: Podman and nerdctl use the CNI plugins too."""
    return any(container in comment for container in subject.facts.firewall.containers)


def _is_of_pods(subject: NewHost, address: str) -> bool:
    return any(within(address, pods) for pods in subject.network.cidrs or subject.cluster.settings.pod_networks)


def _proxy_replaces(subject: NewHost, *, native: bool) -> bool:
    """Return whether kube-proxy rewrites or deletes its old rules, in nftables or in the default backend."""
    if firewall.proxy_mode(subject) == "none":
        return False
    is_same_mode = native == (firewall.proxy_mode(subject) == "nftables")
    return is_same_mode or versions.reached(subject.cluster.settings.kubernetes_version, _CLEANS_UP)


class _NatTable:
    """The table nat in one backend of iptables; a rule is its line without ``-A``."""

    def __init__(self, subject: NewHost, program: str, text: str) -> None:
        self._subject = subject
        is_default_backend = "-" not in program
        self._rewritten = {_SERVICES} if is_default_backend and _proxy_replaces(subject, native=False) else set()
        self._chains: dict[str, list[str]] = {}
        for rule in re.findall(r"(?m)^-A (.+)", text):
            self._chains.setdefault(_chain_of(rule), []).append(rule)

    def stale_rules(self) -> Iterator[str]:
        """Yield the rules to delete."""
        for rule in self._chains.get(_HOST_PORTS, ()):
            if self._translates(rule) and not _has_running_container(self._subject, rule):
                yield rule
        for chain in ("PREROUTING", "OUTPUT"):
            yield from self._misdirecting((chain,))
        # The plugin bridge masquerades each pod's address, which a new pod may get.
        for rule in self._chains.get("POSTROUTING", ()):
            is_of_pod = _option(rule, "-j").startswith("CNI-") and _is_of_pods(self._subject, _option(rule, "-s"))
            if is_of_pod and not _has_running_container(self._subject, rule):
                yield rule

    def _misdirecting(self, chains: tuple[str, ...]) -> Iterator[str]:
        """Yield the jumps to a cluster's chains that translate, and the site's own translations to pods."""
        for rule in self._chains.get(chains[-1], ()):
            target = _option(rule, "-[jg]")
            if target in {_HOST_PORTS, *self._rewritten, *chains} or _has_running_container(self._subject, rule):
                continue
            if target == "DNAT":
                address = re.sub(r"^\[|\](:.*)?$|(?<=\.)(\d+):.*", r"\2", _option(rule, "--to-destination"))
                if _is_of_pods(self._subject, address):
                    yield rule
            elif not _OF_CLUSTERS.fullmatch(target):
                yield from self._misdirecting((*chains, target))
            elif self._translates(rule):
                yield rule

    def _translates(self, rule: str, visited: tuple[str, ...] = ()) -> bool:
        """Return whether ``rule``, or a chain that it leads to, changes the destination of packets."""
        target = _option(rule, "-[jg]")
        further = () if target in visited else self._chains.get(target, ())
        return target == "DNAT" or any(self._translates(each, (*visited, target)) for each in further)


def _chain_of(rule: str) -> str:
    return rule.partition(" ")[0]


def _words(rule: str) -> list[str]:
    """Split a rule of iptables-save, which puts a backslash before quotes and backslashes in a quoted word."""
    found = re.findall(r'"((?:\\.|[^"\\])*)"|(\S+)', rule)
    return [plain or re.sub(r"\\(.)", r"\1", quoted) for quoted, plain in found]


def _option(rule: str, name: str) -> str:
    """Return the value of the last option that matches ``name``; empty if there is none."""
    values = [value for option, value in pairwise(_words(rule)) if re.fullmatch(name, option)]
    return values[-1] if values else ""


def _native(subject: NewHost, table: Table) -> Iterator[_Stale]:
    if not any(chain.hook for chain in table.chains.values()):
        return
    stale = [
        (name, rule)
        for name, chain in table.chains.items()
        for rule in chain.rules
        if _is_stale(subject, rule, is_of_cluster=_names_cluster(table.name, name))
    ]
    if not stale:
        return
    if table.name != "kube-proxy":
        commands = [("nft", f"delete rule {table} {name} handle {rule.handle}") for name, rule in stale]
        is_of_cluster = all(_names_cluster(table.name, name) for name, _ in stale)
        yield _Stale("nftables", [f"chain {table} {name}" for name, _ in stale], commands, is_of_cluster)
    elif not _proxy_replaces(subject, native=True):
        command = ("nft", "delete", "table", *str(table).split())
        yield _Stale("nftables", [f"table {table}"], [command], is_of_cluster=True)


def _is_stale(subject: NewHost, rule: Rule, *, is_of_cluster: bool) -> bool:
    targets: list[Any] = [statement["dnat"].get("addr") for statement in rule.statements if statement.get("dnat")]
    if not targets or _has_running_container(subject, rule.comment):
        return False
    return is_of_cluster or any(_is_of_pods(subject, str(target)) for target in targets)


CHECKS = [Check("nat_rules", _check, of_nodes=True)]
