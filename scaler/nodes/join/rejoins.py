"""Decide how hosts join that run as nodes of the cluster already; nothing is changed."""

from __future__ import annotations

from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ssh import on_each
from scaler.errors import PreflightError, ScalerError
from scaler.install.node_cidrs import are_from_node_cidrs
from scaler.model.findings import Finding
from scaler.model.rejoin import BEFORE_ANNOTATION, Rejoin, free_cidrs, is_stray, overlaps
from scaler.nodes import networks
from scaler.nodes.join import installed_node, pod_addresses
from scaler.nodes.rejoin.cordons import was_cordoned
from scaler.preflight import HostFinding, of_error, on_host

if TYPE_CHECKING:
    from collections.abc import Container, Sequence

    from scaler.model.inventory import Host
    from scaler.model.state import ClusterState, Node
    from scaler.nodes.join.installed_node import InstalledNode
    from scaler.session.session import Session


class _PodCidrs(NamedTuple):
    """Classify the pod CIDRs that a host uses."""

    # Written in a file of another installer, which scaler does not change.
    fixed: list[str]
    # Given to the host's new Node.
    kept: tuple[str, ...]
    # Not those of its Node; these can also be addresses of pods.
    stale: list[str]
    # Without a route on the host.
    unrouted: list[str]


