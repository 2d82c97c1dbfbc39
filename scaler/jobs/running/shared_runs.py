"""Decide whether a job may resume a run, or roll it back, whose journal is from the cluster and names the job.

Nobody confirms that plan, and anyone who may write Secrets can have written the journal.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.jobs import guards
from scaler.jobs.actions import DrainingAction, Scale
from scaler.model.drain import Drain
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.sizes import SizeRange

if TYPE_CHECKING:
    from scaler.jobs.actions import Action
    from scaler.jobs.model import Job
    from scaler.model.plans.plan import AnyPlan


def why_foreign(job: Job, plan: AnyPlan) -> str:
    """Return why ``job`` cannot have made ``plan``; empty if it can."""
    action = job.action
    if not action.makes_run or action.do not in plan.kind.job_actions:
        return f"it is a run of {plan.change}"
    named = action.named_hosts
    if named and (others := [host.name for host in plan.hosts if host.name not in named]):
        return f"it changes {', '.join(others)}"
    if why := _why_other_options(action, plan):
        return why
    change = guards.planned_change({"plan": plan.to_json()})
    if isinstance(action, Scale) and isinstance(action.size, str):
        most_added, most_removed = max(0, action.change), max(0, -action.change)
        if change.added > most_added or change.removed > most_removed:
            return f"it adds {change.added} and removes {change.removed} nodes"
    why = _why_other_numbers(action, plan) if isinstance(plan, PoolPlan) else ""
    return why or guards.exceeds_max_change(job.guards, change)


def _why_other_options(action: Action, plan: AnyPlan) -> str:
    own = action.drain if isinstance(action, DrainingAction) else Drain()
    planned = plan.drain or Drain()
    options = [name for name in planned.risky_options if name not in own.risky_options]
    if plan.allow_untested and not getattr(action, "allow_untested", False):
        options.append("allow_untested")
    if options:
        return f"it has {', '.join(options)}"
    if plan.drain and own.no_outage and not planned.no_outage:
        return "it lacks no_outage"
    return ""


def _why_other_numbers(action: Action, plan: PoolPlan) -> str:
    size, limits = plan.wants.size, plan.wants.limits
    allowed = action.allowed_sizes if isinstance(action, Scale) else None
    if size is not None and allowed and not allowed.allows(size):
        return f"it scales a pool to {size}"
    own = action.limits if isinstance(action, Scale) else SizeRange()
    if limits and not (own.is_set and own.least in {None, limits.min} and own.most in {None, limits.max}):
        return f"it sets {limits.display_name}"
    return ""
