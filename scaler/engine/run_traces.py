"""Work out from the journals what an unfinished run may have left in the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import DrainStep, Tag
from scaler.model.status import RunTraces

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.run_summary import Run


def traces_of(run: Run, open_runs: Mapping[str, Sequence[Run]], followers: Sequence[Run]) -> RunTraces:
    """Return the traces of ``run``; ``open_runs`` has, for each of its incomplete hosts, the runs that left it so."""
    plan = run.plan
    if not isinstance(plan, Plan):
        return RunTraces()
    joining = {host.name for host in plan.joining}
    changed: set[str] = set()
    absent: set[str] = set()
    members: set[str] = set()
    is_halted = False
    for name, runs in open_runs.items():
        if not any(each.has_changed(name) for each in runs):
            continue
        aliases = {name, plan.host(name).address}
        is_leaving = plan.is_leaving(name)
        changed |= aliases
        is_stopping = is_leaving or name in plan.hosts_of(Tag.REBOOTS)
        if name in joining or (is_stopping and _is_past_drain(name, runs)):
            absent |= aliases
        if (name in joining or is_leaving) and run.kind.group in {"masters", "etcd"}:
            members |= aliases
        is_halted = is_halted or any(_has_halted(each, name) for each in runs)
    return RunTraces(
        changed=frozenset(changed),
        absent=frozenset(absent),
        members=frozenset(members),
        is_halted=is_halted,
        steps=frozenset(spec.step for spec in plan.steps),
        lease_holders={each.name: each.is_copy for each in (run, *followers)},
    )


def _is_past_drain(name: str, runs: Sequence[Run]) -> bool:
    """Return whether one of ``runs`` has drained the host, or needs no drain: only then are its services stopped."""
    for run in runs:
        needs_drain = run.plan is not None and name in run.plan.hosts_of(DrainStep)
        if not needs_drain or any(step_matches(step, DrainStep) for step in run.completed.get(name, ())):
            return True
    return False


def _has_halted(run: Run, name: str) -> bool:
    return any(step_matches(step, Tag.HALTS_CONTROL_PLANE) for step in run.begun.get(name, ()))
