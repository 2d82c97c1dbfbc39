"""Copy the journals of other machines from the cluster into the state directory, where ``history`` reads them."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from scaler.clients.kube import ForbiddenError, journals, lease
from scaler.clients.local.files import write_atomically
from scaler.engine import history, prune
from scaler.engine.journal import MAX_BYTES, copies_dir, make_writable_dir, run_names
from scaler.engine.shared import content, index
from scaler.engine.shared.index import IndexEntry
from scaler.errors import FileError, ScalerError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from datetime import datetime

    from scaler.clients.clock import Clock
    from scaler.clients.kube import Kube
    from scaler.clients.kube.journals import StoredJournal
    from scaler.engine.run_summary import Run

# The number of finished runs that the cluster keeps.
KEPT_JOURNAL_COUNT = 50
ALL = journals.MAX_LISTED
_REQUEST_TIMEOUT_SECONDS = 5


@dataclass(frozen=True)
class SharedJournals:
    """The journals that the cluster has ``stored``, oldest first; ``error`` is the reason if they could not be read."""

    stored: Mapping[str, StoredJournal] = field(default_factory=dict)
    error: ScalerError | None = None
    seconds: float = 0.0

    @property
    def forbidden(self) -> bool:
        """Return whether this user may not read the journals in the cluster."""
        return isinstance(self.error, ForbiddenError)

    @property
    def findings(self) -> tuple[Finding, ...]:
        """Return a finding if the download has failed."""
        if self.error is None:
            return ()
        if self.forbidden:
            message = f"journals are not shared with other machines: {self.error.message}"
            fix = self.error.hint or "resume or roll back its runs only on this machine"
            return (Finding.action("journal-not-shared", message, fix=fix),)
        message = f"runs of other machines may be missing: {self.error.message}"
        is_local = isinstance(self.error, FileError)
        fix = self.error.hint if is_local else "once the API answers: scaler runs list"
        return (Finding.action("journals-not-read", message, fix=fix),)


def download(kube: Kube, clock: Clock, cluster: str, *, newest: int = 0) -> SharedJournals:
    """List the journals in the cluster, and copy the relevant ones to this machine.

    Relevant are the unfinished runs, all runs after them, and the ``newest`` most recent runs. Raises ScalerError if
    the listing fails. A failure to copy is returned as the result's ``error``.
    """
    kube_with_timeout = kube.within(_REQUEST_TIMEOUT_SECONDS)
    began = clock.monotonic()
    stored = journals.list_stored(kube_with_timeout)
    try:
        _update_copies(kube_with_timeout, clock, cluster, stored, newest)
    except ScalerError as e:
        return SharedJournals(stored, error=e)
    except OSError as e:
        return SharedJournals(stored, error=FileError.of(e))
    return SharedJournals(stored, seconds=clock.monotonic() - began)


def _update_copies(kube: Kube, clock: Clock, cluster: str, stored: Mapping[str, StoredJournal], newest: int) -> None:
    """Make this machine's copies of journals, and their index, match the journals ``stored`` in the cluster.

    ``newest`` is the number of recent runs to copy besides the unfinished ones.
    """
    old_entries = index.read(cluster)
    runs_started_here = run_names(cluster)
    copied_runs = {path.stem for path in copies_dir(cluster).glob("*.jsonl")}
    # The Lease is read before the journals: if a run has released the Lease, its journal is complete.
    running = _read_running(kube, clock, stored, runs_started_here)
    entries = _refresh_entries(old_entries, stored, runs_started_here, running)

    # Parsing all local journals takes time, so it is skipped if no copy can be made or deleted.
    has_runs_of_other_machines = bool(copied_runs) or any(name not in runs_started_here for name in stored)
    has_unfinished_runs = any(journal.needed for journal in stored.values())
    may_copy_or_delete = newest != 0 or has_unfinished_runs or has_runs_of_other_machines
    local_runs = history.runs(cluster) if may_copy_or_delete else []

    for journal in list(_journals_to_copy(stored, local_runs, entries, newest)):
        has_current_copy = journal.run in copied_runs and entries[journal.run].version == journal.version
        if not has_current_copy:
            entries[journal.run] = _copy(kube, cluster, journal, entries[journal.run])

    deleted_from_cluster = copied_runs - stored.keys()
    obsolete_copies = _obsolete_copies(deleted_from_cluster, local_runs)
    _delete_copies(cluster, obsolete_copies)
    kept_copies = deleted_from_cluster - obsolete_copies
    # A copy that outlives the cluster's journal keeps its old index entry.
    for name in kept_copies:
        if name in old_entries and name not in entries:
            entries[name] = old_entries[name].model_copy(update={"running": False})

    if entries != old_entries:
        make_writable_dir(copies_dir(cluster).parent)
        index.write(cluster, entries)


def _delete_copies(cluster: str, runs: set[str]) -> None:
    """Delete this machine's copies of the journals of ``runs``."""
    for run in runs:
        (copies_dir(cluster) / f"{run}.jsonl").unlink(missing_ok=True)


def _read_running(
    kube: Kube, clock: Clock, stored: Mapping[str, StoredJournal], runs_started_here: set[str]
) -> set[str]:
    """Return the runs that hold the Lease or a reservation; none if all runs of other machines have ended."""
    # The Lease only serves to show whether another machine's run is still running; otherwise skip the request.
    journals_of_other_machines = [journal for name, journal in stored.items() if name not in runs_started_here]
    if all(journal.summary.ended for journal in journals_of_other_machines):
        return set()
    return lease.read(kube).running(clock.now())


