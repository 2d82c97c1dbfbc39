"""Hold the command of a job to ``max_change`` and ``min_ready``: the command makes its own plans, maybe several."""

from __future__ import annotations

import os
from contextlib import contextmanager
from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.errors import GuardError
from scaler.jobs import apply_guards, guards
from scaler.jobs.actions import Apply
from scaler.jobs.history import Health
from scaler.jobs.model import Guards
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.engine.runner import Runner
    from scaler.jobs.actions import Action
    from scaler.jobs.history import JobRecord
    from scaler.model.plans.plan import AnyPlan

VARIABLE = "SCALER_JOB_LIMITS"


class _Limits(Value):
    """The guards of a job, and the nodes that earlier commands of the same job run have ``changed``."""

    guards: Guards
    changed: frozenset[str]
    is_apply: bool = False


@contextmanager
def exported(
    of_job: Guards, record: JobRecord, inherited: Collection[str] = (), action: Action | None = None
) -> Iterator[None]:
    """Pass the limits to the commands that start in this block; ``inherited`` hosts of other jobs do not count."""
    # A node that was added and removed was rolled back.
    changed = frozenset(record.added).symmetric_difference(record.removed).union(record.rebooted, record.configured)
    changed = changed.difference(inherited)
    limits = _Limits(
        guards=Guards(max_change=of_job.max_change, min_ready=of_job.min_ready),
        changed=changed,
        is_apply=isinstance(action, Apply) and action.changes,
    )
    os.environ[VARIABLE] = limits.model_dump_json(exclude_defaults=True)
    try:
        yield
    finally:
        del os.environ[VARIABLE]


def must_allow(session: Runner, plan: AnyPlan, done: Sequence[AnyPlan] = ()) -> None:
    """Raise GuardError if a job runs this command, and ``plan`` after the plans ``done`` exceeds its limits."""
    if plan.empty or not os.environ.get(VARIABLE):
        return
    limits = _Limits.model_validate_json(os.environ[VARIABLE])
    changed = limits.changed.union(host.name for each in done for host in each.hosts)
    find_reason = _why_apply_is_refused if limits.is_apply else _why_refused
    why = find_reason(session, plan, limits.guards, changed)
    if why:
        raise GuardError(
            f"the job is refused: {why}", hint="change its guards in jobs.yaml, or run its command by hand"
        )


def _why_refused(session: Runner, plan: AnyPlan, of_job: Guards, changed: Collection[str]) -> str:
    """Return which limit ``plan`` exceeds, or an empty string."""
    planned = guards.planned_change({"plan": plan.to_json()}, changed)
    why = guards.exceeds_max_change(of_job, planned)
    if why or of_job.min_ready is None:
        return why
    ready = frozenset(node.name for node in nodes(session.kube) if node.ready)
    health = Health(ready=len(ready), ready_nodes=ready)
    return guards.below_min_ready(of_job, planned, health)


def _why_apply_is_refused(session: Runner, plan: AnyPlan, of_job: Guards, changed: Collection[str]) -> str:
    """Return which limit the rounds of ``plan`` exceed; raises GuardError if they change control-plane membership."""
    if plan.without_api:
        # This plan only brings the API back after an interrupted run.
        return ""
    rounds = apply_guards.rounds_of(plan)
    if error := apply_guards.control_plane_error(rounds):
        raise error
    why = apply_guards.exceeds_max_change(of_job, rounds, changed)
    if why or of_job.min_ready is None:
        return why
    ready = [node.name for node in nodes(session.kube) if node.ready]
    return apply_guards.below_min_ready(of_job, rounds, ready)
