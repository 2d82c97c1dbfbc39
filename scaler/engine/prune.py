"""Choose the journals that can be deleted without changing what any other command does, and delete them."""

from __future__ import annotations

from collections import defaultdict
from datetime import UTC, datetime
from typing import TYPE_CHECKING, NamedTuple

from scaler.engine import run_clusters
from scaler.engine.history import History
from scaler.engine.open_runs import OpenRunTracker
from scaler.engine.shared import index
from scaler.errors import ScalerError
from scaler.host import disk

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.engine.run_summary import Run


class Pruning(NamedTuple):
    """The runs to ``delete``, oldest first; ``kept`` are those that are old enough but stay, with the reason."""

    delete: tuple[Run, ...]
    kept: dict[str, str]


def choose(all_runs: Sequence[Run], *, ended_before: datetime | None, keep: int) -> Pruning:
    """Return the runs that ended before a time and are not among the newest ``keep``, unless they are still needed."""
    candidates = all_runs[: max(0, len(all_runs) - keep)]
    old = {run.name: run for run in candidates if ended_before is None or _end_time(run) < ended_before}
    # A Lease that was not released is taken over only if its holder has a journal here.
    newest = {run.name: "it is the newest run" for run in all_runs[-1:]}
    reasons = _reasons(all_runs, old, newest)
    return Pruning(
        delete=tuple(run for name, run in old.items() if name not in reasons),
        kept={name: reasons[name] for name in old if name in reasons},
    )


def needed(all_runs: Sequence[Run]) -> set[str]:
    """Return the names of the runs that are unfinished, and of all runs that an unfinished one needs."""
    by_name = {run.name: run for run in all_runs}
    return set(_reasons(all_runs, old=by_name, given={}))


def related_to(names: Collection[str], all_runs: Sequence[Run]) -> set[str]:
    """Return the runs ``names`` with all runs that continuations and rollbacks link to them, also indirectly."""
    links = _related(all_runs)
    reached = set(names)
    pending = list(reached)
    while pending:
        new_names = links[pending.pop()] - reached
        reached |= new_names
        pending += new_names
    return reached


def _reasons(all_runs: Sequence[Run], old: Mapping[str, Run], given: Mapping[str, str]) -> dict[str, str]:
    """Return why runs must be kept, by name; the ``old`` runs are the candidates for deletion.

    A run is kept for a ``given`` reason, because of its own state, or because a run that stays needs it.
    """
    history = History(all_runs)
    reasons = dict(given)
    for run in all_runs:
        if why := _reason_to_keep(run, history):
            reasons[run.name] = why
    related = _related(all_runs)
    staying = [run for run in all_runs if run.name in reasons or run.name not in old]
    # The list grows during the loop: a run that is kept may need further runs.
    for run in staying:
        later = history.changed_later(run) if run.plan else history.finished_later(run)
        for name in sorted({*related[run.name], *later.values()}):
            if name in old and name not in reasons:
                reasons[name] = f"run {run.name} needs it"
                staying.append(old[name])
    return reasons


def _end_time(run: Run) -> datetime:
    """Return the time of the run's last event, or of its file if no event can be read."""
    return run.last.at if run.last else datetime.fromtimestamp(run.path.lstat().st_mtime, UTC)


def _reason_to_keep(run: Run, history: History) -> str:
    """Return why the state of ``run`` itself forbids deleting its journal; empty if it does not."""
    if run.running:
        return "it is running"
    if history.is_unfinished(run):
        return "it is unfinished"
    # replace-master accepts a new host that is a master already only if a journal shows why it is one.
    if run.plan and run.plan.joins and run.finished:
        staying = set(run.hosts) - run.finished - history.finished_later(run).keys()
        if staying:
            return f"it has not removed {', '.join(sorted(staying))} yet"
    return ""


def _related(all_runs: Sequence[Run]) -> dict[str, set[str]]:
    """Return, by run, the runs that it continued, finished or rolled back, and those that did so with it.

    Such runs are deleted together or not at all. Without the later one, the earlier one would be unfinished again;
    without the earlier one, a rollback of the later one would leave its changes behind.
    """
    related: dict[str, set[str]] = defaultdict(set)
    chains = OpenRunTracker()
    for run in all_runs:
        earlier_names = chains.add(run)
        if run.plan:
            earlier_names |= {name for name in (run.plan.resumes, run.plan.rolls_back) if name}
        for earlier in earlier_names:
            related[run.name].add(earlier)
            related[earlier].add(run.name)
    return related


def forget(cluster: str, runs: Sequence[Run]) -> None:
    """Delete all that this machine stores about ``runs``: their journals, their copies and their records."""
    names = [run.name for run in runs]
    delete(runs)
    index.forget(cluster, names)
    run_clusters.forget(cluster, names)


def delete(runs: Sequence[Run]) -> None:
    """Delete the journals of ``runs``, oldest first: if that is interrupted, no finished run is unfinished again."""
    for count, run in enumerate(runs):
        try:
            run.path.unlink(missing_ok=True)
        except OSError as e:
            raise ScalerError(
                f"{run.path} cannot be deleted: {e.strerror}; {count} of {len(runs)} runs were deleted",
                hint="check who may write to its directory, then run the same command again",
            ) from e
    if runs:
        disk.flush_parent(runs[0].path)
