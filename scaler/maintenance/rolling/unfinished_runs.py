"""Find what unfinished runs have done on the hosts of a rollout."""

from scaler.engine.open_runs import open_runs_by_host
from scaler.model.plans.known_steps import step_matches
lazy from scaler.engine.run_summary import Run
lazy from scaler.model.plans.step import StepFilter
lazy from scaler.session.session import Session


class UnfinishedRuns:
    """The runs that have left hosts incomplete, as a rollout of ``change`` sees them; the oldest comes first."""

    def __init__(self, session: Session, change: str) -> None:
        self.by_host = open_runs_by_host(session.all_runs())
        self._change = change

    def own(self, name: str) -> list[Run]:
        """Return the earlier runs of this change, which the rollout continues on the host ``name``."""
        return [run for run in self.by_host.get(name, ()) if run.change == self._change]

    def others(self, name: str) -> list[Run]:
        """Return the runs of other changes that have changed the host ``name``."""
        return [run for run in self.by_host.get(name, ()) if run.change != self._change and run.has_changed(name)]

    def has_begun(self, name: str, *wanted: StepFilter) -> bool:
        """Return whether an earlier run of this change has begun a step with one of ``wanted`` on the host ``name``."""
        steps: list[str] = []
        for run in self.own(name):
            steps += run.begun.get(name, ())
        return any(step_matches(step, *wanted) for step in steps)
