"""Track the open runs of each host: the runs that left it incomplete.

The last of a host's open runs is responsible for the steps of all of them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.plans.changes import ChangeKind
    from scaler.model.plans.plan import AnyPlan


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

    def continued_by(self, run: Run) -> dict[str, tuple[str, ...]]:
        """Return, by host, the names of the open runs with the same goal as the next ``run``."""
        names = {}
        for host in run.hosts:
            # The last open run names those before it.
            for last in with_same_goal(run.plan, host, self.open_runs_by_host.get(host, [])[-1:]):
                names[host] = (*last.continues.get(host, ()), last.name)
        return names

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
    abandoned_runs = with_same_goal(last_run.plan, host, open_runs)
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


def _remove_completed_runs(open_runs: list[Run], change: ChangeKind) -> None:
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
    names = set(run.continues.get(host, ()))
    if not names:
        return ()
    return tuple(earlier for earlier in open_runs if earlier.name in names)


def with_same_goal(plan: AnyPlan | None, host: str, open_runs: Sequence[Run]) -> Sequence[Run]:
    """Return the last runs of ``open_runs`` with the same goal for ``host`` as ``plan``, like adding it as a worker."""
    goal = plan.intent_for(host) if plan else None
    newest_first = []
    for run in reversed(open_runs):
        if not run.plan or run.plan.intent_for(host) != goal:
            break
        newest_first.append(run)
    return tuple(reversed(newest_first))


def _all_undone(open_runs: Sequence[Run], host: str, by: Run) -> bool:
    """Return whether the run ``by``, which undid the last of ``open_runs`` on ``host``, also undid the earlier runs."""
    *earlier, last = open_runs
    undone_steps = {*last.begun.get(host, ()), *by.undo_started(host)}
    return all(run.steps_to_undo(host) <= undone_steps for run in earlier)
