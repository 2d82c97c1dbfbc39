"""Migrate the origins of inventories in the summaries of shared journals."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping

    from scaler.gateways.kube.journals import JournalSummary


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
