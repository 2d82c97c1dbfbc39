"""Read the journals: which runs exist, how each one ended, and which hosts it left incomplete."""

from __future__ import annotations

import os
import shlex
from collections import defaultdict
from dataclasses import dataclass, field
from functools import cache, cached_property
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler import steps
from scaler.engine.chains import Before, chains, same_aim
from scaler.engine.journal import Reader, is_open, runs_dir
from scaler.engine.undo import committed, has_undo
from scaler.errors import InputError
from scaler.model.status import RunSeen
from scaler.plan.plan import AnyPlan, Plan
from scaler.plan.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.engine.events import Event

# The journal format that this scaler writes and can resume.
VERSION = 1

ROLLBACK = "rollback"


_AGAIN = "run the original command again: it continues from the cluster's state"


@dataclass
class Run:
    """Summarize a run from its journal; ``problem`` is the reason if the journal cannot be read completely.

    ``first``, ``last`` and ``end`` are its first event without the plan, its last one, and the one with its result.
    ``begun``, ``completed`` and ``undoing`` are the steps that were started, that succeeded, and whose undo was
    started, by host. ``failed`` are the hosts that failed, ``left`` those on which a step was not undone, both with the
    reason. A journal is ``blank`` if its process ended before the run started.
    """

    path: Path
    going: bool = False
    problem: str = ""
    blank: bool = False
    change: str = "?"
    plan: AnyPlan | None = None
    first: Event | None = None
    last: Event | None = None
    end: Event | None = None
    begun: dict[str, list[str]] = field(default_factory=dict)
    completed: dict[str, list[str]] = field(default_factory=dict)
    undoing: dict[str, list[str]] = field(default_factory=dict)
    failed: dict[str, str] = field(default_factory=dict)
    left: dict[str, str] = field(default_factory=dict)
    undone: set[str] = field(default_factory=set)

    def add(self, event: Event) -> None:
        """Add the next event of the journal to the summary."""
        if self.first is None:
            self.first = event = self._start(event)
        self.last = event
        by_host = {"step-intent": self.begun, "step-done": self.completed, "undo-intent": self.undoing}
        if event.kind in by_host:
            for host in event.hosts:
                by_host[event.kind].setdefault(host, []).append(event.step)
        elif event.kind in {"host-failed", "host-left"}:
            (self.failed if event.kind == "host-failed" else self.left).update(
                dict.fromkeys(event.hosts, event.message)
            )
        elif event.kind == "host-undone" or (event.kind == "run-ended" and self.change == ROLLBACK):
            self.undone.update(event.hosts)
        if event.kind == "run-ended":
            self.end = event

    def _start(self, event: Event) -> Event:
        """Take the plan out of the first event, and return the rest."""
        if event.kind != "run-started":
            self.problem = f"{self.path} has no beginning"
            return event
        self.change = str(event.data.get("change") or "?")
        try:
            plan = (PoolPlan if "wants" in event.data else Plan).model_validate(event.data)
        except ValidationError as e:
            where = ".".join(str(part) for part in e.errors()[0]["loc"])
            self.problem = f"{self.path}: its plan is of another scaler ({where})"
        else:
            if set(event.hosts) <= {host.name for host in plan.hosts}:
                self.plan = plan
            else:
                self.problem = f"{self.path}: its plan lacks some of its hosts"
        return event.model_copy(update={"data": {}})

    @cached_property
    def name(self) -> str:
        """Return the name of the run."""
        return self.path.stem

    @cached_property
    def order(self) -> tuple[str, str]:
        """Return the sort key: the start time, then the name."""
        return (self.began.isoformat() if self.began else "", self.name)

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
        return self.first.hosts if self.first and self.first.kind == "run-started" else ()

    @property
    def job(self) -> str:
        """Return the scheduled job that started the run; empty if a user started it."""
        return self.first.job if self.first else ""

    @property
    def continues(self) -> Mapping[str, Sequence[str]] | None:
        """Return the earlier runs that this run continues, by host; None if the journal does not record them."""
        return self.first.continues if self.first else None

    @property
    def status(self) -> str:
        """Return running, done, failed, stopped, aborted, interrupted (killed), or unreadable."""
        if self.going:
            return "running"
        if self.end is None:
            return "interrupted" if self.first else "unreadable"
        return str(self.end.data.get("status") or ("done" if self.end.message == "done" else "failed"))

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
        if self.problem and self.end:
            return set(self.hosts if self.status == "done" else self.end.hosts)
        wanted = defaultdict(list)
        for spec in self.plan.steps:
            for name in spec.hosts:
                wanted[name].append(spec.step)
        return {name for name in self.hosts if self.completed.get(name, []) == wanted[name]}

    @cached_property
    def half_way(self) -> set[str]:
        """Return the hosts that the run left incomplete: not all steps succeeded, and not all were undone.

        For a failed run, hosts on which no step was started are left out, if its journal is complete. Only the steps of
        this run count; for those of the earlier runs that it continued, see ``chains``.
        """
        if self.plan is None or self.going or self.change == ROLLBACK:
            return set()
        hosts = set(self.hosts) - self.finished - self.undone
        if self.status != "failed" or self.problem:
            return hosts
        return {name for name in hosts if name in self.begun and not self._needs_no_undo(name)}

    def _needs_no_undo(self, name: str) -> bool:
        """Return whether the host failed, and none of the steps that were started there needs an undo."""
        undoes = self.plan is not None and self.plan.on_failure != "stop"
        needs_undo = has_undo([step for step in self.begun[name] if step in known_steps()])
        return undoes and name in self.failed and name not in self.left and not needs_undo

    def steps_to_undo(self, host: str) -> set[str]:
        """Return the steps started on ``host`` that may need an undo."""
        known = known_steps()
        return {step for step in self.begun.get(host, ()) if step not in known or has_undo([step])}

    def undo_started(self, host: str) -> set[str]:
        """Return the steps on ``host`` whose undo was started."""
        return set(self.undoing.get(host, ()))

    @property
    def repair(self) -> str:
        """Return what to do about the run if it can be neither resumed nor rolled back."""
        if not self.problem or self.blank or self.status == "done":
            return _AGAIN
        away = shlex.join(["mv", str(self.path), f"{self.path}.checked"])
        first = _AGAIN if self.hosts else "check the cluster: scaler status"
        return f"{first}; if nothing is missing, set the journal aside: {away}"

    def must_be_understood(self) -> AnyPlan:
        """Return the plan; raises InputError if this version of scaler cannot resume or roll back the run."""
        again = self.repair
        if self.plan is None or self.first is None or self.problem:
            raise InputError(f"run {self.name}: {self.problem or 'its journal has no plan'}", hint=again)
        version = self.first.version
        if version != VERSION:
            raise InputError(
                f"run {self.name}: its journal has format {version}, this scaler resumes format {VERSION} only",
                hint=again,
            )
        unknown = sorted({spec.step for spec in self.plan.steps} - known_steps())
        if unknown:
            raise InputError(f"run {self.name}: this scaler has no step {', '.join(unknown)}", hint=again)
        return self.plan


