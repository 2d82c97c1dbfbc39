"""Add workers: all in one batch, but a failed host does not stop the others.

[power on → preflight] → join the nodes → write the inventory
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

from scaler.drain.forecast.fates import describe_finalizers
from scaler.errors import PreflightError
from scaler.install.builds import BUILD_FROM_TEMPLATES, NodeBuild
from scaler.model.findings import Finding
from scaler.model.plans.plan import InheritedSettings, Plan, StepSpec
from scaler.model.plans.recipe import together
from scaler.model.plans.untouched import spare
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.network import pod_cidrs
from scaler.nodes.hooks import recipe as hooks
from scaler.nodes.join.recipe import NO_REJOINS, join_steps
from scaler.nodes.power.standby import POWER_ON_HOSTS, RUN_PREFLIGHT
from scaler.nodes.write_inventory import WRITE_INVENTORY

if TYPE_CHECKING:
    from collections.abc import Container, Iterable, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import FromModel
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState, Node


NOTHING_INHERITED = InheritedSettings()


class NodeState(Enum):
    """The state of a host in the cluster before the change."""

    NEW = "new"
    UNFINISHED = "partially joined by an earlier run, or in need of a repair"
    UNLISTED = "a node already, but not in the inventory"
    PRESENT = "a worker already"

    @property
    def needs_join(self) -> bool:
        """Return whether a host in this state still has to join as a node."""
        return self in {NodeState.NEW, NodeState.UNFINISHED}


def node_state(host: Host, cluster: Cluster, state: ClusterState) -> NodeState:
    """Return the state of ``host``; raises PreflightError if the inventory and the cluster contradict each other."""
    node = state.node(host.name)
    is_in_inventory = any(host.name == worker.name for worker in cluster.workers)
    if node is None:
        return NodeState.NEW
    if node.metadata.deleted:
        hint = describe_finalizers(node) or "wait until it is deleted"
        raise PreflightError(f"{host.name}: its Node is being deleted", hint=hint)
    if RUN_ANNOTATION in node.metadata.annotations:
        # An earlier run began to join this Node, and did not finish.
        return NodeState.UNFINISHED
    if is_in_inventory:
        _must_be_same_and_ready(host, node)
        return NodeState.PRESENT
    if not node.ready:
        raise PreflightError(
            f"{host.name} is a node already, not Ready, and was not created by scaler: {node.why_not_ready}",
            hint=f"repair it; or stop its kubelet, and delete the Node: scaler kubectl -- delete node {host.name}",
        )
    return NodeState.UNLISTED


def must_not_be_master(node: Node | None) -> None:
    """Raise PreflightError for the Node of a spare that is a master, as between an edit and ``apply --prune``."""
    if node and node.is_master:
        raise PreflightError(f"{node.name} is still a master, by the labels of its Node")


def _must_be_same_and_ready(host: Host, node: Node) -> None:
    """Raise PreflightError if the Node of a worker has another address than the inventory, or is not Ready."""
    if node.internal_ip and node.internal_ip != host.address:
        raise PreflightError(
            f"{host.name}: the inventory has {host.address}, its Node has {node.internal_ip}",
            hint=f"correct the inventory; if the host has a new address, first run: scaler remove-node {host.name}",
        )
    if not node.ready:
        raise PreflightError(
            f"{host.name} is a worker of this cluster already and not Ready: {node.why_not_ready}",
            hint="find the cause: scaler status; repair it, or if the host runs, add it again after: "
            f"scaler remove-node {host.name}",
        )


def plan(
    cluster: Cluster,
    state: ClusterState,
    hosts: Iterable[Host],
    *,
    warnings: Iterable[Finding] = (),
    existing: InheritedSettings = NOTHING_INHERITED,
    build: NodeBuild = BUILD_FROM_TEMPLATES,
    to_boot: Container[str] = (),
    rejoins: Mapping[str, Rejoin] = NO_REJOINS,
) -> Plan:
    """Return the plan that makes ``hosts`` workers; empty if all of them are workers already.

    The hosts in ``to_boot`` do not answer yet, so preflight is a step of the plan. The hosts in ``rejoins`` still have
    a kubelet from an earlier join. ``existing`` has the settings that new nodes inherit from the existing ones, and
    ``build`` says how they get their credentials and files.
    """
    hosts_by_name = {host.name: host for host in hosts}
    host_states = {name: node_state(host, cluster, state) for name, host in hosts_by_name.items()}
    # A host that rejoins needs the steps of a join, whatever the state of its Node.
    for name in rejoins:
        host_states[name] = NodeState.UNFINISHED

    # A present host is a node and in the inventory already. Each other host is either joining or unlisted.
    present = [name for name in hosts_by_name if host_states[name] is NodeState.PRESENT]
    names_to_add = [name for name in hosts_by_name if name not in present]
    joining = [name for name in names_to_add if host_states[name].needs_join]
    # An unlisted node is in the cluster but not in the inventory. It is only tested and written into the inventory.
    unlisted_hosts = [hosts_by_name[name] for name in names_to_add if host_states[name] is NodeState.UNLISTED]
    booting = [name for name in joining if name in to_boot]
    must_have_free_cidrs(cluster, state, joining)

    steps: list[StepSpec] = []
    if booting:
        steps += together(booting, POWER_ON_HOSTS)
        steps += together(joining, RUN_PREFLIGHT)
    steps += join_steps(
        joining,
        build,
        rejoins=rejoins,
        with_cni_step=existing.needs_join_step,
        names_to_verify=names_to_add,
        to_boot=to_boot,
    )
    steps += together(names_to_add, WRITE_INVENTORY)

    reference_node = build.source
    return Plan(
        change="add-node",
        cluster=cluster.name,
        hosts=tuple(hosts_by_name[name] for name in names_to_add),
        steps=hooks.around(cluster, steps, first_action="before-add"),
        present=tuple(present),
        warnings=(
            *warnings,
            *build.warnings,
            *_rotation_notes(reference_node),
            *_label_and_taint_warnings(cluster, state, unlisted_hosts),
        ),
        spared=spare(cluster, "nodes", "load balancers", "etcd"),
        untouched=build.entries.untouched if build.entries else "",
        inherited_variables=existing.inherited_variables,
        from_model=reference_node,
        # The static routes and /etc/hosts entries for the new nodes.
        entries=build.entries,
        rejoins=dict(rejoins),
    )


def must_have_free_cidrs(cluster: Cluster, state: ClusterState, joining: Sequence[str]) -> None:
    """Refuse the change if a pod network has too few free pod CIDRs for the ``joining`` hosts."""
    without_cidr = [name for name in joining if not _has_cidr(state, name)]
    allocated: list[str] = []
    for node in state.nodes:
        allocated += node.spec.pod_cidrs
    for network, node_prefix_length in cluster.settings.node_masks.items():
        same_family = [cidr for cidr in allocated if _is_ipv6(cidr) == _is_ipv6(network)]
        # If no Node has a pod CIDR of this IP family, the cluster may not allocate any, so the network is not checked.
        if same_family:
            pod_cidrs.must_hold(network, node_prefix_length, used=same_family, wanted=len(without_cidr))


def _is_ipv6(cidr: str) -> bool:
    return ":" in cidr


def _has_cidr(state: ClusterState, name: str) -> bool:
    node = state.node(name)
    return bool(node and node.spec.pod_cidr)


def _rotation_notes(source: FromModel | None) -> list[Finding]:
    """Return a note if the model's certificates do not rotate; ``status`` reports them before they expire."""
    if source is None or not (source.model.kubelet.serving or source.model.kube_proxy):
        return []
    message = f"not all certificates of new nodes rotate; before {source.expires}, run: scaler certs renew"
    return [Finding.note("certificates-do-not-rotate", message)]


def _label_and_taint_warnings(cluster: Cluster, state: ClusterState, unlisted: Iterable[Host]) -> Iterable[Finding]:
    """Yield a finding for each ``unlisted`` host whose Node lacks labels or taints of the inventory.

    An unlisted host is a node, but not a worker in the inventory. scaler does not change its Node.
    """
    for host in unlisted:
        node = state.node(host.name)
        if node is None:
            continue
        wanted_labels_and_taints = cluster.carried_by(host)
        missing = wanted_labels_and_taints.missing(node)
        if missing:
            message = f"it is a node already and is left as it is: it has no {', no '.join(missing)}"
            fix = "to set the labels and taints: scaler apply --plan"
            yield Finding.action("marks-missing", message, fix=fix, subject=host.name)
