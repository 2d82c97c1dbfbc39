"""Find the unfinished runs that a new run continues, and decide whether it may undo their steps."""

from __future__ import annotations

from collections import defaultdict
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from scaler.engine.open_runs import open_runs_by_host, with_same_goal
from scaler.errors import InputError
from scaler.model.plans import known_steps
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.engine.context import RunContext
    from scaler.engine.run_summary import Run
    from scaler.model.plans.plan import AnyPlan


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
            step = known_steps.find(name)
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
        # A host is not powered on again, nor are its files moved aside again, so the lack of these steps means nothing.
        return any(not step_matches(step, Tag.NEEDED_ONCE) for step in unplanned)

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
        if runs_with_same_goal := with_same_goal(plan, host, incomplete_runs):
            continued_runs[host] = runs_with_same_goal
    return EarlierRuns(continued_runs, planned_steps)


def merge_steps(*step_lists: Iterable[str]) -> tuple[str, ...]:
    """Merge the steps of several runs without duplicates: a run that continues another repeats its first steps."""
    merged: list[str] = []
    for step_list in step_lists:
        merged += step_list
    return tuple(dict.fromkeys(merged))