def _refresh_entries(
    old_entries: Mapping[str, IndexEntry],
    stored: Mapping[str, StoredJournal],
    runs_started_here: set[str],
    running: set[str],
) -> dict[str, IndexEntry]:
    """Return up-to-date index entries for this machine's own runs, and for the journals ``stored`` in the cluster."""
    entries = {}
    for name, entry in old_entries.items():
        is_only_on_this_machine = name in runs_started_here and name not in stored
        if is_only_on_this_machine:
            was_known_as_finished = entry.settled
            # The journal was never uploaded, or it was deleted, which happens only to a finished run.
            counts_as_finished = was_known_as_finished or _was_deleted_from_cluster(entry, stored)
            entries[name] = entry.model_copy(update={"running": False, "settled": counts_as_finished})
    for name, journal in stored.items():
        entries[name] = _current_entry(journal, old_entries.get(name), running=name in running)
    return entries


def _current_entry(journal: StoredJournal, old_entry: IndexEntry | None, *, running: bool) -> IndexEntry:
    """Return the index entry of a ``journal`` that the cluster has."""
    sort_time = journal.summary.order
    entry = old_entry or IndexEntry(order=sort_time)
    # A valid journal shows by its events whether the run is finished. An invalid one cannot be read, so it is
    # recorded as finished ("settled") once the cluster no longer marks it as needed.
    is_invalid = bool(entry.problem)
    counts_as_finished = is_invalid and not journal.needed
    changes = {"order": sort_time, "running": running, "unsent": False, "settled": counts_as_finished}
    return entry.model_copy(update=changes)


def _was_deleted_from_cluster(entry: IndexEntry, stored: Mapping[str, StoredJournal]) -> bool:
    """Return whether a later run has deleted the Secret of this run, which it does only with a finished one."""
    if entry.unsent:
        return False
    later_journals = [journal for journal in stored.values() if journal.summary.order > entry.order]
    return len(later_journals) >= KEPT_JOURNAL_COUNT


def _journals_to_copy(
    stored: Mapping[str, StoredJournal], local: Sequence[Run], entries: Mapping[str, IndexEntry], newest: int
) -> Iterator[StoredJournal]:
    """Yield the ``stored`` journals of which this machine needs a current copy, newest first.

    ``local`` are the runs that this machine knows, and ``newest`` is the number of recent runs that were requested.
    """
    local_runs = {run.name: run for run in local}
    unfinished_since = _oldest_unfinished_time(stored, local)
    # ``stored`` is sorted oldest first.
    newest_first = reversed(list(stored.values()))
    for position, journal in enumerate(newest_first):
        if local_run := local_runs.get(journal.run):
            # An existing copy is kept current. A run of this machine is copied only if the cluster has more events.
            needs_copy = local_run.is_copy or _own_journal_lacks_events(local_run, journal)
        else:
            was_deleted_here = entries[journal.run].pruned
            is_requested = position < newest and not was_deleted_here
            # All runs from the oldest unfinished one onwards are copied: a later run may have finished its work.
            sort_time = journal.summary.order
            may_affect_unfinished_run = unfinished_since is not None and sort_time >= unfinished_since
            needs_copy = is_requested or may_affect_unfinished_run
        if needs_copy:
            yield journal


def _oldest_unfinished_time(stored: Mapping[str, StoredJournal], local_runs: Sequence[Run]) -> datetime | None:
    """Return the sort time of the oldest run that the cluster marks as needed, or that is unfinished here.

    The sort time (``order`` in a summary) is the run's start, or later if its machine's clock was behind.
    """
    sort_times = [journal.summary.order for journal in stored.values() if journal.needed]
    sort_times += [run.sort_time for run in history.unfinished(local_runs)]
    return min(sort_times, default=None)


def _own_journal_lacks_events(run: Run, stored: StoredJournal) -> bool:
    """Return whether this machine's own journal of ``run`` lacks events that the cluster has ``stored``.

    The journal here is written first, so it is behind only if it was damaged, or restored.
    """
    if run.running:
        return False
    return bool(run.problem) or run.count < stored.summary.events


def _copy(kube: Kube, cluster: str, stored: StoredJournal, entry: IndexEntry) -> IndexEntry:
    """Write the copy of one journal, an empty one if it is not valid, and return its new entry."""
    secret = journals.read(kube, stored.run)
    if secret is None:
        return entry
    try:
        lines = content.validated(stored.run, journals.read_content(kube, secret, MAX_BYTES))
        problem = ""
    except ValueError as e:
        lines = b""
        problem = f"Secret {journals.NAMESPACE}/{journals.name_of(stored.run)}: {e}"
    write_atomically(make_writable_dir(copies_dir(cluster)) / f"{stored.run}.jsonl", lines, mode=0o600)
    version = secret["metadata"]["resourceVersion"]
    settled = bool(problem) and not stored.needed
    return IndexEntry(order=entry.order, version=version, problem=problem, running=entry.running, settled=settled)


def _obsolete_copies(deleted: set[str], local: Sequence[Run]) -> set[str]:
    """Return the names of the runs whose local copy can be removed.

    ``deleted`` names the copies whose original, a Secret, is no longer in the cluster. ``local`` are all runs that
    this machine knows. A copy stays if a continuation or a rollback links it to a run of this machine, since it
    shows how that run ended.
    """
    if not deleted:
        return set()
    runs_started_here = {run.name for run in local if not run.is_copy}
    linked_runs = prune.related_to(runs_started_here, local)
    # The Secret of an unfinished run disappears only when etcd is restored, which makes the run's copy outdated.
    outdated_copies = {run.name for run in history.unfinished(local) if run.is_copy}
    runs_to_keep = linked_runs - outdated_copies
    return deleted - runs_to_keep
