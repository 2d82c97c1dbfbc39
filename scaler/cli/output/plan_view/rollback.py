"""Say until when a failure of a plan is rolled back."""

from __future__ import annotations

from itertools import groupby
from typing import TYPE_CHECKING

from scaler import steps
from scaler.app.change_view import NO_ROLLBACK
from scaler.cli.output import replacement_view
from scaler.engine.undo import has_undo
from scaler.model.summaries import host_list, shown
from scaler.plan.plan import Plan
from scaler.plan.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.app.change_view import ChangeView
    from scaler.plan.plan import AnyPlan


def describe(view: ChangeView) -> Iterator[str]:
    """Yield the line "Rollback"; a plan that adds and removes hosts has a line for each direction."""
    plan = view.plan
    if isinstance(plan, PoolPlan) and plan.wants.replacement:
        yield replacement_view.rollback(plan, plan.wants.replacement)
    elif command_specific_text := view.rollback():
        yield f"Rollback: {command_specific_text}"
    else:
        adds_and_removes = bool(plan.joins)
        for leaving, hosts in groupby(plan.hosts, lambda host: plan.removes_all(host.name)):
            names = [host.name for host in hosts]
            label = "Rollback"
            if adds_and_removes:
                label += f" of {shown(host_list(names))}"
            description = _describe_for_hosts(plan, set(names), leaving=leaving)
            yield f"{label}: {description}"


def _describe_for_hosts(plan: AnyPlan, names: set[str], *, leaving: bool) -> str:
    """Return how, and until which step, the hosts ``names`` are rolled back; all of them join, or all leave."""
    undoable, point_of_no_return = _steps_until_commit(plan, names, leaving=leaving)
    is_automatic = plan.on_failure != "stop"
    can_roll_back = is_automatic or plan.kind.rollback_by is not None
    if not has_undo(undoable) or not can_roll_back:
        return NO_ROLLBACK
    if not leaving and _were_promoted(plan, names):
        return NO_ROLLBACK
    text = "automatic after a failure" if is_automatic else "not automatic, use runs rollback"
    if point_of_no_return:
        moment = "has begun" if leaving else "is done"
        text += f'; none once "{point_of_no_return}" {moment}'
    return text


def _steps_until_commit(plan: AnyPlan, names: set[str], *, leaving: bool) -> tuple[list[str], str]:
    """Return the steps that a rollback can undo on the hosts ``names``, and the title of the point of no return.

    The point of no return is the first step that commits the change. If no step commits, the title is empty.
    """
    undoable: list[str] = []
    for spec in plan.steps:
        if names.isdisjoint(spec.hosts):
            continue
        step = steps.find(spec.step)
        if step.commits:
            # A joining host can still be rolled back while this step is unfinished; a leaving host cannot.
            if not leaving:
                undoable.append(spec.step)
            return undoable, step.title
        undoable.append(spec.step)
    return undoable, ""


def _were_promoted(plan: AnyPlan, names: set[str]) -> bool:
    """Return whether an earlier run has already promoted all the new masters or etcd members ``names``."""
    if not isinstance(plan, Plan) or plan.adds_to not in {"masters", "etcd"}:
        return False
    # A plan installs only the hosts that are not promoted yet.
    return names.isdisjoint(plan.hosts_of("installs-member"))
