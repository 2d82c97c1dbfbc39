"""Copy the journals of other machines from the cluster into the state directory, where ``history`` reads them."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from scaler.engine import history, prune
from scaler.engine.journal import MAX_BYTES, copies_dir, make_writable_dir, run_names
from scaler.engine.shared import content, index
from scaler.engine.shared.index import IndexEntry
from scaler.errors import ScalerError
from scaler.gateways.kube import ForbiddenError, journals, lease
from scaler.gateways.local.files import write_atomically

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.engine.history import Run
    from scaler.gateways.clock import Clock
    from scaler.gateways.kube import Kube
    from scaler.gateways.kube.journals import StoredJournal

# The number of finished runs that the cluster keeps.
KEPT = 50
ALL = journals.MAX_LISTED
_REQUEST_SECONDS = 5


@dataclass(frozen=True)
class SharedJournals:
    """The journals that the cluster has ``stored``, oldest first; ``error`` is the reason if they could not be read."""

    stored: Mapping[str, StoredJournal] = field(default_factory=dict)
    error: ScalerError | None = None
    seconds: float = 0.0

    @property
    def forbidden(self) -> bool:
        """Return whether this user may not read them; then none is written either."""
        return isinstance(self.error, ForbiddenError)

    @property
    def warning(self) -> str:
        """Return what the error means for the user; empty without one."""
        if self.error is None:
            return ""
        what = (
            "journals are not shared with other machines" if self.forbidden else "runs of other machines may be missing"
        )
        return f"{what}: {self.error.message}"


def download(kube: Kube, clock: Clock, cluster: str, *, newest: int = 0) -> SharedJournals:
    """Copy the unfinished runs, all later ones, and the ``newest``; with none of these, that is one request.

    Raises ScalerError if the journals cannot be listed.
    """
    kube, began = kube.within(_REQUEST_SECONDS), clock.monotonic()
    stored = journals.list_stored(kube)
    try:
        _update_copies(kube, clock, cluster, stored, newest)
    except ScalerError as e:
        return SharedJournals(stored, e)
    except OSError as e:
        return SharedJournals(stored, ScalerError(f"{copies_dir(cluster)} cannot be written: {e.strerror}"))
    return SharedJournals(stored, seconds=clock.monotonic() - began)


def _update_copies(kube: Kube, clock: Clock, cluster: str, stored: Mapping[str, StoredJournal], newest: int) -> None:
    before, own = index.read(cluster), run_names(cluster)
    copied = {path.stem for path in copies_dir(cluster).glob("*.jsonl")}
    # The Lease is read before the journals: a run that has released it has stored its end.
    active = any(not each.summary.ended for name, each in stored.items() if name not in own)
    held = lease.inspect(kube) if active else None
    running = held.holder.run if held and held.ends_in(clock.now()) > 0 else ""
    entries = {
        name: entry.model_copy(update={"running": False, "settled": entry.settled or _was_deleted(entry, stored)})
        for name, entry in before.items()
        if name in own and name not in stored
    }
    for name, each in stored.items():
        known = {"order": each.summary.order, "running": name == running, "unsent": False}
        entry = before.get(name, IndexEntry(order=each.summary.order))
        entries[name] = entry.model_copy(update={**known, "settled": bool(entry.problem) and not each.needed})
    complete = own >= stored.keys() and not copied and not any(each.needed for each in stored.values())
    local = [] if complete and not newest else history.runs(cluster)
    for each in list(_wanted(stored, local, entries, newest)):
        if each.run not in copied or entries[each.run].version != each.version:
            entries[each.run] = _copy(kube, cluster, each, entries[each.run])
    for name in _obsolete(copied - stored.keys(), local):
        (copies_dir(cluster) / f"{name}.jsonl").unlink(missing_ok=True)
        copied.discard(name)
    entries |= {
        name: before[name].model_copy(update={"running": False}) for name in copied & before.keys() - entries.keys()
    }
    if entries != before:
        make_writable_dir(copies_dir(cluster).parent)
        index.write(cluster, entries)


def _was_deleted(entry: IndexEntry, stored: Mapping[str, StoredJournal]) -> bool:
    """Return whether a later run has deleted the Secret of this run, which it does only with a finished one."""
    return not entry.unsent and sum(each.summary.order > entry.order for each in stored.values()) >= KEPT


def _wanted(
    stored: Mapping[str, StoredJournal], local: Sequence[Run], entries: Mapping[str, IndexEntry], newest: int
) -> Iterator[StoredJournal]:
    """Yield the journals of which this machine needs a current copy."""
    here = {run.name: run for run in local}
    # Whether a run is unfinished depends on all later ones.
    open_since = [each.summary.order for each in stored.values() if each.needed]
    open_since += [run.order[0] for run in history.unfinished(local)]
    since = min(open_since, default=None)
    for place, each in enumerate(reversed([*stored.values()])):
        run = here.get(each.run)
        if run is None:
            requested = place < newest and not entries[each.run].pruned
            wanted = requested or (since is not None and each.summary.order >= since)
        else:
            # This machine's own journal is written first. It is behind only if it was damaged, or restored.
            wanted = run.is_copy or (not run.running and (bool(run.problem) or run.count < each.summary.events))
        if wanted:
            yield each


def _copy(kube: Kube, cluster: str, stored: StoredJournal, entry: IndexEntry) -> IndexEntry:
    """Write the copy of one journal, an empty one if it is not valid, and return its new entry."""
    secret = journals.read(kube, stored.run)
    if secret is None:
        return entry
    try:
        lines, problem = content.validated(stored.run, journals.unpack(secret, MAX_BYTES)), ""
    except ValueError as e:
        lines, problem = b"", f"Secret {journals.NAMESPACE}/{journals.name_of(stored.run)}: {e}"
    write_atomically(make_writable_dir(copies_dir(cluster)) / f"{stored.run}.jsonl", lines, mode=0o600)
    version, settled = secret["metadata"]["resourceVersion"], bool(problem) and not stored.needed
    return IndexEntry(order=entry.order, version=version, problem=problem, running=entry.running, settled=settled)


def _obsolete(deleted: set[str], local: Sequence[Run]) -> set[str]:
    """Return the copies of ``deleted`` Secrets, except those that show how a run of this machine ended."""
    if not deleted:
        return set()
    kept = prune.related_to({run.name for run in local if not run.is_copy}, local)
    # Only a restore deletes an unfinished journal: the snapshot has the beginning of a run that has ended since.
    kept -= {run.name for run in history.unfinished(local) if run.is_copy}
    return deleted - kept
