"""Migrate journals in memory as they are read; their files are never rewritten."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Protocol

from scaler.model.plans.pods import Fate
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

ContinuedRuns = dict[str, tuple[str, ...]]
# The fates of pods that b388adc named differently.
_FATES = {"started anew on another node": Fate.moves, "gone for good: no controller starts it anew": Fate.bare}


class _Run(Protocol):
    recorded_continues: ContinuedRuns | None


class _Tracker[R: _Run](Protocol):
    def add(self, run: R) -> object: ...

    def continued_by(self, run: R) -> ContinuedRuns: ...


def migrate_plan(plan: dict[str, Any]) -> dict[str, Any]:
    """Return the JSON ``plan`` in today's form. A malformed part stays, and is refused when the plan is parsed."""
    migrated = dict(plan)
    if isinstance(drain := plan.get("drain"), dict):
        # Up to 0.4.0 this was an option; now each drain respects annotations.
        migrated["drain"] = {key: value for key, value in drain.items() if key != "respect_annotations"}
    if isinstance(pods := plan.get("pods"), list):
        migrated["pods"] = list(map(_migrate_pod, pods))
    return migrated


def _migrate_pod(pod: object) -> object:
    if isinstance(pod, dict) and (fate := _FATES.get(str(pod.get("fate")))):
        return pod | {"fate": fate.value}
    return pod


def add_continued_runs[R: _Run](runs: Sequence[R], tracker: _Tracker[R]) -> None:
    """Give each run of b388adc the runs that it continued, which that release did not record; ``tracker`` is empty."""
    if all(run.recorded_continues is not None for run in runs):
        return
    for run in runs:
        if run.recorded_continues is None:
            run.recorded_continues = tracker.continued_by(run)
        tracker.add(run)


def learn_secrets(plan: Mapping[str, Any]) -> None:
    """Keep the secrets in ``plan`` out of all output; up to 0.3.0, a journal had them in place of placeholders."""
    SECRETS.learn_plan(plan, is_recorded=True)
