"""Find the unfinished move of the endpoint that a new run continues."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.load_balancers.moves import unfinished_error
from scaler.engine import history
from scaler.engine.undo import commit_reason
from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster
    from scaler.model.plans.endpoint_change import EndpointChange


def continued(cluster: Cluster, wanted: EndpointChange) -> tuple[str, EndpointChange]:
    """Return the unfinished run and its change, or no run and ``wanted``; raises GuardError for another goal."""
    known = history.History(history.runs(cluster.name))
    for run in reversed(known.unfinished()):
        if not isinstance(run.plan, Plan) or run.plan.endpoint is None:
            continue
        change = run.plan.endpoint
        if not _has_same_goal(change, wanted):
            raise unfinished_error(known, run, change.new)
        committed = any(commit_reason(run.plan, steps, steps) for steps in run.completed.values())
        return run.name, change.model_copy(update={"confirmed": change.confirmed or committed})
    return "", wanted


def _has_same_goal(change: EndpointChange, wanted: EndpointChange) -> bool:
    # A run that was killed while it wrote the inventory has left the new endpoint there, with the old group.
    same_hosts = change.on_masters or wanted.old == wanted.new or set(change.balancers) == set(wanted.balancers)
    # With --address, the operator names no hosts.
    same_hosts |= not (change.installs_balancers or wanted.installs_balancers)
    return change.new == wanted.new and same_hosts
