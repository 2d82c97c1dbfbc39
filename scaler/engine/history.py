"""Read the runs of a cluster, and relate them to each other: which are unfinished, and what to do about them."""

from __future__ import annotations

import os
from collections import defaultdict
from collections.abc import Iterable
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local.scaler_process import JOB_VARIABLE
from scaler.engine import run_clusters
from scaler.engine.change_view import view_of
from scaler.engine.earlier_runs import EarlierRuns
from scaler.engine.journal import Reader, copies_dir, is_open, journal_paths
from scaler.engine.open_runs import OpenRunTracker, with_same_goal
from scaler.engine.run_summary import RUN_AGAIN, Run
from scaler.engine.run_traces import traces_of
from scaler.engine.shared import index
from scaler.engine.undo import commit_reason
from scaler.errors import InputError
from scaler.migrations.journals import add_continued_runs
from scaler.model.findings import Finding
from scaler.model.plans.plan import AnyPlan, Plan
from scaler.model.status import RunSnapshot, RunTraces
from scaler.model.summaries import host_list, shown
lazy from scaler.engine.shared.index import IndexEntry

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence
    from pathlib import Path

# The word for the newest run; the name of a run begins with its date.
LAST = "last"


def runs(cluster: str) -> list[Run]:
    """Return all runs on ``cluster`` since it was built, oldest first, including those whose journal cannot be read."""
    current_runs = []
    for run in _read_all(cluster):
        # A self-managed cluster may have been built again at the same address since the run.
        is_self_managed = isinstance(run.plan, Plan)
        is_of_former_cluster = is_self_managed and run_clusters.was_rebuilt(cluster, run.name)
        if not is_of_former_cluster:
            current_runs.append(run)
    downloads_dir = copies_dir(cluster)
    shared_journal_index = index.read(cluster)
    all_runs = merge_copies(current_runs, downloads_dir, shared_journal_index)
    add_continued_runs(all_runs, OpenRunTracker())
    return all_runs


def _read_all(cluster: str) -> list[Run]:
    """Read this machine's journals and the copies of others; start again if one was deleted meanwhile."""
    while True:
        all_runs = [read(path) for path in journal_paths(cluster)]
        # If journals were pruned meanwhile, a run may have been read without the later one that finished it.
        if all(os.path.lexists(run.path) for run in all_runs):
            return all_runs


def read(path: Path) -> Run:
    """Read one journal."""
    run = Run(path, running=is_open(path))
    reader = Reader(path)
    for event in reader:
        run.add(event)
    has_events = run.first is not None
    run.never_started = not has_events and not reader.problem
    if run.never_started:
        run.problem = f"{path} has no beginning"
    elif reader.problem:
        run.problem = reader.problem
    return run


def find(all_runs: Sequence[Run], name: str) -> Run:
    """Return the run called ``name``, the only one whose name begins with it, or the newest one for ``LAST``."""
    if name == LAST and all_runs:
        return all_runs[-1]
    matching = [run for run in all_runs if run.name == name]
    if not matching:
        matching = [run for run in all_runs if run.name.startswith(name)]
    if len(matching) == 1:
        return matching[0]
    if matching:
        names = ", ".join(run.name for run in matching)
        raise InputError(f"several runs begin with {name}: {names}")
    raise InputError(f"there is no run {name}", hint="list the runs: scaler runs list")


