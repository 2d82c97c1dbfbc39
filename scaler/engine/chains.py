"""Group incomplete runs by host: the last run of a chain is responsible for the steps of all runs before it."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from itertools import takewhile
from typing import TYPE_CHECKING

from scaler import steps
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from scaler.engine.history import Run
    from scaler.plan.plan import AnyPlan
    from scaler.steps.context import RunContext

Chain = Sequence["Run"]


class Chains:
    """Follow the runs of a cluster, oldest first; ``by_host`` has the runs that left each host incomplete so far."""

    def __init__(self) -> None:
        self.by_host: dict[str, list[Run]] = {}
        self._hosts_of: dict[str, Collection[str]] = {}

    def add(self, run: Run) -> set[str]:
        """Add the next run, and return the earlier runs whose chain it extends, shortens or ends."""
        changed: set[str] = set()
        if run.plan is None:
            return changed
        self._hosts_of[run.name] = own = set(run.hosts)
        # The plan of a run that resumes another or rolls it back has only the hosts that still need a change.
        of = run.plan.resumes or run.plan.rolls_back
        for host in dict.fromkeys((*run.hosts, *self._hosts_of.get(of, ()))):
            chain = self.by_host.pop(host, [])
            last, length = chain[-1].name if chain else "", len(chain)
            if host in own or last == of:
                _update(chain, run, run.plan, host, planned=host in own)
            if chain:
                self.by_host[host] = chain
            if last and len(chain) != length:
                changed.add(last)
        return changed


def chains(all_runs: Iterable[Run]) -> Mapping[str, Chain]:
    """Return, by host, the runs that left it incomplete, oldest first; a host without such runs is left out."""
    found = Chains()
    for run in all_runs:
        found.add(run)
    return found.by_host


def _update(chain: list[Run], run: Run, plan: AnyPlan, host: str, *, planned: bool) -> None:
    """Update the ``chain`` of ``host`` with ``run``, which has ended or is still running."""
    if plan.rolls_back:
        if chain and chain[-1].name == plan.rolls_back and (run.status == "done" or host in run.undone):
            mine = (*_continued(chain[-1], host, chain[:-1]), chain[-1])
            if _all_undone(mine, host, run):
                del chain[-len(mine) :]
    elif plan.goes_nowhere(host):
        return
    elif not planned or host in run.finished:
        chain.clear()
    elif run.going or host in run.half_way:
        chain.append(run)
    else:
        # A run that undid only its own steps, or failed before its first one, leaves the earlier runs incomplete.
        earlier = _continued(run, host, chain)
        if _all_undone((*earlier, run), host, run):
            del chain[len(chain) - len(earlier) :]
        else:
            chain.append(run)


def _continued(run: Run, host: str, chain: Chain) -> Chain:
    """Return the runs of the ``chain`` before ``run`` that it continued on ``host``."""
    if run.continues is None:
        return same_aim(run.plan, host, chain)
    names = set(run.continues.get(host, ()))
    return tuple(earlier for earlier in chain if earlier.name in names) if names else ()


def same_aim(plan: AnyPlan | None, host: str, chain: Chain) -> Chain:
    """Return the last runs of the ``chain`` with the same goal for ``host`` as ``plan``, like adding it as a worker."""
    wanted = plan and plan.aim(host)
    last = list(takewhile(lambda run: run.plan and run.plan.aim(host) == wanted, reversed(chain)))
    return tuple(reversed(last))


def _all_undone(mine: Chain, host: str, by: Run) -> bool:
    """Return whether ``by``, which undid the steps of the last run of ``mine`` on ``host``, undid those of all runs.

    An older scaler, which did not know chains, undid only the steps of the last run.
    """
    known = {*mine[-1].begun.get(host, ()), *by.undo_started(host)}
    return all(run.steps_to_undo(host) <= known for run in mine[:-1])


@dataclass(frozen=True)
class Before:
    """Hold the runs that a new run continues, by host, and the steps that the new run has ``planned`` there."""

    runs: Mapping[str, Chain] = field(default_factory=dict)
    planned: Mapping[str, Collection[str]] = field(default_factory=dict)

    def begun(self, host: str) -> tuple[str, ...]:
        """Return the steps that these runs started on ``host``, in order."""
        return in_order(*(run.begun.get(host, ()) for run in self.runs.get(host, ())))

    def completed(self, host: str) -> tuple[str, ...]:
        """Return the steps that any of these runs completed on ``host``."""
        return in_order(*(run.completed.get(host, ()) for run in self.runs.get(host, ())))

    def all_runs(self) -> list[Run]:
        """Return all these runs, oldest first."""
        return sorted({run.name: run for chain in self.runs.values() for run in chain}.values(), key=lambda r: r.order)

    def committed(self) -> dict[str, str]:
        """Return the hosts, with the reason, on which nothing may be undone before the cluster's state is checked."""
        return {host: why for host in self.runs if (why := self._commits(host))}

    def _commits(self, host: str) -> str:
        for run in self.runs[host]:
            try:
                run.must_be_understood()
            except InputError as e:
                return e.message
        for step in self.begun(host):
            if steps.find(step).commits:
                done = step in self.completed(host)
                return (
                    steps.find(step).commits
                    if done
                    else f"it may be done: {steps.find(step).title}; the next run finds out"
                )
        # If the new plan lacks steps that these runs started, another machine may have resumed and completed them.
        further = set().union(*(run.steps_to_undo(host) for run in self.runs[host])) - set(self.planned[host])
        return "its state is ahead of this machine's runs; runs rollback checks it first" if further else ""

    def remind(self, context: RunContext) -> None:
        """Add these runs to ``context``, since their changes now belong to its run, and the facts they recorded."""
        context.earlier = {host: tuple(run.name for run in chain) for host, chain in self.runs.items()}
        for run in self.all_runs():
            for fact in run.facts:
                context.recall(fact)


def before(plan: AnyPlan, earlier: Iterable[Run]) -> Before:
    """Return the ``earlier`` runs that a run of ``plan`` continues."""
    names = {host.name for host in plan.hosts}
    found = {host: same_aim(plan, host, chain) for host, chain in chains(earlier).items() if host in names}
    planned = {host: [spec.step for spec in plan.steps if host in spec.hosts] for host in found}
    return Before({host: chain for host, chain in found.items() if chain}, planned)


def in_order(*items: Iterable[str]) -> tuple[str, ...]:
    """Merge the steps of several runs without duplicates: a run that continues another repeats its first steps."""
    return tuple(dict.fromkeys(step for each in items for step in each))
