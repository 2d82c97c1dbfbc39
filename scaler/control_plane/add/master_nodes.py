"""Plan the repair of masters whose Node is missing, lacks its role, or has another pod CIDR than its host."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.errors import PreflightError
from scaler.install import node_roles
from scaler.install.workers import TemplateNodes
from scaler.model.findings import Finding
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.nodes import networks
from scaler.nodes.join import preflight
from scaler.nodes.join import recipe as join_node
from scaler.nodes.join.rejoins import RejoinFinder
from scaler.nodes.leave.checks import must_be_same

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.model.node_marks import Marks
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState, Node
    from scaler.session.session import Session


def add_to_plan(session: Session, plan: Plan, hosts: Sequence[Host], progress: Callable[[str], None]) -> Plan:
    """Return ``plan`` with the steps that repair the Nodes of the masters ``hosts``, if they need that."""
    settings = session.cluster.settings
    if not settings.masters_are_nodes:
        return plan
    state = kube.inspect(session.kube)
    nodes = _nodes_of(state, session.cluster.masters)
    incomplete = _find_incomplete(settings, nodes)
    finder = RejoinFinder(session, state, as_masters=True)
    finder.inspect(hosts, without_role=incomplete)
    warnings = preflight.warnings_or_raise(finder.findings)
    to_repair = [host for host in hosts if host.name in finder.rejoins]
    not_repaired = [host for host in hosts if host not in to_repair]
    _must_have_nodes(state, not_repaired)
    plan = plan.with_warnings(*_not_ready_warnings(state, not_repaired))
    if not to_repair:
        return plan
    must_be_same(session, state, to_repair, group="masters")
    binaries = session.installer.masters.store_binaries(settings, to_repair, "masters")
    session.store.verify(binaries, progress)

    intact_nodes = [node for node in nodes if node.name not in incomplete]
    marks, stay_cordoned = _marks_of_masters(settings, plan, intact_nodes)
    rejoins = finder.rejoins
    if stay_cordoned:
        rejoins = {name: rejoin.model_copy(update={"stays_cordoned": True}) for name, rejoin in rejoins.items()}
    # A Node that has its role keeps the labels and taints that people left on it.
    with_role = {node.name for node in nodes if node.is_master}
    without_role = sorted(rejoins.keys() - with_role)
    if marks.words:
        message = f"its Node gets {', '.join(marks.words)}"
        warnings += [Finding.impact("master-marks-restored", message, subject=name) for name in without_role]

    existing = networks.inspect_hosts(session, state, to_repair).settings_to_inherit()
    join_steps = join_node.join_steps(list(rejoins), rejoins=rejoins, with_cni_step=existing.needs_join_step)
    # The plan's last step stays last: it verifies the membership, of which the Nodes are a part.
    steps = (*plan.steps[:-1], *join_steps, *plan.steps[-1:])
    return plan.model_copy(
        update={
            "steps": steps,
            "warnings": (*plan.warnings, *warnings),
            "rejoins": rejoins,
            "marks": dict.fromkeys(without_role, marks),
            "inherited_variables": existing.inherited_variables,
        }
    )


def _nodes_of(state: ClusterState, hosts: Sequence[Host]) -> list[Node]:
    """Return the Nodes of the ``hosts`` that have one."""
    nodes = [state.node(host.name) for host in hosts]
    return [node for node in nodes if node is not None]


def _find_incomplete(settings: Settings, master_nodes: Sequence[Node]) -> set[str]:
    """Return the names of the ``master_nodes`` whose join is unfinished, or that lack the role of a master."""
    incomplete = {node.name for node in master_nodes if RUN_ANNOTATION in node.metadata.annotations}
    if node_roles.masters_have_role(settings, master_nodes):
        incomplete |= {node.name for node in master_nodes if not node.is_master}
    return incomplete


def _marks_of_masters(settings: Settings, plan: Plan, intact_nodes: Sequence[Node]) -> tuple[Marks, bool]:
    """Return the labels and taints that a master's Node has in this cluster, and whether it is kept cordoned."""
    shared_marks = node_roles.of_other_masters(settings, intact_nodes)
    if shared_marks is None:
        return TemplateNodes(plan).master_marks(settings), False
    # Some installers cordon masters instead of tainting them.
    return shared_marks, all(node.spec.unschedulable for node in intact_nodes)


def _not_ready_warnings(state: ClusterState, not_repaired: Sequence[Host]) -> list[Finding]:
    """Return each requested master whose Node stays not Ready; it must not prevent the repair of the masters' lists."""
    return [
        Finding.unmet(
            "master-not-ready",
            f"its Node is not Ready, and add-master does not repair that: {node.why_not_ready.rstrip('.')}",
            fix="find the cause: scaler status",
            subject=node.name,
        )
        for node in _nodes_of(state, not_repaired)
        if not node.ready
    ]


def _must_have_nodes(state: ClusterState, not_repaired: Sequence[Host]) -> None:
    """Raise PreflightError if a master has no Node, and no repair would give it one."""
    for host in not_repaired:
        if state.node(host.name) is None:
            raise PreflightError(
                f"{host.name} has no Node, and no kubelet of this cluster is installed there",
                hint=f"add it again after: scaler remove-master {host.name} --allow-even",
            )
