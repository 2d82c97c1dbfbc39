"""Hold a round that is planned again, after the rounds before it, to the plan that was confirmed."""

from typing import Protocol
lazy from collections.abc import Mapping

from scaler.errors import GuardError
from scaler.model.plans.step import DrainStep
from scaler.nodes.join.steps.prepare_hosts import planned_preparations
from scaler.nodes.rejoin.aside import planned_asides
lazy from scaler.model.plans.plan import Plan
lazy from scaler.session.session import Session

PLAN_AGAIN = "run the same command again: it plans the rest"


class Round(Protocol):
    """One run of a command that has several."""

    @property
    def plan(self) -> Plan:
        """The plan of the run."""

    @property
    def session(self) -> Session:
        """The session in which the plan was made."""


def must_be_as_confirmed(current: Round, confirmed: Round) -> None:
    """Raise GuardError with each way in which the ``current`` round exceeds the ``confirmed`` one."""
    before = _effects_by_host(confirmed)
    lines = []
    for label, effects in _effects_by_host(current).items():
        for name, effect in effects.items():
            if before[label].get(name) != effect:
                lines.append(f"{name}: its {label} is not as planned")
    if lines:
        raise GuardError("\n".join(["the cluster has changed since the plan:", *lines]), hint=PLAN_AGAIN)


def _effects_by_host(planned: Round) -> dict[str, Mapping[str, object]]:
    """Return the parts of a plan that the operator has confirmed for each host, by their names in a message."""
    plan = planned.plan
    return {
        "machine ID": planned.session.planning.machine_ids,
        "identity": plan.identities,
        "preparation": planned_preparations(plan),
        "earlier installation": planned_asides(plan),
        "drain": dict.fromkeys(plan.hosts_of(DrainStep), True),
        "change of settings": plan.settings_change.hosts if plan.settings_change else {},
        "change of labels and taints": plan.marks_changes,
    }
