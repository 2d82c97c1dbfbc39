"""Read the journals: which runs exist, how each one ended, and which hosts it left incomplete.

The runs that left one host incomplete are its open runs. The last one is responsible for the steps of all of them.
"""

from __future__ import annotations

import os
import shlex
from collections import defaultdict
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler import steps
from scaler.engine import run_clusters
from scaler.engine.journal import Reader, copies_dir, is_open, journal_paths
from scaler.engine.shared import index
from scaler.engine.undo import commit_reason, has_undo
from scaler.errors import InputError
from scaler.gateways.kube import journals
from scaler.model.status import RunSnapshot
from scaler.plan.catalog.changes import UNKNOWN, ChangeEntry, find_change
from scaler.plan.catalog.steps import STEPS, has_tag
from scaler.plan.plan import AnyPlan, Plan
from scaler.plan.pool_plan import PoolPlan, read_plan

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence
    from pathlib import Path

    from scaler.engine.events import Event
    from scaler.engine.shared.index import IndexEntry
    from scaler.steps.context import RunContext

# The journal format that this scaler writes and can resume.
VERSION = 1
_RUN_AGAIN = "run the original command again: it continues from the cluster's state"


@dataclass
class Run:
    """Summarize a run from its journal; ``problem`` is the reason if the journal cannot be read completely.

    ``first``, ``last`` and ``end`` are its first event without the plan, its last one, and the one with its result.
    ``begun``, ``completed`` and ``undoing`` are the steps that were started, that succeeded, and whose undo was
    started, by host. ``failed`` are the hosts that failed, ``not_undone`` those that keep a step, both with the
    reason. ``never_started`` means that the process ended before any event. ``is_copy`` marks a journal that was read
    from the cluster, where anyone who may write Secrets can have changed it. ``shared_sort_time`` is from its entry
    in the index of shared journals, like ``is_finished_by_later_run``. ``count`` is the number of its events.
    """

    path: Path
    running: bool = False
    problem: str = ""
    never_started: bool = False
    is_copy: bool = False
    shared_sort_time: datetime | None = None
    is_finished_by_later_run: bool = False
    count: int = 0
    change: str = "?"
    kind: ChangeEntry = UNKNOWN
    plan: AnyPlan | None = None
    first: Event | None = None
    last: Event | None = None
    end: Event | None = None
    begun: dict[str, list[str]] = field(default_factory=dict)
    completed: dict[str, list[str]] = field(default_factory=dict)
    undoing: dict[str, list[str]] = field(default_factory=dict)
    failed: dict[str, str] = field(default_factory=dict)
    not_undone: dict[str, str] = field(default_factory=dict)
    undone: set[str] = field(default_factory=set)

    def add(self, event: Event) -> None:
        """Add the next event of the journal to the summary."""
        if self.first is None:
            event = self._extract_plan(event)
            self.first = event
        self.last = event
        self.count += 1
        if event.kind == "step-intent":
            _append_step(self.begun, event)
        elif event.kind == "step-done":
            _append_step(self.completed, event)
        elif event.kind == "undo-intent":
            _append_step(self.undoing, event)
        elif event.kind == "host-failed":
            self.failed |= dict.fromkeys(event.hosts, event.message)
        elif event.kind == "host-left":
            # The hosts are left as they are, without a complete rollback.
            self.not_undone |= dict.fromkeys(event.hosts, event.message)
        elif event.kind == "host-undone":
            self.undone.update(event.hosts)
        elif event.kind == "run-ended":
            self.end = event
            if self.is_rollback:
                # The last event of a rollback lists the hosts that it has undone.
                self.undone.update(event.hosts)

    def _extract_plan(self, first_event: Event) -> Event:
        """Store the plan of the journal's first event, with the name and the catalog entry of its change.

        Returns the event without the plan. Sets ``problem`` if the event is not the start of a run.
        """
        if first_event.kind != "run-started":
            self.problem = f"{self.path} has no beginning"
            return first_event
        plan_json = first_event.data
        self.change = str(plan_json.get("change") or "?")
        # Only the plan for the node pools of a managed cluster has the key "wants".
        is_pool_plan = "wants" in plan_json
        self.kind = find_change(self.change, of_pools=is_pool_plan)
        self._store_plan(plan_json, first_event.hosts)
        return first_event.model_copy(update={"data": {}})

    def _store_plan(self, plan_json: dict[str, Any], run_hosts: Collection[str]) -> None:
        """Parse and store the plan; set ``problem`` instead if it is invalid or lacks one of the ``run_hosts``."""
        try:
            plan = read_plan(plan_json)
        except ValidationError as e:
            first_error = e.errors()[0]
            invalid_field = ".".join(str(part) for part in first_error["loc"])
            self.problem = f"{self.path}: its plan was written by another version of scaler ({invalid_field})"
            return
        plan_hosts = {host.name for host in plan.hosts}
        if plan_hosts.issuperset(run_hosts):
            self.plan = plan
        else:
            self.problem = f"{self.path}: its plan lacks some of its hosts"

    @cached_property
    def name(self) -> str:
        """Return the name of the run."""
        return self.path.stem

    @cached_property
    def order(self) -> tuple[datetime, str]:
        """Return the sort key: the time from the index of shared journals or else the start time, then the name."""
        earliest_time = datetime.min.replace(tzinfo=UTC)
        # The index has the true order of runs, even if the clocks of their machines disagree.
        time = self.shared_sort_time or self.began or earliest_time
        return (time, self.name)

    @property
    def sort_time(self) -> datetime:
        """Return the time by which the run is sorted among the cluster's runs."""
        time, _name = self.order
        return time

    @property
    def began(self) -> datetime | None:
        """Return the start time."""
        return self.first.at if self.first else None

    @property
    def seconds(self) -> float:
        """Return the seconds between the first and the last event in the journal."""
        return (self.last.at - self.first.at).total_seconds() if self.first and self.last else 0.0

    @property
    def hosts(self) -> tuple[str, ...]:
        """Return the names of the plan's hosts."""
        first_event = self.first
        if first_event is None or first_event.kind != "run-started":
            return ()
        return first_event.hosts

    @property
    def job(self) -> str:
        """Return the scheduled job that started the run; empty if a user started it."""
        return self.first.job if self.first else ""

    @property
    def operator(self) -> str:
        """Return who started the run and where, as USER@HOST; empty if the journal does not record it."""
        return self.first.message if self.first and self.first.kind == "run-started" else ""

    @property
    def continues(self) -> Mapping[str, Sequence[str]] | None:
        """Return the earlier runs that this run continues, by host; None if the journal does not record them."""
        return self.first.continues if self.first else None

    @property
    def is_rollback(self) -> bool:
        """Return whether the run rolls back another run."""
        return self.kind.effect == "undoes-run"

    @property
    def resumes(self) -> str:
        """Return the run that this run resumes; empty if none."""
        return self.plan.resumes if self.plan and not self.abandons else ""

    @property
    def abandons(self) -> str:
        """Return the name of the run that this run gives up with ``runs abandon``; empty if none."""
        is_abandon_command = self.kind.effect == "ends-run"
        if self.plan is None or not is_abandon_command:
            return ""
        # A plan has no field of its own for the abandoned run, so the command stores the name in ``resumes``.
        return self.plan.resumes

    @property
    def status(self) -> str:
        """Return running, done, failed, stopped, aborted, interrupted (killed), or unreadable."""
        if self.running:
            return "running"
        if self.end is None:
            return "interrupted" if self.first else "unreadable"
        if status := self.end.data.get("status"):
            return str(status)
        return "done" if self.end.message == "done" else "failed"

    @property
    def events(self) -> list[Event]:
        """Read the events again: they are not kept, since every change reads all journals."""
        return list(Reader(self.path))

    @property
    def facts(self) -> list[dict[str, Any]]:
        """Read the facts that the steps recorded."""
        return [event.data for event in Reader(self.path) if event.kind == "step-fact"]

    @cached_property
    def finished(self) -> set[str]:
        """Return the hosts on which all planned steps succeeded."""
        if self.plan is None:
            return set()
        journal_is_damaged = bool(self.problem)
        if journal_is_damaged and self.end:
            # Events of steps may be missing, so rely on the run's last event, which lists the hosts that succeeded.
            succeeded_hosts = self.hosts if self.status == "done" else self.end.hosts
            return set(succeeded_hosts)
        planned_steps = defaultdict(list)
        for spec in self.plan.steps:
            for name in spec.hosts:
                planned_steps[name].append(spec.step)
        succeeded_steps = self.completed
        return {name for name in self.hosts if succeeded_steps.get(name, []) == planned_steps[name]}

    @cached_property
    def incomplete(self) -> set[str]:
        """Return the hosts that the run left incomplete: not all steps succeeded, and not all were undone.

        For a failed run, hosts on which no step was started are left out, if its journal is complete. Only the steps of
        this run count; for those of the earlier runs that it continued, see ``OpenRunTracker``.
        """
        if self.plan is None or self.running or self.is_rollback:
            return set()
        hosts = set(self.hosts) - self.finished - self.undone
        if self.status != "failed" or self.problem:
            return hosts
        return {name for name in hosts if name in self.begun and not self._needs_no_undo(name)}

    def _needs_no_undo(self, name: str) -> bool:
        """Return whether the host failed or may stay where it stopped, and none of its steps needs an undo."""
        if self.plan is None or self.plan.on_failure == "stop":
            return False
        stopped_between_steps = self.kind.may_stop_between_steps and self.begun[name] == self.completed.get(name)
        if not (name in self.failed or stopped_between_steps) or name in self.not_undone:
            return False
        known_steps = [step for step in self.begun[name] if step in STEPS]
        return not has_undo(known_steps)

    def has_changed(self, host: str) -> bool:
        """Return whether the run began a step on ``host`` that does more than copy binaries to it."""
        return any(not has_tag(step, "stages-binaries") for step in self.begun.get(host, ()))

    def steps_to_undo(self, host: str) -> set[str]:
        """Return the steps started on ``host`` that may need an undo."""
        return {step for step in self.begun.get(host, ()) if step not in STEPS or has_undo([step])}

    def why_undeclared(self, host: str) -> str:
        """Return why nothing is undone on ``host``, if a journal from the cluster has a step that its change lacks."""
        if not self.is_copy:
            return ""
        declared = self.plan.declared_steps(host) if self.plan else ()
        for step in self.begun.get(host, ()):
            if step not in declared:
                return f"the journal in the cluster has the step {step}, which is no part of this change"
        return ""

    def undo_started(self, host: str) -> set[str]:
        """Return the steps on ``host`` whose undo was started."""
        return set(self.undoing.get(host, ()))

    @property
    def repair_hint(self) -> str:
        """Return what to do about the run if it can be neither resumed nor rolled back."""
        if not self.problem or self.never_started or self.status == "done":
            return _RUN_AGAIN
        move = shlex.join(["mv", str(self.path), f"{self.path}.checked"])
        first_action = _RUN_AGAIN if self.hosts else "check the cluster: scaler status"
        if self.is_copy:
            delete = f"scaler kubectl -- -n {journals.NAMESPACE} delete secret {journals.name_of(self.name)}"
            return f"{first_action}; if nothing is missing, delete the journal: {delete}"
        return f"{first_action}; if nothing is missing, set the journal aside: {move}"

    def must_be_understood(self) -> AnyPlan:
        """Return the plan; raises InputError if this version of scaler cannot resume or roll back the run."""
        if self.plan is None or self.first is None or self.problem:
            raise InputError(f"run {self.name}: {self.problem or 'its journal has no plan'}", hint=self.repair_hint)
        version = self.first.version
        if version != VERSION:
            raise InputError(
                f"run {self.name}: its journal has format {version}, this scaler resumes format {VERSION} only",
                hint=self.repair_hint,
            )
        unknown = sorted({spec.step for spec in self.plan.steps} - STEPS.keys())
        if unknown:
            raise InputError(f"run {self.name}: this scaler has no step {', '.join(unknown)}", hint=self.repair_hint)
        return self.plan


