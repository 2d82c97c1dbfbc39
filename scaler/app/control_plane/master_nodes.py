"""Plan the repair of masters whose Node is missing, lacks its role, or has another pod CIDR than its host."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.app import networks, preflight
from scaler.app.leaving_hosts import must_be_same
from scaler.app.rejoins import RejoinFinder
from scaler.errors import PreflightError
from scaler.gateways import kube
from scaler.install import node_roles
from scaler.install.workers import TemplateNodes
from scaler.plan.recipes import add_node

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.model.state import ClusterState, Node
    from scaler.plan.plan import Plan


def add_to_plan(session: Session, plan: Plan, hosts: Sequence[Host], progress: Callable[[str], None]) -> Plan:
    """Return ``plan`` with the steps that repair the Nodes of the masters ``hosts``, if they need that."""
    cluster, settings = session.cluster, session.cluster.settings
    if not settings.masters_are_nodes:
        return plan
    state = kube.inspect(session.kube)
    nodes = [node for master in cluster.masters if (node := state.node(master.name))]
    have_role = node_roles.masters_have_role(settings, nodes)
    incomplete = {node.name for node in nodes if (have_role and not node.is_master) or _is_joining(node)}
    finder = RejoinFinder(session, state, as_masters=True)
    finder.inspect(hosts, without_role=incomplete)
    warnings = preflight.must_pass(finder.findings)
    _must_have_kubelets(state, [host for host in hosts if host.name not in finder.rejoins])
    repaired = [host for host in hosts if host.name in finder.rejoins]
    if not repaired:
        return plan
    must_be_same(session, state, repaired, group="masters")
    session.store.verify(session.installer.masters.store_binaries(settings, repaired, "masters"), progress)
    rejoins, marks = finder.rejoins, TemplateNodes(plan).master_marks(settings)
    others = [node for node in nodes if node.name not in incomplete]
    if (shared := node_roles.of_other_masters(settings, others)) is not None:
        marks = shared
        # Some installers cordon masters instead of tainting them.
        if all(node.spec.unschedulable for node in others):
            rejoins = {name: each.model_copy(update={"stays_cordoned": True}) for name, each in rejoins.items()}
    # A Node that has its role keeps the labels and taints that people left on it.
    lacking = sorted(rejoins.keys() - {node.name for node in nodes if node.is_master})
    warnings += [f"{name}: its Node gets {', '.join(marks.words)}" for name in lacking if marks.words]
    existing = networks.inspect_hosts(session, state, repaired).existing_nodes
    steps = add_node.join_steps(list(rejoins), rejoins=rejoins, network=existing.needs_join_step)
    # The last step verifies the membership, of which the Nodes are a part.
    return plan.model_copy(
        update={
            "steps": (*plan.steps[:-1], *steps, *plan.steps[-1:]),
            "warnings": (*plan.warnings, *warnings),
            "rejoins": rejoins,
            "marks": dict.fromkeys(lacking, marks),
            "inherited_variables": existing.inherited_variables,
        }
    )


def _is_joining(node: Node) -> bool:
    return add_node.RUN_ANNOTATION in node.metadata.annotations


def _must_have_kubelets(state: ClusterState, not_repaired: Sequence[Host]) -> None:
    for host in not_repaired:
        if state.node(host.name) is None:
            raise PreflightError(
                f"{host.name} has no Node, and no kubelet of this cluster is installed there",
                hint=f"add it again after: scaler remove-master {host.name} --allow-even",
            )
