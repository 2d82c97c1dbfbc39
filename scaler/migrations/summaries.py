"""Migrate the summaries of shared journals, which the record of what was applied has too."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from scaler.gateways.kube.journals import JournalSummary


def merge_balancers(summary: object) -> object:
    """Return the JSON ``summary`` with all changes in ``inventory``; up to 0.4.0, ``balancers`` had some of them."""
    if not isinstance(summary, dict):
        return summary
    members = summary.get("inventory", [])
    balancers = summary.get("balancers")
    if not (isinstance(members, list) and isinstance(balancers, list)):
        return summary
    return summary | {"inventory": members + balancers}


def add_machine(
    summaries: Mapping[str, JournalSummary], own_runs: Collection[str], machine_digest: str
) -> dict[str, JournalSummary]:
    """Return ``summaries`` with this machine in the origins of its ``own_runs``; 0.3.0 did not record the machine."""
    migrated = dict(summaries)
    for run, summary in summaries.items():
        if summary.origin and not summary.origin.machine_digest and run in own_runs:
            origin = summary.origin.model_copy(update={"machine_digest": machine_digest})
            migrated[run] = summary.model_copy(update={"origin": origin})
    return migrated
