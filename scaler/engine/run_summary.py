"""Summarize one run from its journal: how it ended, and which hosts it left incomplete."""

from __future__ import annotations

import shlex
from collections import defaultdict
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.clients.kube import journals
from scaler.engine.journal import VERSION, Reader, facts_in
from scaler.engine.undo import has_undo
from scaler.errors import InputError
from scaler.model.plans import known_steps
from scaler.model.plans.changes import UNKNOWN, ChangeKind, find_change
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.pool_plan import read_plan
from scaler.model.plans.step import DrainStep, Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence
    from pathlib import Path

    from scaler.engine.events import Event
    from scaler.model.journal_facts import Fact
    from scaler.model.plans.plan import AnyPlan

RUN_AGAIN = "run the original command again: it continues from the cluster's state"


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
    kind: ChangeKind = UNKNOWN
    plan: AnyPlan | None = None
    first: Event | None = None
    recorded_continues: dict[str, tuple[str, ...]] | None = None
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
            self.recorded_continues = event.continues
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
        """Store the plan of the journal's first event, with the name and the kind of its change.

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
    def continues(self) -> Mapping[str, Sequence[str]]:
        """Return the earlier runs that this run continues, by host."""
        return self.recorded_continues or {}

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
    def facts(self) -> list[Fact]:
        """Read the facts that the steps recorded."""
        return facts_in(self.path)

    @cached_property
    def finished(self) -> set[str]:
        """Return the hosts on which all planned steps succeeded."""
        if self.plan is None or self.kind.precedes_join:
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
        known = [step for step in self.begun[name] if known_steps.get(step)]
        return not has_undo(known)

    def has_changed(self, host: str) -> bool:
        """Return whether the run began a step on ``host`` that does more than copy binaries to it."""
        return any(not step_matches(step, Tag.STAGES_BINARIES) for step in self.begun.get(host, ()))

    def steps_to_undo(self, host: str) -> set[str]:
        """Return the steps started on ``host`` that may need an undo."""
        return {step for step in self.begun.get(host, ()) if not known_steps.get(step) or has_undo([step])}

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
            return RUN_AGAIN
        move = shlex.join(["mv", str(self.path), f"{self.path}.checked"])
        first_action = RUN_AGAIN if self.hosts else "check the cluster: scaler status"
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
        unknown = sorted({spec.step for spec in self.plan.steps if not known_steps.get(spec.step)})
        if unknown:
            raise InputError(f"run {self.name}: this scaler has no step {', '.join(unknown)}", hint=self.repair_hint)
        return self.plan


def _append_step(steps_by_host: dict[str, list[str]], event: Event) -> None:
    """Append the step of ``event`` to the list of each of its hosts; a drain that the engine repeats counts once."""
    for host in event.hosts:
        steps = steps_by_host.setdefault(host, [])
        if not (event.step in steps and step_matches(event.step, DrainStep)):
            steps.append(event.step)
