"""Compare the managed sections with the nodes, and plan their correction."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drain.worker_backends import compare
from scaler.maintenance.worker_backends import recipe

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.model.plans.plan import Plan
    from scaler.session.session import Session


def prepare(session: Session) -> Plan:
    """Return the plan that corrects the managed sections; it is empty if they are right."""
    return recipe.plan(session.cluster, compare.differences(session), compare.unread_balancers(session))


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Return a plan for what an earlier run has not corrected."""
    del plan
    progress("reading the load balancers")
    return prepare(session)
