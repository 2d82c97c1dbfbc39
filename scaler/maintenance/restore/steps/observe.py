"""Read the restored Nodes, and the state of their hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.parallel import run_each
from scaler.clients.ssh import on_each
from scaler.errors import ScalerError
from scaler.install.node_cidrs import are_from_node_cidrs
from scaler.install.node_roles import masters_have_role
from scaler.maintenance.restore.steps.data import restore_of
from scaler.model.findings import Finding
from scaler.model.plans.restored_nodes import ObservedNode, Presence, RestoredNodes
from scaler.model.rejoin import overlaps
from scaler.model.run_state import RunState
from scaler.network import cni
from scaler.nodes.join import installed_node
from scaler.smoke_tests.peers import PROBE_SECONDS

if TYPE_CHECKING:
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import Node
    from scaler.nodes.join.installed_node import InstalledNode

# The hosts that this run has read, by name.
READ_HOSTS: RunState[dict[str, InstalledNode]] = RunState(lambda _: {})


def member_hosts(cluster: Cluster) -> tuple[Host, ...]:
    """Return the hosts that should have a Node."""
    masters = cluster.masters if cluster.settings.masters_are_nodes else ()
    return (*masters, *cluster.working())


def planned_nodes(context: StepContext) -> RestoredNodes:
    """Return what the plan knows about the nodes."""
    return context.plan.restored_nodes or RestoredNodes()


def cni_clients(context: StepContext) -> cni.CniClients:
    """Return the clients of the CNI's driver; the restored data may list only lost members of etcd."""
    return cni.CniClients(context.cluster, context.kube, context.ssh, context.etcd, context.plan.leaving)


class NodeSurvey:
    """The restored ``nodes`` and the inventory's ``members``; ``errors`` has the reason for each unread host."""

    def __init__(self, context: StepContext) -> None:
        self._context = context
        self._restore = restore_of(context)
        cluster = context.cluster
        # Other steps delete the Nodes of lost hosts, and join the rebuilt ones.
        self._lost_or_rebuilt = {*context.plan.dead, *self._restore.rebuilt}
        self.nodes = {node.name: node for node in kube.nodes(context.kube)}
        self.members = {host.name: host for host in member_hosts(cluster) if host.name not in self._lost_or_rebuilt}
        self.standby = {host.name: host for host in cluster.waiting() if host.name not in self._lost_or_rebuilt}
        self.errors: dict[str, str] = {}
        self.uses_node_cidrs = self._read_network()
        self._read_hosts()
        self._answering = self._probe_kubelets()
        self._has_roles = masters_have_role(cluster.settings, self.nodes.values())

    def observe(self) -> list[ObservedNode]:
        """Return the state of each member, and of each other Node."""
        return [self._observe(name) for name in sorted({*self.members, *self.nodes})]

    def has_wrong_role(self, node: Node) -> bool:
        """Return whether the host has become a master, or has stopped being one."""
        return self._has_roles and node.is_master != (node.name in self._restore.masters)

    def _read_network(self) -> bool:
        settings = self._context.cluster.settings
        driver = cni.driver_for(settings.cni)
        try:
            return driver.needs_pod_cidr or are_from_node_cidrs(settings, driver.read(cni_clients(self._context)))
        except ScalerError as e:
            message = f"the pod CIDRs of the hosts are not compared with their Nodes: {e.message}"
            fix = "test the pod network: scaler verify"
            self._context.warn(Finding.unmet("pod-cidrs-not-compared", message, fix=fix))
            return False

    def _read_hosts(self) -> None:
        context = self._context
        hosts = [*self.members.values(), *(host for name, host in self.standby.items() if name in self.nodes)]
        for name, result in on_each(hosts, lambda host: installed_node.read(context.ssh, host)).items():
            if isinstance(result, ScalerError):
                self.errors[name] = result.message
            else:
                context[READ_HOSTS][name] = result

    def _probe_kubelets(self) -> set[str]:
        """Return the Nodes of unread hosts whose kubelet answers; the restored conditions say nothing about now."""
        owners = {host.address: name for name, host in self.members.items()}
        names = []
        for name, node in self.nodes.items():
            if name in self._context[READ_HOSTS] or name in self._lost_or_rebuilt:
                continue
            # At an address that was reused, the kubelet of another node would answer.
            if node.internal_ip and owners.get(node.internal_ip, name) == name:
                names.append(name)
        errors = run_each(names, self._context.kube.within(PROBE_SECONDS).probe_kubelet)
        return {name for name, error in errors.items() if error is None}

    def _observe(self, name: str) -> ObservedNode:
        node = self.nodes.get(name)
        if node and name in self._lost_or_rebuilt:
            was_worker = name in self._restore.rebuilt and not node.is_master
            return ObservedNode(name, node, Presence.EMPTY, member=False, removed=was_worker)
        return ObservedNode(
            name,
            node,
            self._presence(name),
            member=name in self.members,
            removed=name in self.standby or name in planned_nodes(self._context).removed,
            cidrs=self._used_cidrs(name),
            outdated=node is not None and self._is_outdated(node),
        )

    def _presence(self, name: str) -> Presence:
        installed = self._context[READ_HOSTS].get(name)
        if installed is None:
            return Presence.ANSWERING if name in self._answering else Presence.SILENT
        if installed.kubelet_unit or installed.claim.get("node") == name:
            return Presence.INSTALLED
        # The kubelet of another installer leaves no receipt, and may be stopped.
        return Presence.INSTALLED if name in self.members and self._used_cidrs(name) else Presence.EMPTY

    def _used_cidrs(self, name: str) -> list[str]:
        """Return the host's pod CIDRs, first those that new pods get."""
        installed = self._context[READ_HOSTS].get(name)
        if installed is None or not self.uses_node_cidrs:
            return []
        networks = self._context.cluster.settings.pod_networks
        return [cidr for cidr in (*installed.configured, *installed.on_bridges) if overlaps(cidr, networks)]

    def _is_outdated(self, node: Node) -> bool:
        if node.metadata.deleted or self.has_wrong_role(node):
            return True
        # A kubelet that has started during the outage registers a bare Node as soon as the API is back.
        is_new = node.metadata.created is not None and node.metadata.created > self._restore.began
        return is_new and not node.spec.pod_cidrs
