"""Find a move of the endpoint that is unfinished: until its end, the inventory lacks the new load balancers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine import history
from scaler.engine.undo import commit_reason
from scaler.errors import GuardError
from scaler.plan.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.inventory import Cluster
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


def must_allow(cluster: Cluster, plan: Plan) -> None:
    """Refuse a ``plan`` that would miss the load balancers of an unfinished move, unless it repairs an outage."""
    uses_balancers = plan.batches("sets-backends", "disables-backend", "restarts-api-servers", "moves-vip")
    if uses_balancers and not (plan.endpoint or plan.dead or plan.without_api):
        for _, change, refusal in _unfinished_moves(cluster):
            if change.old != change.new:
                raise refusal


def _has_same_goal(change: EndpointChange, wanted: EndpointChange) -> bool:
    # A run that was killed while it wrote the inventory has left the new endpoint there, with the old group.
    same_hosts = change.on_masters or wanted.old == wanted.new or set(change.balancers) == set(wanted.balancers)
    return change.new == wanted.new and same_hosts