def _append_step(steps_by_host: dict[str, list[str]], event: Event) -> None:
    """Append the step of ``event`` to the list of each of its hosts."""
    for host in event.hosts:
        steps_by_host.setdefault(host, []).append(event.step)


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
    return _merge_copies(current_runs, downloads_dir, shared_journal_index)


def _read_all(cluster: str) -> list[Run]:
    """Read this machine's journals and the copies of others; start again if one was deleted meanwhile."""
    while True:
        all_runs = [read(path) for path in journal_paths(cluster)]
        # If journals were pruned meanwhile, a run may have been read without the later one that finished it.
        if all(os.path.lexists(run.path) for run in all_runs):
            return all_runs


def _merge_copies(all_runs: Iterable[Run], downloads_dir: Path, entries: Mapping[str, IndexEntry]) -> list[Run]:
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
    """Return the run called ``name``, or the only one whose name begins with it."""
    matching = [run for run in all_runs if run.name == name]
    if not matching:
        matching = [run for run in all_runs if run.name.startswith(name)]
    if len(matching) == 1:
        return matching[0]
    if matching:
        names = ", ".join(run.name for run in matching)
        raise InputError(f"several runs begin with {name}: {names}")
    raise InputError(f"there is no run {name}", hint="list the runs: scaler runs list")


