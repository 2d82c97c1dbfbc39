"""Choose between a run's local journal and its copy from the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping
    from pathlib import Path

    from scaler.engine.run_summary import Run
    from scaler.engine.shared.index import IndexEntry


def merge_copies(all_runs: Iterable[Run], downloads_dir: Path, entries: Mapping[str, IndexEntry]) -> list[Run]:
    """Mark the downloaded runs, update all runs from the index ``entries``, and return each once, oldest first.

    A run may have both a local journal and a downloaded copy in ``downloads_dir``. The local journal is chosen,
    unless it has lost events that the copy still has.
    """
    chosen: dict[str, Run] = {}
    for run in all_runs:
        run.is_copy = run.path.parent == downloads_dir
        if entry := entries.get(run.name):
            _apply_index_entry(run, entry)
        # In ``all_runs``, a local journal comes before its copy.
        local_run = chosen.get(run.name)
        if local_run is None or _is_more_complete(copy=run, original=local_run):
            chosen[run.name] = run
    return sorted(chosen.values(), key=lambda run: run.order)


def _apply_index_entry(run: Run, entry: IndexEntry) -> None:
    """Update ``run`` from its entry in the index of shared journals.

    A journal that was downloaded from the cluster also gets its running state and its read error from the entry.
    """
    run.shared_sort_time = entry.order
    run.is_finished_by_later_run = entry.settled
    if not run.is_copy:
        return
    has_ended = run.end is not None
    run.running = entry.running and not has_ended
    if entry.problem:
        run.problem = entry.problem
        # An invalid copy may have no events although the run has started.
        run.never_started = False


def _is_more_complete(copy: Run, original: Run) -> bool:
    """Return whether the cluster's ``copy`` of a journal has events that this machine's ``original`` has lost."""
    if original.running or original.status == "done" or copy.problem:
        return False
    return bool(original.problem) or copy.count > original.count