@cache
def known_steps() -> frozenset[str]:
    """Return the names of all steps."""
    return frozenset(steps.MODULES)


def runs(cluster: str) -> list[Run]:
    """Return all runs on ``cluster``, oldest first, including those whose journal cannot be read."""
    while True:
        found = [read(path) for path in sorted(runs_dir(cluster).glob("*.jsonl"))]
        # If journals were pruned meanwhile, a run may have been read without the later one that finished it.
        if all(os.path.lexists(run.path) for run in found):
            return sorted(found, key=lambda run: run.order)


def read(path: Path) -> Run:
    """Read one journal."""
    run, reader = Run(path, going=is_open(path)), Reader(path)
    for event in reader:
        run.add(event)
    run.blank = run.first is None and not reader.problem
    run.problem = f"{path} has no beginning" if run.blank else reader.problem or run.problem
    return run


def find(all_runs: Sequence[Run], name: str) -> Run:
    """Return the run called ``name``, or the only one whose name begins with it."""
    matching = [run for run in all_runs if run.name == name] or [run for run in all_runs if run.name.startswith(name)]
    if len(matching) == 1:
        return matching[0]
    if matching:
        raise InputError(f"several runs begin with {name}: {', '.join(run.name for run in matching)}")
    raise InputError(f"there is no run {name}", hint="list the runs: scaler runs list")