class OpenRunTracker:
    """Follow the runs of a cluster, oldest first, and track each host's open runs: those that left it incomplete."""

    def __init__(self, all_runs: Iterable[Run] = ()) -> None:
        # A run is open on a host that it left incomplete, until a later run closes it: finishes, undoes or abandons it.
        self.open_runs_by_host: dict[str, list[Run]] = {}
        self.closing_run_by_run_and_host: dict[tuple[str, str], Run] = {}
        self._hosts_by_run: dict[str, Collection[str]] = {}
        self._abandoned_run_names: set[str] = set()
        for run in all_runs:
            self.add(run)

    def add(self, run: Run) -> set[str]:
        """Add the next run, and return the names of the earlier runs that stop being responsible for a host.

        A host's open runs are those that left it incomplete; the last of them is responsible for the host.
        """
        relieved_run_names: set[str] = set()
        if run.plan is None:
            return relieved_run_names
        if run.abandons:
            self._abandoned_run_names.add(run.abandons)
        planned_hosts = set(run.hosts)
        self._hosts_by_run[run.name] = planned_hosts
        # The new plan omits the hosts of the earlier run that need no more changes, so these hosts are visited too.
        earlier_run_name = run.plan.resumes or run.plan.rolls_back
        earlier_run_hosts = self._hosts_by_run.get(earlier_run_name, ())
        unique_hosts = dict.fromkeys([*run.hosts, *earlier_run_hosts])
        for host in unique_hosts:
            responsible_before = self._responsible_run_name(host)
            is_in_plan = host in planned_hosts
            open_runs = self.open_runs_by_host.get(host, []).copy()
            # An omitted host is updated only if the earlier run is still responsible for it.
            if is_in_plan or responsible_before == earlier_run_name:
                _update_open_runs(open_runs, run, run.plan, host, is_in_plan=is_in_plan)
            # A run may have been given up while a later one was responsible for this host.
            while open_runs and open_runs[-1].name in self._abandoned_run_names:
                open_runs.pop()
            # An update either appends or removes runs, so the length shows any change.
            has_changed = len(open_runs) != len(self.open_runs_by_host.get(host, []))
            if responsible_before and has_changed:
                relieved_run_names.add(responsible_before)
            self._store_open_runs(host, open_runs, latest_run=run)
        return relieved_run_names

    def _responsible_run_name(self, host: str) -> str:
        """Return the name of the last run that left ``host`` incomplete; empty if the host is complete."""
        open_runs = self.open_runs_by_host.get(host)
        return open_runs[-1].name if open_runs else ""

    def _store_open_runs(self, host: str, open_runs: list[Run], latest_run: Run) -> None:
        """Store ``open_runs``, the runs whose work on ``host`` is still incomplete after ``latest_run``.

        Each run that is no longer in the list is recorded as closed by ``latest_run``.
        """
        previous_open_runs = self.open_runs_by_host.pop(host, [])
        # Runs are removed only from the end of the list.
        closed_runs = previous_open_runs[len(open_runs) :]
        for closed_run in closed_runs:
            self.closing_run_by_run_and_host[closed_run.name, host] = latest_run
        if open_runs:
            self.open_runs_by_host[host] = open_runs


