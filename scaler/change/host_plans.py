"""Check and run a plan of a self-managed cluster, and record what its run has changed."""

from functools import partial
lazy from collections.abc import Iterable

from scaler.applied import record as applied_record
from scaler.control_plane.load_balancers import files as balancer_files
from scaler.control_plane.load_balancers import moves
from scaler.nodes import host_checks, last_certificates, write_inventory
from scaler.nodes.hooks import steps as hooks
from scaler.session import addresses, failover
from scaler.session.session import Session, must_be_current
from scaler.workers.scale.failed_joins import JoinRecorder
lazy from scaler.engine.context import RunContext
lazy from scaler.engine.events import Observer
lazy from scaler.engine.run import Outcome
lazy from scaler.model.plans.plan import Plan


def check(session: Session, plan: Plan) -> None:
    """Raise an error if it is already known that a step of ``plan`` cannot succeed; nothing is changed.

    StalePlanError: another command has changed the inventory since planning.
    InputError: an address is unknown, or the inventory could not be written at the end of the run.
    PreflightError: a host that the plan touches cannot run its steps.
    """
    cluster = session.cluster
    must_be_current(cluster)
    changed_masters = {host.name for host in plan.hosts} & {master.name for master in cluster.masters}
    if session.has_failed_over and changed_masters and not plan.without_api:
        # The plan may stop the API server in use.
        session.use_server(failover.choose_server(session.kube, cluster, changed_masters) or session.server)
    # An unfinished move to another API endpoint blocks some changes, unless an earlier round finishes it.
    if moves.could_block(plan) and not session.planning.earlier_rounds.moves_endpoint:
        moves.must_not_block(session.context(plan), session.ssh, session.planning.exempt_from_checks)
    addresses.must_be_known(addresses.needed_by(plan, cluster))
    hooks.check_programs(plan, cluster)
    write_inventory.check_removals(plan, cluster)
    write_inventory.check_additions(plan, cluster)
    _check_hosts(session, plan)


def _check_hosts(session: Session, plan: Plan) -> None:
    """Refuse ``plan`` if a host cannot run its steps, or if manual edits on a load balancer cannot be kept."""
    cluster = session.cluster
    planning = session.planning
    # Nothing runs on a load balancer that is down, so it needs no check, unless the host has another role.
    names_with_other_role = {host.name for host in (*cluster.masters, *cluster.etcd, *plan.hosts)}
    planning.exempt(planning.balancers_down.keys() - names_with_other_role)
    edited = host_checks.check_and_find_edited_balancers(session.ssh, cluster, plan, planning.exempt_from_checks)
    if edited:
        balancer_files.must_validate(session.context(plan), session.ssh, edited)


def run(session: Session, plan: Plan, observers: Iterable[Observer]) -> Outcome:
    """Check and run ``plan``, record its joins, and forget the cached dates of the certificates that it renews."""
    join_recorder = JoinRecorder(plan)
    check(session, plan)
    outcome = session.run(plan, [*observers, join_recorder], partial(_record_inventory, session, plan))
    applied_record.add_outcome(session, plan, outcome)
    if plan.kind.renews_certificates:
        # The hosts with work left for a later command can also be listed as succeeded.
        renewed_hosts = set(outcome.succeeded) - outcome.postponed.keys()
        last_certificates.forget(session.cluster, renewed_hosts)
    return join_recorder.record(session.kube, outcome)


def _record_inventory(session: Session, plan: Plan, context: RunContext) -> None:
    """Record the inventory before a host gets it, since the run may be killed."""
    if not plan.empty:
        context.warn(*applied_record.add_run(session, plan, context.run))