class History:
    """Relate the runs of a cluster, oldest first, to each other. They are indexed once, for questions about each."""

    def __init__(self, all_runs: Sequence[Run]) -> None:
        self.runs = {run.name: run for run in all_runs}
        # A run is open on a host that it left incomplete, until a later run closes it: finishes, undoes or abandons it.
        tracker = OpenRunTracker(all_runs)
        self._open_runs_by_host = tracker.open_runs_by_host
        self._closing_run_by_run_and_host = tracker.closing_run_by_run_and_host
        self._open_run_host_pairs: set[tuple[str, str]] = set()
        for host, open_runs in self._open_runs_by_host.items():
            self._open_run_host_pairs |= {(run.name, host) for run in open_runs}
        self._last_changing_run_by_host: dict[str, Run] = {}
        self._last_add_or_remove_run_by_host: dict[str, Run] = {}
        # A run's followers are the later runs that resume it or roll it back.
        self._followers_by_run_name: dict[str, list[Run]] = defaultdict(list)
        for run in all_runs:
            self._add_to_lookup_tables(run)

    def _add_to_lookup_tables(self, run: Run) -> None:
        """Add ``run`` to the lookup tables: as a follower of the run that it resumes or rolls back, and by host."""
        if run.plan is None:
            return
        # The name is empty for a run that follows no other run.
        earlier_run_name = run.plan.rolls_back or run.plan.resumes
        self._followers_by_run_name[earlier_run_name].append(run)
        if run.is_rollback:
            return
        # If the journal is damaged, any host of its plan may have been changed.
        hosts_with_started_steps = run.begun.keys()
        changed_hosts = run.hosts if run.problem else hosts_with_started_steps
        self._last_changing_run_by_host |= dict.fromkeys(changed_hosts, run)
        added_or_removed_hosts = [host for host in run.finished if not run.plan.keeps_in_place(host)]
        self._last_add_or_remove_run_by_host |= dict.fromkeys(added_or_removed_hosts, run)

    def changed_later(self, run: Run) -> dict[str, str]:
        """Return the hosts of ``run`` that a later run changed or rolled back, with the name of the later run.

        A host on which the later run undid only its own steps still belongs to ``run`` and is left out.
        """
        last_runs = {host: self._last_run_on(host, run) for host in run.hosts}
        return {host: last.name for host, last in last_runs.items() if last.order > run.order}

    def _last_run_on(self, host: str, run: Run) -> Run:
        """Return the newest run that changed ``host`` or took it over from ``run``; ``run`` itself if there is none."""
        if (run.name, host) in self._open_run_host_pairs:
            # The host is still incomplete, so its last open run is responsible for it.
            return self._open_runs_by_host[host][-1]
        last = self._last_changing_run_by_host.get(host, run)
        for follower in self._followers_by_run_name.get(run.name, ()):
            takes_over = not follower.is_rollback or follower.status == "done" or host in follower.undone
            if takes_over and follower.order > last.order:
                last = follower
        return last

    def successors(self, run: Run) -> dict[str, str]:
        """Return, by host, the run that took over what ``run`` left there, whatever happened to the host afterwards."""
        followers = self._followers_by_run_name.get(run.name, ())
        successors = {}
        for host, last in self.changed_later(run).items():
            if (run.name, host) in self._open_run_host_pairs:
                successors[host] = last
            elif (run.name, host) in self._closing_run_by_run_and_host:
                successors[host] = self._closing_run_by_run_and_host[run.name, host].name
            elif followers:
                successors[host] = followers[-1].name
        return successors

    def finished_later(self, run: Run) -> dict[str, str]:
        """Return the hosts of ``run`` that a later run added or removed completely, with the name of the later run."""
        last = {host: self._last_add_or_remove_run_by_host.get(host, run) for host in run.hosts}
        return {host: later.name for host, later in last.items() if later.order > run.order}

    def incomplete_hosts(self, run: Run) -> set[str]:
        """Return the hosts that are incomplete now, and that ``run`` is responsible for."""
        if run.running or run.is_finished_by_later_run:
            return set()
        if run.plan is None:
            if run.status == "done":
                return set()
            # Without a readable plan, each host counts until a later run has finished it.
            return set(run.hosts) - self.finished_later(run).keys()
        return {host for host in run.hosts if self._responsible_run(host) is run}

    def _responsible_run(self, host: str) -> Run | None:
        """Return the last run that left ``host`` incomplete; None if the host is complete."""
        open_runs = self._open_runs_by_host.get(host)
        return open_runs[-1] if open_runs else None

    def busy_hosts(self, run: Run) -> set[str]:
        """Return the incomplete hosts of ``run``, without those that a reboot or a renewal has not reached."""
        hosts = self.incomplete_hosts(run)
        if run.kind.effect != "maintenance" or run.problem:
            return hosts
        return {host for host in hosts if self._is_changed_by_open_run(host)}

    def _is_changed_by_open_run(self, host: str) -> bool:
        """Return whether any of the runs that left ``host`` incomplete has changed it."""
        return any(run.has_changed(host) for run in self._open_runs_by_host[host])

    def traces(self, run: Run) -> RunTraces:
        """Return what ``run``, and the runs that it continued, may have left in the cluster."""
        open_runs = {host: self._open_runs_by_host.get(host, ()) for host in self.incomplete_hosts(run)}
        return traces_of(run, open_runs, self._followers_by_run_name.get(run.name, ()))

    def is_unfinished(self, run: Run) -> bool:
        """Return whether ``run`` left hosts incomplete.

        If a damaged journal does not name the hosts, the run counts as unfinished, unless it has succeeded, is still
        running, or is known to have been finished by a later run.
        """
        hosts_are_unknown = run.plan is None and not run.hosts and not run.never_started
        if hosts_are_unknown:
            return run.status not in {"done", "running"} and not run.is_finished_by_later_run
        return bool(self.incomplete_hosts(run))

    def unfinished(self) -> list[Run]:
        """Return the runs that left hosts incomplete and were not taken over by a later run."""
        return [run for run in self.runs.values() if self.is_unfinished(run)]

    def next_step(self, run: Run) -> str:
        """Return the hint for what to do after ``run``; empty if nothing. It has no command that refuses the run."""
        if run.running:
            return "it is still running; wait for its end"
        if run.status == "done":
            return ""
        unfinished = self.is_unfinished(run)
        try:
            plan = run.must_be_understood()
        except InputError as e:
            return e.hint if unfinished else ""
        if plan.rolls_back:
            return self._after_rollback(run, plan.rolls_back)
        return self._ways_out(run, plan) if unfinished else ""

    def _ways_out(self, run: Run, plan: AnyPlan) -> str:
        """Return the commands that finish, roll back or give up the unfinished ``run``."""
        if hint := view_of(plan).next_commands(run.name, set().union(*run.begun.values())):
            return hint
        undoable = self.undoable_hosts(run)
        hint = plan.next_commands(run.name, undoable=bool(undoable))
        if plan.kind.rollback_by == "undo" and undoable and undoable != set(self.incomplete_hosts(run)):
            hint += f", which undoes only {shown(host_list(sorted(undoable)))}"
        # A run that has failed once may never succeed.
        if run.status == "failed" and not plan.creates_cluster:
            hint += f"; {abandon_hint(run.name)}"
        return hint

    def _after_rollback(self, rollback: Run, name: str) -> str:
        """Return the hint after a ``rollback`` of the run ``name`` that did not succeed."""
        target = self.runs.get(name)
        if target is None or target.order >= rollback.order:
            return ""
        return self.next_step(target) if rollback.status == "failed" else f"to continue: scaler runs rollback {name}"

    def undoable_hosts(self, run: Run) -> set[str]:
        """Return the incomplete hosts of ``run`` that have passed no point of no return."""
        return {host for host in self.incomplete_hosts(run) if run.plan and self._is_undoable(run, run.plan, host)}

    def _is_undoable(self, run: Run, plan: AnyPlan, host: str) -> bool:
        """Return whether the journals allow a rollback of ``run`` on ``host``; the cluster's state may forbid it."""
        earlier = self._open_runs_by_host[host][:-1]
        open_runs = (*with_same_goal(plan, host, earlier), run)
        try:
            for open_run in open_runs:
                open_run.must_be_understood()
        except InputError:
            return False
        runs_to_undo = EarlierRuns({host: open_runs})
        return not commit_reason(plan, runs_to_undo.begun(host), runs_to_undo.completed(host))