def open_runs_by_host(all_runs: Iterable[Run]) -> Mapping[str, Sequence[Run]]:
    """Return, by host, the runs that left it incomplete, oldest first; a host without such runs is left out."""
    return OpenRunTracker(all_runs).open_runs_by_host


def _update_open_runs(open_runs: list[Run], run: Run, plan: AnyPlan, host: str, *, is_in_plan: bool) -> None:
    """Update ``open_runs``, the runs that left ``host`` incomplete, with the next ``run`` and its ``plan``.

    A host that is not in the plan belongs to the earlier run that ``run`` resumes, rolls back or abandons.
    """
    if plan.rolls_back:
        rolled_back_run_name = plan.rolls_back
        if open_runs and open_runs[-1].name == rolled_back_run_name:
            _remove_rolled_back_runs(open_runs, run, host)
        return
    if run.abandons and not is_in_plan:
        _remove_abandoned_runs(open_runs, host)
        return
    # Only an addition, a removal, or maintenance like a reboot counts as leaving a host incomplete or finishing it.
    adds_or_removes_host = not plan.keeps_in_place(host)
    if adds_or_removes_host or plan.kind.effect == "maintenance":
        _apply_host_result(open_runs, run, plan, host, is_in_plan=is_in_plan)


def _remove_abandoned_runs(open_runs: list[Run], host: str) -> None:
    """Remove the last run of ``open_runs``, and the runs directly before it that had the same goal for ``host``."""
    last_run = open_runs[-1]
    abandoned_runs = _with_same_goal(last_run.plan, host, open_runs)
    del open_runs[-len(abandoned_runs) :]


