"""Carry the last changes of hosts, endpoint and settings from the journals into the record that outlasts them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.shared.download import KEPT_JOURNAL_COUNT

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.clients.kube.applied import AppliedRecord
    from scaler.clients.kube.journals import JournalSummary, StoredJournal

# Each host keeps up to two runs in the record, also after it has left. This many fit into a Secret.
_MAX_RUNS = 4000


def merge(record: AppliedRecord, stored: Mapping[str, StoredJournal]) -> AppliedRecord:
    """Return ``record`` with the changes in the ``stored`` journals."""
    if not stored:
        return record
    summaries = {run: journal.summary for run, journal in stored.items()}
    orders = [summary.order for summary in summaries.values()]
    unmerged = orders
    if record.inventories and record.merged_until:
        unmerged = [order for order in orders if order > record.merged_until]
    if len(unmerged) >= KEPT_JOURNAL_COUNT:
        # A run that could not write the record may have applied settings, and its journal is deleted by now.
        record = record.with_gap()
    newest = max(filter(None, (*orders, record.merged_until)))
    return record.model_copy(update={"runs": _last_runs(record.runs | summaries), "merged_until": newest})


def _last_runs(runs: Mapping[str, JournalSummary]) -> dict[str, JournalSummary]:
    """Return the runs with a change that no later run has repeated, oldest first."""
    later_changes: set[object] = set()
    kept = []
    for run in sorted(runs, key=lambda run: (runs[run].order, run), reverse=True):
        changes = _changes_of(runs[run])
        if not changes <= later_changes:
            kept.append(run)
            later_changes |= changes
    return {run: runs[run] for run in reversed(kept[:_MAX_RUNS])}


def _changes_of(summary: JournalSummary) -> set[object]:
    """Return a key for each change of a run."""
    changes: set[object] = set()
    for change in summary.inventory:
        changes.update((name, change.group, change.joins) for name in change.hosts)
    if summary.endpoint:
        changes.add(("endpoint", summary.endpoint.old))
    if summary.applied_settings:
        changes.add("settings")
    return changes
