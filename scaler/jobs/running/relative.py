"""Apply a relative size, like ``workers: +2``, once, however many tries the job needs.

The journal of the first try has the absolute size that was meant. Later tries ask only for the nodes that are missing.
"""

from __future__ import annotations

from itertools import takewhile
from typing import TYPE_CHECKING

from scaler.errors import BusyError, GuardError, ScalerError
from scaler.jobs.actions import Scale
from scaler.model.plans.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.history import History
    from scaler.engine.run_summary import Run
    from scaler.jobs.actions import Action
    from scaler.jobs.history import JobRecord


class RelativeSize:
    """The relative size of the job's run ``record``, which continues ``previous`` runs that were killed or stopped."""

    def __init__(
        self, action: Scale, record: JobRecord, previous: Sequence[JobRecord], read_journals: Callable[[], History]
    ) -> None:
        self._action = action
        self._job = record.job
        self._read_journals = read_journals
        # The job's runs since its last success, newest first. After one that was interrupted, this run continues it.
        unsuccessful = takewhile(lambda each: not each.has_completed and _is_same(each, record), previous[::-1])
        since = min((each.began for each in unsuccessful if each.result in {"interrupted", "aborted"}), default=None)
        runs = self._own_runs()
        self._running = [run.name for run in runs if run.running]
        # The runs whose sizes do not count for this run of the job.
        self._earlier = {run.name for run in runs if run.is_copy or not (since and run.began and run.began >= since)}

    def must_be_idle(self, journals_error: ScalerError | None) -> None:
        """Refuse if a run of the job has not ended, or if the journals of other machines could not be read."""
        if journals_error:
            raise GuardError(
                f"cannot read whether another machine has begun to apply {self._action.size}: {journals_error.message}",
                hint=f"nothing was changed; fix the cause, then: scaler job run {self._job}",
            )
        if self._running:
            raise BusyError(
                f"run {self._running[0]} of this job has not ended",
                hint=f"nothing was changed; see its progress: scaler runs show {self._running[0]}",
            )

    def targets(self) -> list[int]:
        """Return the absolute size of each try that began a change, oldest first."""
        found = []
        for plan in (run.plan for run in self._own_runs() if run.begun and run.name not in self._earlier):
            if sizing := getattr(plan, "sizing", None):
                found.append(sizing.wanted)
            elif isinstance(plan, PoolPlan) and plan.wants.size is not None:
                found.append(plan.wants.size)
        return found

    def rest(self, missing: int, record: JobRecord) -> Scale:
        """Return the action for the ``missing`` nodes; it is negative if there are too many.

        Others may have changed the size meanwhile, so the rest is limited to what the job has not done of its number.
        """
        change = self._action.change
        if change > 0:
            return self.by(max(0, min(missing, change - len(record.added))))
        return self.by(min(0, max(missing, change + len(record.removed))))

    def by(self, change: int) -> Scale:
        """Return the action with another relative size."""
        return self._action.model_copy(update={"to" if self._action.pool else "workers": f"{change:+}"})

    def _own_runs(self) -> list[Run]:
        return [run for run in self._read_journals().runs.values() if run.job == self._job]


def _is_same(one: JobRecord, other: JobRecord) -> bool:
    """Return whether both records have the same action, with its options in any order."""
    return sorted(one.action.split()) == sorted(other.action.split())


def size_of(
    action: Action, record: JobRecord, previous: Sequence[JobRecord], read_journals: Callable[[], History]
) -> RelativeSize | None:
    """Return the relative size of ``action``; None if it has none, and so can be repeated as it is."""
    if isinstance(action, Scale) and action.change:
        return RelativeSize(action, record, previous, read_journals)
    return None