def _apply_host_result(open_runs: list[Run], run: Run, plan: AnyPlan, host: str, *, is_in_plan: bool) -> None:
    """Update ``open_runs``, the runs that left ``host`` incomplete, by how far ``run`` got on that host.

    A host that is not in the plan needed no more changes, so it counts as finished.
    """
    if host in plan.dead and host in run.finished:
        # The permanently lost host is removed, so nothing is left to finish on it.
        open_runs.clear()
    elif not is_in_plan or host in run.finished:
        _remove_completed_runs(open_runs, plan.kind)
    elif run.running or host in run.incomplete:
        # The index of shared journals sets this flag when the later run's own journal is no longer known.
        if not run.is_finished_by_later_run:
            open_runs.append(run)
    else:
        # The run failed, and left none of its own steps on the host.
        _apply_undone_run(open_runs, run, host)


def _apply_undone_run(open_runs: list[Run], run: Run, host: str) -> None:
    """Update ``open_runs`` with a failed ``run`` that left no step of its own on ``host``.

    If it also undid the runs that it continued, they are removed. Otherwise it becomes responsible for them.
    """
    continued = _continued_runs(run, host, open_runs)
    if _all_undone((*continued, run), host, by=run):
        del open_runs[len(open_runs) - len(continued) :]
    else:
        open_runs.append(run)


