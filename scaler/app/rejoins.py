"""Decide how hosts join that run as nodes of the cluster already; nothing is changed."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING

from scaler.app import networks, pod_addresses
from scaler.errors import PreflightError, ScalerError
from scaler.facts import installed_node
from scaler.gateways.ssh import on_each
from scaler.install.node_cidrs import are_from_node_cidrs
from scaler.model.rejoin import BEFORE_ANNOTATION, Rejoin, free_cidrs, is_stray, overlaps
from scaler.preflight import Finding
from scaler.steps.rejoin.cordons import was_cordoned

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from scaler.app.session import Session
    from scaler.facts.installed_node import InstalledNode
    from scaler.model.inventory import Host
    from scaler.model.state import ClusterState, Node


@dataclass
class RejoinFinder:
    """Collect the ``rejoins`` of hosts, and as ``findings`` what their plan has to say, or why a host is refused."""

    session: Session
    state: ClusterState
    as_masters: bool = False
    rejoins: dict[str, Rejoin] = field(default_factory=dict)
    findings: list[Finding] = field(default_factory=list)

    def inspect(self, hosts: Sequence[Host], *, without_role: Container[str] = ()) -> None:
        """Read ``hosts`` in parallel; one that needs no rejoin is left out, unless its Node is ``without_role``."""
        results = on_each(hosts, lambda host: installed_node.read(self.session.ssh, host))
        for host in hosts:
            node, result = self.state.node(host.name), results[host.name]
            needed = node is None or host.name in without_role or BEFORE_ANNOTATION in node.metadata.annotations
            try:
                if not isinstance(result, ScalerError):
                    self._decide(host, node, result, needed=needed)
                elif needed or (node and self._stray_pods(node)):
                    self._refuse(host, result)
            except ScalerError as e:
                self._refuse(host, e)

    def _refuse(self, host: Host, error: ScalerError) -> None:
        self.findings.append(Finding(check="rejoin", host=host.name, message=error.message, remedy=error.hint))

    def _decide(self, host: Host, node: Node | None, installed: InstalledNode, *, needed: bool) -> None:
        settings = self.session.cluster.settings
        has_receipt = installed.claim.get("node") == host.name
        keeps_files = settings.masters_from_reference if self.as_masters else settings.adopted and not has_receipt
        used = self._used_cidrs(installed)
        fixed = [cidr for cidr in used if keeps_files and cidr in installed.configured]
        kept = () if node else self._if_free(fixed or used)
        if node:
            stale = [cidr for cidr in used if is_stray(cidr, node.spec.pod_cidrs, settings.pod_networks)]
            stale = stale or self._stray_pods(node)
        else:
            stale = [cidr for cidr in used if cidr not in kept]
        unrouted = [cidr for cidr in used if cidr in installed.unrouted]
        if not (needed or stale or unrouted):
            return
        if keeps_files and not installed_node.has_own_kubelet(self.session.ssh, host, settings):
            return
        if not (keeps_files or has_receipt or node):
            return
        if set(stale) & set(fixed):
            raise self._fixed_cidr_error(host, node, fixed)
        rejoin = self.rejoins[host.name] = Rejoin(
            kept_cidrs=kept,
            # Some networks have neither a bridge nor a file that shows the pod CIDR.
            resets_pod_network=bool(stale or unrouted) or (self._uses_node_cidrs and not (node or kept)),
            keeps_files=keeps_files,
            moves_kubelet=self._moves_kubelet(host, installed),
            stays_cordoned=node is not None and was_cordoned(node),
        )
        message = _describe(node, rejoin, stale)
        if unrouted:
            message = f"the host has no route to its own pods in {unrouted[0]}; {message}"
        self.findings.append(Finding(check="rejoin", host=host.name, message=message, warning=True))

    @cached_property
    def _uses_node_cidrs(self) -> bool:
        return are_from_node_cidrs(self.session.cluster.settings, networks.network(self.session))

    def _used_cidrs(self, installed: InstalledNode) -> list[str]:
        """Return the pod CIDRs that the host uses, first those that its running pods have."""
        pod_networks = self.session.cluster.settings.pod_networks
        used = [cidr for cidr in (*installed.on_bridges, *installed.configured) if overlaps(cidr, pod_networks)]
        return list(dict.fromkeys(used)) if used and self._uses_node_cidrs else []

    def _stray_pods(self, node: Node) -> list[str]:
        """Return the addresses of the node's pods that lie outside its pod CIDRs."""
        pods = pod_addresses.read(self.session.kube, node.name)
        found = pod_addresses.find_strays(pods, [node], self.session.cluster.settings)
        return list(found[node.name].values()) if found and self._uses_node_cidrs else []

    def _if_free(self, used: Sequence[str]) -> tuple[str, ...]:
        """Return one of the ``used`` CIDRs for each pod network; none, unless all of them can be given to a Node."""
        taken = [cidr for node in self.state.nodes for cidr in node.spec.pod_cidrs]
        taken += [cidr for rejoin in self.rejoins.values() for cidr in rejoin.kept_cidrs]
        return free_cidrs(used, taken, self.session.cluster.settings.node_masks)

    def _moves_kubelet(self, host: Host, installed: InstalledNode) -> bool:
        """Return whether the kubelet needs another endpoint; a host that stays in its group keeps the one it has."""
        cluster = self.session.cluster
        group = cluster.masters if self.as_masters else cluster.workers
        if cluster.settings.adopted or any(host.name == member.name for member in group):
            return False
        wanted = f"https://{cluster.settings.endpoint_for(host, master=False)}"
        return self.as_masters or installed.server not in {"", wanted}

    def _fixed_cidr_error(self, host: Host, node: Node | None, fixed: Sequence[str]) -> PreflightError:
        problem = f"another installer's file in /etc/cni/net.d has the pod CIDR {', '.join(fixed)}"
        again = "then run the same command again"
        if node is None:
            return PreflightError(f"{problem}, which is not free", hint=f"write a free pod CIDR there, {again}")
        own = ", ".join(node.spec.pod_cidrs)
        return PreflightError(f"{problem}, its Node has {own}", hint=f"write {own} there on {host.name}, {again}")


def _describe(node: Node | None, rejoin: Rejoin, stale: Sequence[str]) -> str:
    parts = ["its Node is kept" if node else "it is still installed as a node, but has no Node"]
    if rejoin.kept_cidrs:
        parts.append(f"the new Node gets the host's pod CIDR {', '.join(rejoin.kept_cidrs)}")
    if stale:
        why = f"but its Node has {', '.join(node.spec.pod_cidrs)}" if node else "which the new Node cannot have"
        parts.append(f"the host uses {', '.join(stale[:2])}, {why}")
    if rejoin.resets_pod_network:
        parts.append("pods outside the Node's pod CIDR restart with new addresses")
    parts.append("its kubelet restarts" if rejoin.keeps_files else "its files are updated, and its kubelet restarts")
    if rejoin.stays_cordoned:
        parts.append("it stays cordoned")
    return "; ".join([*parts, "a rollback leaves it installed"])
