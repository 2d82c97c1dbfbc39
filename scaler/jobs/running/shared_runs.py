"""Decide whether a job may resume a run, or roll it back, whose journal is from the cluster and names the job.

Nobody confirms that plan, and anyone who may write Secrets can have written the journal.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.jobs import guards
from scaler.jobs.actions import Scale
from scaler.model.sizes import SizeRange
from scaler.plan.plan import RISKY_DRAIN_OPTIONS
from scaler.plan.pool_plan import PoolPlan

if TYPE_CHECKING:
    from scaler.jobs.actions import Action
    from scaler.jobs.model import Job
    from scaler.plan.plan import AnyPlan


def why_foreign(job: Job, plan: AnyPlan) -> str:
    """Return why ``job`` cannot have made ``plan``; empty if it can."""
    action = job.action
    if not action.makes_run or action.do not in plan.kind.job_actions:
        return f"it is a run of {plan.change}"
    named = action.named_hosts
    if named and (others := [host.name for host in plan.hosts if host.name not in named]):
        return f"it changes {', '.join(others)}"
    planned = {name: getattr(plan.drain, name, False) for name in RISKY_DRAIN_OPTIONS}
    # --ignore-budgets includes that option.
    planned["allow_pending"] &= not planned["ignore_budgets"]
    planned["allow_untested"] = plan.allow_untested
    if options := [name for name, value in planned.items() if value > getattr(action, name, False)]:
        return f"it has {', '.join(options)}"
    if getattr(action, "no_outage", False) and plan.drain and not plan.drain.no_outage:
        return "it lacks no_outage"
    change = guards.planned_change({"plan": plan.to_json()})
    if isinstance(action, Scale) and isinstance(action.size, str):
        most_added, most_removed = max(0, action.change), max(0, -action.change)
        if change.added > most_added or change.removed > most_removed:
            return f"it adds {change.added} and removes {change.removed} nodes"
    why = _why_other_numbers(action, plan) if isinstance(plan, PoolPlan) else ""
    return why or guards.exceeds_max_change(job.guards, change)


def _why_other_numbers(action: Action, plan: PoolPlan) -> str:
    size, limits = plan.wants.size, plan.wants.limits
    allowed = action.allowed_sizes if isinstance(action, Scale) else None
    if size is not None and allowed and not allowed.allows(size):
        return f"it scales a pool to {size}"
    own = action.limits if isinstance(action, Scale) else SizeRange()
    if limits and not (own.is_set and own.least in {None, limits.min} and own.most in {None, limits.max}):
        return f"it sets {limits.display_name}"
    return ""