def _remove_rolled_back_runs(open_runs: list[Run], rollback: Run, host: str) -> None:
    """Remove the runs that the ``rollback`` of the last open run has undone."""
    if isinstance(rollback.plan, PoolPlan):
        # Such a rollback undoes no steps: its plan restores the state from before all open runs.
        if rollback.status == "done" or (host in rollback.undone and not rollback.plan.wants.replacement):
            open_runs.clear()
    elif rollback.status == "done" or host in rollback.undone:
        *earlier, target = open_runs
        undone_runs = (*_continued_runs(target, host, earlier), target)
        if _all_undone(undone_runs, host, rollback):
            del open_runs[-len(undone_runs) :]


def _remove_completed_runs(open_runs: list[Run], change: ChangeEntry) -> None:
    """Remove from ``open_runs``, a host's incomplete runs, the runs that a finished run of kind ``change`` completes.

    Maintenance, like a reboot, completes only the latest runs of the same kind. Any other change completes all runs.
    """
    if change.effect != "maintenance":
        open_runs.clear()
        return
    while open_runs and open_runs[-1].kind is change:
        open_runs.pop()


def _continued_runs(run: Run, host: str, open_runs: Sequence[Run]) -> Sequence[Run]:
    """Return the ``open_runs`` before ``run`` that it continued on ``host``."""
    if run.continues is None:
        return _with_same_goal(run.plan, host, open_runs)
    names = set(run.continues.get(host, ()))
    if not names:
        return ()
    return tuple(earlier for earlier in open_runs if earlier.name in names)


def _with_same_goal(plan: AnyPlan | None, host: str, open_runs: Sequence[Run]) -> Sequence[Run]:
    """Return the last runs of ``open_runs`` with the same goal for ``host`` as ``plan``, like adding it as a worker."""
    goal = plan.intent_for(host) if plan else None
    newest_first = []
    for run in reversed(open_runs):
        if not run.plan or run.plan.intent_for(host) != goal:
            break
        newest_first.append(run)
    return tuple(reversed(newest_first))


def _all_undone(open_runs: Sequence[Run], host: str, by: Run) -> bool:
    """Return whether the run ``by``, which undid the last of ``open_runs`` on ``host``, also undid the earlier runs.

    An older scaler, which did not continue runs, undid only the steps of the last run.
    """
    *earlier, last = open_runs
    undone_steps = {*last.begun.get(host, ()), *by.undo_started(host)}
    return all(run.steps_to_undo(host) <= undone_steps for run in earlier)