@dataclass
class RejoinFinder:
    """Collect the ``rejoins`` of hosts, and as ``findings`` what their plan has to say, or why a host is refused."""

    session: Session
    state: ClusterState
    as_masters: bool = False
    rejoins: dict[str, Rejoin] = field(default_factory=dict)
    findings: list[HostFinding] = field(default_factory=list)

    def inspect(self, hosts: Sequence[Host], *, without_role: Container[str] = ()) -> None:
        """Read ``hosts`` in parallel, and record a rejoin or a refusal for each host that has to join again.

        ``without_role`` names the Nodes that have yet to get the role of a master.
        """
        results = on_each(hosts, lambda host: installed_node.read(self.session.ssh, host))
        for host in hosts:
            node = self.state.node(host.name)
            installation_or_error = results[host.name]
            # A Node has this annotation only while it joins again.
            rejoin_is_unfinished = node is not None and BEFORE_ANNOTATION in node.metadata.annotations
            must_rejoin = node is None or host.name in without_role or rejoin_is_unfinished
            # Even without must_rejoin, a host needs a rejoin if its pod network is broken; both methods check that.
            try:
                if isinstance(installation_or_error, ScalerError):
                    self._refuse_if_rejoin_needed(host, node, installation_or_error, must_rejoin=must_rejoin)
                else:
                    self._record_rejoin_if_needed(host, node, installation_or_error, must_rejoin=must_rejoin)
            except ScalerError as e:
                self._refuse(host, e)

    def _refuse_if_rejoin_needed(
        self, host: Host, node: Node | None, read_error: ScalerError, *, must_rejoin: bool
    ) -> None:
        """Refuse an unreadable ``host`` if it ``must_rejoin``, or has pods outside the pod CIDRs of its ``node``."""
        if must_rejoin or (node is not None and self._stray_pods(node)):
            self._refuse(host, read_error)

    def _refuse(self, host: Host, error: ScalerError) -> None:
        self.findings.append(of_error(host.name, "rejoin", error))

    def _record_rejoin_if_needed(
        self, host: Host, node: Node | None, installed: InstalledNode, *, must_rejoin: bool
    ) -> None:
        """Record a rejoin and its impact for ``host``, if it ``must_rejoin`` or its pod network is broken.

        Raises PreflightError if the repair would have to change a file of another installer.
        """
        settings = self.session.cluster.settings
        installed_by_scaler = installed.claim.get("node") == host.name
        keeps_files = self._keeps_files(installed_by_scaler=installed_by_scaler)
        cidrs = self._classify_cidrs(node, installed, keeps_files=keeps_files)
        network_is_broken = bool(cidrs.stale or cidrs.unrouted)
        if not must_rejoin and not network_is_broken:
            return
        if keeps_files:
            is_of_this_cluster = installed_node.has_own_kubelet(self.session.ssh, host, settings)
        else:
            is_of_this_cluster = installed_by_scaler or node is not None
        if not is_of_this_cluster:
            return
        if set(cidrs.stale) & set(cidrs.fixed):
            raise self._fixed_cidr_error(host, node, cidrs.fixed)
        # Some networks have neither a bridge nor a file that shows the old pod CIDR, so any new CIDR needs a reset.
        gets_new_cidr = node is None and not cidrs.kept
        rejoin = Rejoin(
            kept_cidrs=cidrs.kept,
            resets_pod_network=network_is_broken or (self._uses_node_cidrs and gets_new_cidr),
            keeps_files=keeps_files,
            moves_kubelet=self._moves_kubelet(host, installed),
            stays_cordoned=node is not None and was_cordoned(node),
        )
        self.rejoins[host.name] = rejoin
        message = _describe(node, rejoin, cidrs)
        self.findings.append(on_host(host.name, "rejoin", Finding.impact("rejoin", message)))

    def _keeps_files(self, *, installed_by_scaler: bool) -> bool:
        """Return whether a host rejoins with its files unchanged, which happens only on adopted clusters."""
        settings = self.session.cluster.settings
        if self.as_masters:
            return settings.masters_from_reference
        return settings.adopted and not installed_by_scaler

    def _classify_cidrs(self, node: Node | None, installed: InstalledNode, *, keeps_files: bool) -> _PodCidrs:
        """Compare the pod CIDRs that a host uses with those of its ``node``, or that a new Node can get."""
        used = self._used_cidrs(installed)
        unrouted = [cidr for cidr in used if cidr in installed.unrouted]
        fixed = []
        if keeps_files:
            fixed = [cidr for cidr in used if cidr in installed.configured]
        if node is None:
            # The new Node gets the host's CIDRs if they are free; those in files that stay come first.
            kept = self._free_cidrs(fixed or used)
            stale = [cidr for cidr in used if cidr not in kept]
        else:
            kept = ()
            pod_networks = self.session.cluster.settings.pod_networks
            stale = [cidr for cidr in used if is_stray(cidr, node.spec.pod_cidrs, pod_networks)]
            if not stale:
                stale = self._stray_pods(node)
        return _PodCidrs(fixed, kept, stale, unrouted)

    @cached_property
    def _uses_node_cidrs(self) -> bool:
        """Return whether the CNI takes the addresses of pods from the pod CIDRs of their Node."""
        return are_from_node_cidrs(self.session.cluster.settings, networks.read_pod_network(self.session))

    def _used_cidrs(self, installed: InstalledNode) -> list[str]:
        """Return the pod CIDRs that the host uses, first those that its running pods have."""
        pod_networks = self.session.cluster.settings.pod_networks
        used = [cidr for cidr in (*installed.on_bridges, *installed.configured) if overlaps(cidr, pod_networks)]
        if not used or not self._uses_node_cidrs:
            return []
        return list(dict.fromkeys(used))

    def _stray_pods(self, node: Node) -> list[str]:
        """Return the addresses of the node's pods that lie outside its pod CIDRs."""
        pods = pod_addresses.read(self.session.kube, node.name)
        strays = pod_addresses.find_strays(pods, [node], self.session.cluster.settings)
        if not strays or not self._uses_node_cidrs:
            return []
        return list(strays[node.name].values())

    def _free_cidrs(self, used: Sequence[str]) -> tuple[str, ...]:
        """Return one of the ``used`` CIDRs for each pod network; none, unless all of them can be given to a Node."""
        taken: list[str] = []
        for node in self.state.nodes:
            taken += node.spec.pod_cidrs
        for rejoin in self.rejoins.values():
            taken += rejoin.kept_cidrs
        return free_cidrs(used, taken, self.session.cluster.settings.node_masks)

    def _moves_kubelet(self, host: Host, installed: InstalledNode) -> bool:
        """Return whether the kubelet needs another endpoint; a host that stays in its group keeps the one it has."""
        cluster = self.session.cluster
        group = cluster.masters if self.as_masters else cluster.workers
        if cluster.settings.adopted or any(host.name == member.name for member in group):
            return False
        if self.as_masters:
            # A master's kubelet uses its own API server.
            return True
        worker_endpoint = cluster.settings.endpoint_for(host, master=False)
        return bool(installed.server) and installed.server != f"https://{worker_endpoint}"

    def _fixed_cidr_error(self, host: Host, node: Node | None, fixed: Sequence[str]) -> PreflightError:
        """Return the error for pod CIDRs that are ``fixed`` in a file of the host, but that its Node cannot have."""
        problem = f"another installer's file in /etc/cni/net.d has the pod CIDR {', '.join(fixed)}"
        again = "then run the same command again"
        if node is None:
            return PreflightError(f"{problem}, which is not free", hint=f"write a free pod CIDR there, {again}")
        node_cidrs = ", ".join(node.spec.pod_cidrs)
        return PreflightError(
            f"{problem}, its Node has {node_cidrs}", hint=f"write {node_cidrs} there on {host.name}, {again}"
        )


def _describe(node: Node | None, rejoin: Rejoin, cidrs: _PodCidrs) -> str:
    """Return the plan's warning on why a host joins again, and what happens to it."""
    parts = []
    if cidrs.unrouted:
        parts.append(f"the host has no route to its own pods in {cidrs.unrouted[0]}")
    parts.append("its Node is kept" if node else "it is still installed as a node, but has no Node")
    if rejoin.kept_cidrs:
        parts.append(f"the new Node gets the host's pod CIDR {', '.join(rejoin.kept_cidrs)}")
    if cidrs.stale:
        examples = ", ".join(cidrs.stale[:2])
        if node:
            parts.append(f"the host uses {examples}, but its Node has {', '.join(node.spec.pod_cidrs)}")
        else:
            parts.append(f"the host uses {examples}, which the new Node cannot have")
    if rejoin.resets_pod_network:
        parts.append("pods outside the Node's pod CIDR restart with new addresses")
    parts.append("its kubelet restarts" if rejoin.keeps_files else "its files are updated, and its kubelet restarts")
    if rejoin.stays_cordoned:
        parts.append("it stays cordoned")
    parts.append("a rollback leaves it installed")
    return "; ".join(parts)
