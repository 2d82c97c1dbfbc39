"""Find a move of the endpoint that is unfinished: until its end, the inventory lacks the new load balancers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine import history
from scaler.engine.undo import commit_reason
from scaler.errors import GuardError
from scaler.gateways.ssh import Ssh, https, on_each
from scaler.plan.plan import Plan
from scaler.steps.base import StepContext, without
from scaler.steps.load_balancers.backends import ca_of, read_backends

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator

    from scaler.model.inventory import Cluster, Host
    from scaler.plan.endpoint_change import EndpointChange


def continued(cluster: Cluster, wanted: EndpointChange) -> tuple[str, EndpointChange]:
    """Return the unfinished run and its change, or no run and ``wanted``; raises GuardError for another goal."""
    for run, change, refusal in _unfinished_moves(cluster):
        if not _has_same_goal(change, wanted):
            raise refusal
        return run, change
    return "", wanted


def _unfinished_moves(cluster: Cluster) -> Iterator[tuple[str, EndpointChange, GuardError]]:
    known = history.History(history.runs(cluster.name))
    for run in reversed(known.unfinished()):
        if isinstance(run.plan, Plan) and (change := run.plan.endpoint):
            confirmed = change.confirmed or any(commit_reason(run.plan, each, each) for each in run.completed.values())
            refusal = GuardError(f"run {run.name} has not finished the move to {change.new}", hint=known.next_step(run))
            yield run.name, change.model_copy(update={"confirmed": confirmed}), refusal


def left_out_hosts(cluster: Cluster) -> tuple[str, ...]:
    """Return the hosts that the last finished move has left out; they may still use a former endpoint."""
    plans = (run.plan for run in reversed(history.runs(cluster.name)) if run.status == "done")
    last = next(
        (plan.endpoint for plan in plans if isinstance(plan, Plan) and plan.endpoint and not plan.rolls_back), None
    )
    return tuple(last.away) if last and not cluster.settings.balancer_on_each_node else ()


def is_affected(plan: Plan) -> bool:
    """Return whether ``plan`` is another change that uses the load balancers."""
    tags = plan.batches(
        "sets-backends", "disables-backend", "restarts-api-servers", "moves-vip", "adds-balancer", "resets-balancer"
    )
    return bool(tags) and not (plan.endpoint or plan.without_api)


def must_allow(context: StepContext, ssh: Ssh, checked: Collection[str]) -> None:
    """Refuse a plan that would miss the load balancers of an unfinished move, or add a master that a move left out."""
    plan, cluster = context.plan, context.cluster
    # A lost host may be the reason why the move cannot finish.
    for _, change, refusal in () if plan.dead else _unfinished_moves(cluster):
        if change.old != change.new:
            raise refusal
    settings, shared = cluster.settings, {host.name for host in cluster.loadbalancers}

    def lacks_name(master: Host) -> bool:
        request = https.Request(address=master.address, port=settings.api_server_port, ca=ca_of(context))
        direct, named = https.send(ssh, master, [request, request.model_copy(update={"name": settings.api_host})])
        return bool(direct.status and not named.status)

    masters = without(context.masters, {*checked, *(host.name for host in plan.leaving)}) if shared else []
    lacking = on_each(masters, lacks_name)
    for master in (master for master in masters if lacking[master.name] is True):
        found = read_backends(context, cluster.hosts().keys() - shared).values()
        if any(master.address not in {each.address for each in backends} for backends in found):
            raise GuardError(
                f"{master.name} cannot be a backend: the certificate of its API server lacks {settings.api_host}",
                hint=f"add the name first: scaler set-endpoint --address {settings.api_endpoint}",
            )


def _has_same_goal(change: EndpointChange, wanted: EndpointChange) -> bool:
    # A run that was killed while it wrote the inventory has left the new endpoint there, with the old group.
    same_hosts = change.on_masters or wanted.old == wanted.new or set(change.balancers) == set(wanted.balancers)
    return change.new == wanted.new and same_hosts