@dataclass(frozen=True)
class EarlierRuns:
    """Hold the runs that a new run continues, by host, and the steps that the new run has ``planned`` there."""

    runs: Mapping[str, Sequence[Run]] = field(default_factory=dict)
    planned: Mapping[str, Collection[str]] = field(default_factory=dict)

    def begun(self, host: str) -> tuple[str, ...]:
        """Return the steps that the earlier runs started on ``host``, in order."""
        step_lists = [run.begun.get(host, ()) for run in self.runs.get(host, ())]
        return merge_steps(*step_lists)

    def completed(self, host: str) -> tuple[str, ...]:
        """Return the steps that any earlier run completed on ``host``."""
        step_lists = [run.completed.get(host, ()) for run in self.runs.get(host, ())]
        return merge_steps(*step_lists)

    def all_runs(self) -> list[Run]:
        """Return the earlier runs of all hosts, each once, oldest first."""
        by_name: dict[str, Run] = {}
        for runs_of_host in self.runs.values():
            by_name |= {run.name: run for run in runs_of_host}
        return sorted(by_name.values(), key=lambda run: run.order)

    def names_by_host(self) -> dict[str, tuple[str, ...]]:
        """Return the names of the earlier runs, by host."""
        names = {}
        for host, runs_of_host in self.runs.items():
            names[host] = tuple(run.name for run in runs_of_host)
        return names

    def reasons_not_to_undo(self) -> dict[str, str]:
        """Return, by host, why the steps of the earlier runs must not be undone; other hosts are left out."""
        reasons = {host: self._reason_not_to_undo(host) for host in self.runs}
        return {host: why for host, why in reasons.items() if why}

    def _reason_not_to_undo(self, host: str) -> str:
        """Return why the steps of the earlier runs must not be undone on ``host``; empty if they may be."""
        for run in self.runs[host]:
            try:
                run.must_be_understood()
            except InputError as e:
                return e.message
            if why := run.why_undeclared(host):
                return why
        for name in self.begun(host):
            step = steps.find(name)
            if step.commits and name in self.completed(host):
                return step.commits
            if step.commits:
                return f"it may be done: {step.title}; the next run finds out"
        if self._is_ahead(host):
            return "its state is ahead of this machine's runs; runs rollback checks it first"
        return ""

    def _is_ahead(self, host: str) -> bool:
        """Return whether the new plan lacks steps that the earlier runs started on ``host``.

        Another machine may then have resumed and completed them.
        """
        started: set[str] = set()
        for run in self.runs[host]:
            started |= run.steps_to_undo(host)
        unplanned = started - set(self.planned[host])
        # A host that runs by now is not powered on again, so the lack of that step means nothing.
        return any(not has_tag(step, "powers-on") for step in unplanned)

    def copy_names_and_facts_to(self, context: RunContext) -> None:
        """Give the new run's ``context`` the names of the runs that it continues, and the facts that they recorded."""
        context.earlier = self.names_by_host()
        for run in self.all_runs():
            for fact in run.facts:
                context.recall(fact)


def earlier_runs(plan: AnyPlan, earlier: Iterable[Run]) -> EarlierRuns:
    """Return the ``earlier`` runs that a run of ``plan`` continues, and the steps of ``plan``, both by host.

    A run is continued if it left a host of the plan incomplete, and had the same goal for that host.
    """
    plan_hosts = {host.name for host in plan.hosts}
    continued_runs = {}
    planned_steps = defaultdict(list)
    for spec in plan.steps:
        for host in spec.hosts:
            planned_steps[host].append(spec.step)
    for host, incomplete_runs in open_runs_by_host(earlier).items():
        if host not in plan_hosts:
            continue
        if runs_with_same_goal := _with_same_goal(plan, host, incomplete_runs):
            continued_runs[host] = runs_with_same_goal
    return EarlierRuns(continued_runs, planned_steps)


def merge_steps(*step_lists: Iterable[str]) -> tuple[str, ...]:
    """Merge the steps of several runs without duplicates: a run that continues another repeats its first steps."""
    merged: list[str] = []
    for step_list in step_lists:
        merged += step_list
    return tuple(dict.fromkeys(merged))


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
        if not unfinished:
            return ""
        hint = plan.next_commands(run.name, undoable=bool(self.undoable_hosts(run)))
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
        open_runs = (*_with_same_goal(plan, host, earlier), run)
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
            raise InputError(f"run {other_run.abandons} was given up by run {other_run.name}", hint=_RUN_AGAIN)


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
        )
        for run in history.runs.values()
        if run.running or history.is_unfinished(run)
    )


def unfinished_warning(cluster: str) -> str:
    """Return the warning to show before a change if earlier runs are unfinished, else an empty string."""
    lines = []
    for summary in summaries(cluster):
        if not summary.running:
            command = " ".join([summary.change, *summary.hosts])
            what_to_do = summary.next
            lines.append(f"run {summary.run} ({command}) is unfinished: {what_to_do}")
    return "\n".join(lines)
