"""Find out for a plan which load balancers are down or have stale backends, and whether it can run despite that."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.silence import is_silent
from scaler.control_plane.load_balancers import files
from scaler.control_plane.load_balancers.steps.backends import driver_of, read_backends
from scaler.control_plane.load_balancers.steps.vip import why_vip_stays
from scaler.engine import down_balancers
from scaler.engine.down_balancers import changes_balancers
from scaler.errors import GuardError, PreflightError, StepError, UnreachableError
from scaler.model.findings import Finding
from scaler.model.plans.step import Tag
from scaler.model.summaries import host_list
from scaler.network.load_balancers.on_hosts import WithSocket

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.engine.host_context import StepContext
    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


@contextmanager
def as_preflight_error() -> Iterator[None]:
    """Turn a StepError in the block into a PreflightError, for code of the steps that is called during planning."""
    try:
        yield
    except StepError as e:
        raise PreflightError(e.message, hint=f"{e.hint or 'repair it first'}; nothing was changed") from e


def raise_if_balancers_cause_outage(context: StepContext) -> None:
    """Raise an error that names the load balancers, if they are the reason why the API does not answer."""
    if not driver_of(context).everywhere:
        try:
            read_backends(context)
        except StepError as e:
            raise UnreachableError(f"the API server does not answer: {e.message}", hint=e.hint) from e


def uses_balancers(plan: Plan) -> bool:
    """Return whether to check the load balancers: ``plan`` changes backends, or disables one to renew certificates."""
    if changes_balancers(plan):
        return True
    # Reboots and upgrades disable backends too, but they check the load balancers themselves.
    disabling_steps = plan.batches(Tag.DISABLES_BACKEND)
    return plan.kind.renews_certificates and bool(disabling_steps)


def inspect(context: StepContext) -> list[Finding]:
    """Return warnings about the load balancers that are down or have stale backends.

    Raises an error if a load balancer would make the run of the plan fail.
    """
    plan = context.plan
    with as_preflight_error():
        # Reading the backends also records the load balancers that are down in ``context.balancers_down``.
        stale_names_text = host_list(_find_stale_balancers(context))
    _must_keep_vip(context)
    down_warnings = down_balancers.balancer_warnings(plan, context.cluster, context.balancers_down)
    warnings = [warning for warning in down_warnings if warning not in plan.warnings]
    if stale_names_text:
        stale_warning = _stale_warning_or_raise(context, stale_names_text)
        warnings.append(stale_warning)
    if plan.has_step(Tag.SETS_BACKENDS):
        warnings += _serving_without_ssh(context)
    return warnings


def _serving_without_ssh(context: StepContext) -> Iterator[Finding]:
    """Yield each Ready node whose own load balancer is left out only because SSH does not answer."""
    leaving = {host.name for host in context.plan.leaving}
    silent = {name for name, error in context.balancers_down.items() if is_silent(error)} - leaving
    if not silent or not driver_of(context).everywhere:
        return
    fix = f"repair its sshd, then run: {down_balancers.command(context.plan, context.cluster)}"
    for node in kube.nodes(context.kube, sorted(silent)):
        if node.ready:
            message = "it is Ready, so its load balancer still serves with the old backends"
            yield Finding.unmet("stale-backends-in-use", message, fix=fix, subject=node.name)


def _must_keep_vip(context: StepContext) -> None:
    """Raise GuardError if no load balancer can take over the VIP from a master that leaves."""
    plan = context.plan
    # If a step has the tag "adds-balancer", the new load balancer can take over the VIP.
    adds_balancer = plan.has_step(Tag.ADDS_BALANCER)
    if plan.removes_from != "masters" or adds_balancer:
        return
    for host in plan.reachable(plan.leaving):
        if takeover_obstacle := why_vip_stays(context, host):
            raise GuardError(
                f"{host.name} cannot be removed: {takeover_obstacle}",
                hint="start another load balancer first; nothing was changed",
            )


def _stale_warning_or_raise(context: StepContext, balancers: str) -> Finding:
    """Return the warning about the stale backends of ``balancers``; raises PreflightError if the plan must wait."""
    plan = context.plan
    message = f"the backends of {balancers} differ from the masters"
    if plan.has_step(Tag.SETS_BACKENDS):
        return Finding.note("stale-backends-updated", f"{message}; this run updates them")
    advice = f"update them: {down_balancers.command(plan, context.cluster)}"
    if plan.kind.renews_certificates:
        return Finding.action("stale-backends", message, fix=advice)
    raise PreflightError(message, hint=f"{advice}; or stop the load balancer on {balancers}; nothing was changed")


def inspect_for_rollback(context: StepContext) -> tuple[Finding, ...]:
    """Return the warnings for the rollback of the run of ``context``."""
    if uses_balancers(context.plan):
        with as_preflight_error():
            # This read records the load balancers that are down.
            read_backends(context)
    return tuple(down_balancers.balancer_warnings(context.plan, context.cluster, context.balancers_down))


def _find_stale_balancers(context: StepContext) -> Iterator[str]:
    """Yield the load balancers whose backends differ from the masters, apart from the hosts that join or leave."""
    plan = context.plan
    joining_or_leaving = {host.address for host in (*plan.joining, *plan.leaving)}
    master_addresses = {host.address for host in context.cluster.masters} - joining_or_leaving
    # A driver with a control socket keeps a disabled master in its list, so no master may be missing there.
    # Any other driver deletes a master to disable it, and adds missing masters back when it enables them.
    must_list_all_masters = isinstance(driver_of(context), WithSocket)
    for name, backends in read_backends(context).items():
        backend_addresses = {backend.address for backend in backends} - joining_or_leaving
        surplus = backend_addresses - master_addresses
        missing = master_addresses - backend_addresses
        if surplus or (must_list_all_masters and missing):
            yield name


def add_to_plan(session: Session, plan: Plan) -> Plan:
    """Check the load balancers that ``plan`` uses.

    Returns the plan with the warnings about them, the files to edit on them, and the names of those that are down.
    """
    if not uses_balancers(plan):
        return plan
    context = session.context(plan)
    warnings = [] if plan.without_api else list(inspect(context))
    plan_with_files = files.add_to_plan(context, session.ssh)
    return session.with_skipped_balancers(plan_with_files, warnings)