class History:
    """Relate the runs of a cluster, oldest first, to each other. They are indexed once, for questions about each."""

    def __init__(self, all_runs: Sequence[Run]) -> None:
        self.runs = {run.name: run for run in all_runs}
        self._chains = chains(all_runs)
        self._chained = {(run.name, host) for host, chain in self._chains.items() for run in chain}
        # By host, the last run that changed it and the last one that finished it; by run, those that name it.
        self._changed: dict[str, Run] = {}
        self._finished: dict[str, Run] = {}
        self._followers: dict[str, list[Run]] = defaultdict(list)
        for run in all_runs:
            if run.plan is None:
                continue
            self._followers[run.plan.rolls_back or run.plan.resumes].append(run)
            if run.change != ROLLBACK:
                self._changed |= dict.fromkeys(run.hosts if run.problem else run.begun, run)
                self._finished |= {host: run for host in run.finished if not run.plan.goes_nowhere(host)}

    def changed_later(self, run: Run) -> dict[str, str]:
        """Return the hosts of ``run`` that a later run changed or rolled back, with the name of the later run.

        A host on which the later run undid only its own steps still belongs to ``run`` and is left out.
        """
        found = {}
        for host in run.hosts:
            last = self._changed.get(host, run)
            for later in self._followers.get(run.name, ()):
                takes_over = later.change != ROLLBACK or later.status == "done" or host in later.undone
                if takes_over and later.order > last.order:
                    last = later
            if (run.name, host) in self._chained:
                last = self._chains[host][-1]
            if last.order > run.order:
                found[host] = last.name
        return found

    def finished_later(self, run: Run) -> dict[str, str]:
        """Return the hosts of ``run`` that a later run added or removed completely, with the name of the later run."""
        last = {host: self._finished.get(host, run) for host in run.hosts}
        return {host: later.name for host, later in last.items() if later.order > run.order}

    def left_half_way(self, run: Run) -> set[str]:
        """Return the hosts that are incomplete now, and that ``run`` is responsible for."""
        if run.going:
            return set()
        if run.plan is None:
            return set() if run.status == "done" else set(run.hosts) - self.finished_later(run).keys()
        return {host for host in run.hosts if host in self._chains and self._chains[host][-1] is run}

    def is_unfinished(self, run: Run) -> bool:
        """Return whether ``run`` left hosts incomplete, or may have: its journal has neither its hosts nor success."""
        unknown = run.plan is None and not run.hosts and not run.blank and run.status not in {"done", "running"}
        return unknown or bool(self.left_half_way(run))

    def unfinished(self) -> list[Run]:
        """Return the runs that left hosts incomplete and were not taken over by a later run."""
        return [run for run in self.runs.values() if self.is_unfinished(run)]

    def next_step(self, run: Run) -> str:
        """Return the hint for what to do after ``run``; empty if nothing. It has no command that refuses the run."""
        if run.going:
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
        undoable = any(self._is_undoable(run, plan, host) for host in self.left_half_way(run))
        return plan.next_moves(run.name, undoable=undoable) if unfinished else ""

    def _after_rollback(self, rollback: Run, name: str) -> str:
        of = self.runs.get(name)
        if of is None or of.order >= rollback.order:
            return ""
        return self.next_step(of) if rollback.status == "failed" else f"to continue: scaler runs rollback {name}"

    def _is_undoable(self, run: Run, plan: AnyPlan, host: str) -> bool:
        """Return whether the journals allow a rollback of ``run`` on ``host``; the cluster's state may forbid it."""
        chain = (*same_aim(plan, host, self._chains[host][:-1]), run)
        try:
            for each in chain:
                each.must_be_understood()
        except InputError:
            return False
        all_of = Before({host: chain})
        return not committed(plan, all_of.begun(host), all_of.completed(host))


def changed_later(run: Run, all_runs: Sequence[Run]) -> dict[str, str]:
    """Return the hosts of one ``run`` that a later run took over; see ``History.changed_later``."""
    return History(all_runs).changed_later(run)


def unfinished(all_runs: Sequence[Run]) -> list[Run]:
    """Return the runs that left hosts incomplete and were not taken over by a later run."""
    return History(all_runs).unfinished()


def summaries(cluster: str) -> tuple[RunSeen, ...]:
    """Return the runs on this cluster that are incomplete or still running, from this machine's journals."""
    known = History(runs(cluster))
    return tuple(
        RunSeen(
            run=run.name,
            change=run.change,
            hosts=run.hosts,
            began=run.began,
            running=run.going,
            next=known.next_step(run),
        )
        for run in known.runs.values()
        if run.going or known.is_unfinished(run)
    )
