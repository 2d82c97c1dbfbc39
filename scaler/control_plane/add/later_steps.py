"""Try, while planning, what the steps after a change of etcd's members need: they cannot be rolled back.

Each check calls the code of its step, on the running masters or as a dry run.
"""

from __future__ import annotations

from functools import partial
from http import HTTPStatus
from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.clients.kube.errors import dry_run_denial
from scaler.clients.probes import running
from scaler.clients.ssh import https
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.load_balancers import probes as balancer_probes
from scaler.control_plane.steps.api_servers import why_not_ready
from scaler.control_plane.steps.start_control_plane import health_request
from scaler.engine.host_context import hosts_except
from scaler.install.masters import CONTROLLER_PORTS
from scaler.model.endpoints import join_host_port
from scaler.model.findings import Finding, refuse
from scaler.model.plans.step import Tag
from scaler.nodes.join.steps.register_nodes import registration_denial

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.engine.host_context import StepContext
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session

_ALLOW = "allow that first"


def check(session: Session, plan: Plan) -> Plan:
    """Raise PreflightError if a later step of ``plan`` would fail; return the plan with its warnings."""
    plan = plan_checks.add_to_plan(session, plan)
    # A plan that is made in advance is made again, and checked, once the earlier rounds have run.
    if plan.empty or plan.without_api or session.planning.earlier_rounds.plans:
        return plan
    context = session.context(plan)
    obstacles = list(_master_obstacles(context))
    denials = list(_node_denials(context))
    warnings: list[Finding] = []
    # A hook may lift a denial, and the removal of a lost member cannot wait. If it stays, its step fails.
    if plan.has_step(Tag.RUNS_HOOKS) or (plan.dead and not plan.joining):
        warnings += [Finding.impact("node-change-denied", each.advice, subject=each.subject) for each in denials]
    else:
        obstacles += denials
    refuse(obstacles)
    warnings += balancer_probes.check(context)
    return session.with_skipped_balancers(plan, warnings)


def _master_obstacles(context: StepContext) -> Iterator[Finding]:
    """Yield why the control plane could not be verified once the new masters vote."""
    if context.plan.adds_to != "masters" or not context.plan.joining:
        return
    for master in hosts_except(context.masters, {host.name for host in context.plan.leaving}):
        if why := why_not_ready(context, master):
            yield Finding.unmet(
                "api-server-unusable",
                f"this machine cannot use its API server: {why}",
                fix=f"check the route to {master.name}, and journalctl -u kube-apiserver there",
                subject=master.name,
            )
    # New masters get the flags of the running ones.
    reference = context.masters[0]
    components = running.read_flags(context.ssh, reference).components
    for controller in sorted(components.keys() & CONTROLLER_PORTS):
        request = health_request(controller, components[controller])
        (response,) = https.send(context.ssh, reference, [request])
        # An unhealthy controller is a reason for another master, and shows that the check works.
        if response.error and response.status != HTTPStatus.INTERNAL_SERVER_ERROR:
            endpoint = join_host_port(request.address, request.port)
            yield Finding.unmet(
                "controller-unverifiable",
                f"{controller} does not serve /healthz at {endpoint}, so a new one could not be verified: "
                f"{response.error}",
                fix=f"check --secure-port and --authorization-always-allow-paths of {controller}",
                subject=reference.name,
            )


def _node_denials(context: StepContext) -> Iterator[Finding]:
    """Yield why the Nodes of the plan could not be registered or deleted."""
    plan = context.plan
    for name in plan.hosts_of(Tag.ADDS_NODE):
        if why := registration_denial(context, plan.host(name)):
            yield Finding.unmet("node-denied", f"its Node cannot be created: {why}", fix=_ALLOW, subject=name)
    if plan.removes_from != "masters":
        return
    for host in plan.leaving:
        if why := dry_run_denial(partial(context.kube.delete, resources.NODES, [host.name], dry_run=True)):
            yield Finding.unmet("node-denied", f"its Node cannot be deleted: {why}", fix=_ALLOW, subject=host.name)
