"""Replace a worker by another in one plan: the old one is cordoned only after the new one is in service."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding

if TYPE_CHECKING:
    from scaler.model.plans.plan import Plan

CHANGE = "replace-node"


def plan(addition: Plan, removal: Plan) -> Plan:
    """Return both plans as one; either may be empty."""
    message = "it has joined already, in an earlier run of this replacement"
    joined = [Finding.note("joined-already", message, subject=name) for name in addition.present]
    of_removal = {
        name: getattr(removal, name) for name in ("removes_from", "dead", "drain", "identities", "pods", "to_standby")
    }
    return addition.with_sources_among({*addition.file_sources.values()} - {*removal.dead}).model_copy(
        update={
            **of_removal,
            "change": CHANGE,
            "hosts": (*addition.hosts, *removal.hosts),
            "steps": (*addition.steps, *removal.steps),
            "present": removal.present,
            "warnings": (*joined, *addition.warnings, *removal.warnings),
            "spared": removal.spared,
            "untouched": addition.untouched or removal.untouched,
            "on_failure": "undo",
            "joins": tuple(host.name for host in addition.hosts),
            "marks": removal.marks | {name: each for name, each in addition.marks.items() if each.words},
            "entries": addition.entries or removal.entries,
        }
    )
