"""Say until when a failure of a plan is rolled back."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING

from scaler.cli.output import replacement_view
from scaler.engine.change_view import NO_ROLLBACK
from scaler.engine.undo import has_undo
from scaler.model.plans import known_steps
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.summaries import host_list
lazy from scaler.control_plane.steps.stage_master import STAGE_MASTER

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.engine.change_view import ChangeView
    from scaler.model.plans.plan import AnyPlan


def describe(view: ChangeView) -> Iterator[str]:
    """Yield the line "Rollback"; a plan that adds and removes hosts has a line for each direction."""
    plan = view.plan
    # The replacement of a cloud's node pool has its own text.
    if isinstance(plan, PoolPlan) and plan.wants.replacement:
        yield replacement_view.rollback(plan, plan.wants.replacement)
    elif command_specific_text := view.rollback():
        yield f"Rollback: {command_specific_text}"
    else:
        yield from _lines_by_direction(plan)


def _lines_by_direction(plan: AnyPlan) -> Iterator[str]:
    """Yield a line "Rollback" for the joining hosts, and one for the leaving hosts, if the plan has such hosts."""
    # Only a plan that both adds and removes hosts fills ``joins``.
    has_both_directions = bool(plan.joins)
    all_names = [host.name for host in plan.hosts]
    for are_leaving, group in groupby(all_names, key=plan.is_leaving):
        names = list(group)
        label = "Rollback"
        if has_both_directions:
            label += f" of {host_list(names).summary}"
        description = _describe_for_hosts(plan, set(names), are_leaving=are_leaving)
        yield f"{label}: {description}"


def _describe_for_hosts(plan: AnyPlan, names: set[str], *, are_leaving: bool) -> str:
    """Return how, and until which step, the hosts ``names`` are rolled back; all of them join, or all leave."""
    steps_to_undo, point_of_no_return = _steps_until_commit(plan, names, are_leaving=are_leaving)
    is_automatic = plan.on_failure != "stop"
    supports_manual_rollback = plan.kind.rollback_by is not None
    can_roll_back = is_automatic or supports_manual_rollback
    if not has_undo(steps_to_undo) or not can_roll_back:
        return NO_ROLLBACK
    # A resumed run may be past the point of no return: a voting member of etcd is never removed automatically.
    are_voting_members_already = not are_leaving and _were_promoted(plan, names)
    if are_voting_members_already:
        return NO_ROLLBACK
    text = "automatic after a failure" if is_automatic else "not automatic, use runs rollback"
    if point_of_no_return:
        moment = "has begun" if are_leaving else "is done"
        text += f'; none once "{point_of_no_return}" {moment}'
    return text


def _steps_until_commit(plan: AnyPlan, names: set[str], *, are_leaving: bool) -> tuple[list[str], str]:
    """Return the steps that a rollback can undo on the hosts ``names``, and the title of the point of no return.

    The point of no return is the first step that commits the change. If no step commits, the title is empty.
    """
    undoable: list[str] = []
    for spec in plan.steps:
        if names.isdisjoint(spec.hosts):
            continue
        step = known_steps.find(spec.step)
        if step.commits:
            # A joining host can still be rolled back while this step is unfinished; a leaving host cannot.
            if not are_leaving:
                undoable.append(spec.step)
            return undoable, step.title
        undoable.append(spec.step)
    return undoable, ""


def _were_promoted(plan: AnyPlan, names: set[str]) -> bool:
    """Return whether an earlier run has promoted all the joining hosts ``names`` to voting members of etcd."""
    if not isinstance(plan, Plan) or plan.adds_to not in {"masters", "etcd"}:
        return False
    # A plan installs only the hosts that are not voting members of etcd yet.
    not_yet_promoted = plan.hosts_of(STAGE_MASTER)
    return names.isdisjoint(not_yet_promoted)