def abandon_hint(run: str) -> str:
    """Return how to give up the unfinished ``run``."""
    return f"to give the run up: scaler runs abandon {run}"


def finish_or_abandon_hint(run: str) -> str:
    """Return both ways out of the unfinished ``run`` that need no rollback; ``run`` may be followed by options."""
    return f"to finish the run: scaler runs resume {run}; {abandon_hint(run)}"


def must_not_be_abandoned(run: Run, all_runs: Iterable[Run]) -> None:
    """Raise InputError if ``run`` was given up, or is the run that gave another one up."""
    for other_run in all_runs:
        if other_run.abandons and run.name in {other_run.name, other_run.abandons}:
            raise InputError(f"run {other_run.abandons} was given up by run {other_run.name}", hint=RUN_AGAIN)


def changed_later(run: Run, all_runs: Sequence[Run]) -> dict[str, str]:
    """Return the hosts of one ``run`` that a later run took over; see ``History.changed_later``."""
    return History(all_runs).changed_later(run)


def unfinished(all_runs: Sequence[Run]) -> list[Run]:
    """Return the runs that left hosts incomplete and were not taken over by a later run."""
    return History(all_runs).unfinished()


def summaries(cluster: str) -> tuple[RunSnapshot, ...]:
    """Return the runs on this cluster that are incomplete or still running, from the journals and copies here."""
    return summarize(runs(cluster))


def summarize(all_runs: Sequence[Run]) -> tuple[RunSnapshot, ...]:
    """Return a summary of each run that is incomplete or still running."""
    history = History(all_runs)
    return tuple(
        RunSnapshot(
            run=run.name,
            change=run.change,
            hosts=run.hosts,
            began=run.began,
            running=run.running,
            next=history.next_step(run),
            traces=history.traces(run),
        )
        for run in history.runs.values()
        if run.running or history.is_unfinished(run)
    )


def unfinished_findings(cluster: str) -> list[Finding]:
    """Return a finding for each run that has ended and is unfinished.

    A job of this machine has notified about its own run, so that is only a note for the other jobs.
    """
    history = History(runs(cluster))
    is_job = bool(os.environ.get(JOB_VARIABLE))
    findings = []
    for run in history.unfinished():
        if run.running:
            continue
        command = " ".join([run.change, *run.hosts])
        message = f"run {run.name} ({command}) is unfinished"
        if is_job and run.job and not run.is_copy:
            findings.append(Finding.note("run-unfinished", message))
        else:
            findings.append(Finding.action("run-unfinished", message, fix=history.next_step(run)))
    return findings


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
