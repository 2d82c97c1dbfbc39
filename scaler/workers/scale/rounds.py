"""Keep the rounds of a command that runs several plans for workers, and decide whether another one follows."""

from dataclasses import dataclass, field
from functools import reduce
lazy from collections.abc import Callable

from scaler.errors import GuardError, LockedError, PreflightError, ScalerError, StepError
from scaler.model.findings import Finding
from scaler.model.plans.step import Tag
from scaler.workers.scale import next_spare
lazy from scaler.engine.run import Outcome
lazy from scaler.model.plans.plan import Plan


@dataclass
class SpareRounds:
    """One plan, and further ones for the hosts that fail to join.

    Each round is a ``with`` block. If the replacement of such hosts is refused there, that is only a finding.
    """

    progress: Callable[[str], None]
    warn: Callable[[Finding], None]
    done: list[next_spare.Round] = field(default_factory=list)
    # The hosts that failed in any round, with the reason, also those that were replaced.
    failures: dict[str, str] = field(default_factory=dict)
    # The names of the hosts that the current round replaces.
    _replacing: str = ""
    _has_ended: bool = False

    @property
    def plans(self) -> list[Plan]:
        """Return the plans of the rounds so far."""
        return [plan for plan, _ in self.done]

    @property
    def outcome(self) -> Outcome | None:
        """Return the outcomes of all runs as one; None if nothing was run."""
        outcomes = [outcome for _, outcome in self.done if outcome]
        return reduce(next_spare.combine, outcomes) if outcomes else None

    def begin_next(self) -> bool:
        """Return whether a round is due, and report which hosts it replaces."""
        if not self.done:
            return True
        if self._has_ended or not self._needs_another():
            return False
        _, last_outcome = self.done[-1]
        self._replacing = ", ".join(next_spare.failed_joins(last_outcome))
        if self._replacing:
            self.progress(f"replacing {self._replacing} from standby")
        return True

    def _needs_another(self) -> bool:
        return next_spare.is_needed(self.done, self.warn)

    def add(self, plan: Plan, outcome: Outcome | None) -> None:
        """Record a round; a host that it has replaced no longer counts as failed."""
        if self._replacing:
            last_plan, last_outcome = self.done[-1]
            # A repair may have turned to another worker.
            if last_outcome and plan.leaving == last_plan.leaving:
                replaced = next_spare.as_replaced(last_outcome, plan)
                for finding in replaced.findings:
                    self.warn(finding)
                self.done[-1] = last_plan, replaced
        if outcome:
            self.failures |= outcome.failed
        self.done.append((plan, outcome))

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> bool:
        if self._replacing and isinstance(error, PreflightError | GuardError | LockedError):
            message = f"{self._replacing} cannot be replaced: {error.message}"
            self.warn(Finding.unmet("no-spare-host", message, fix=error.hint))
            self._has_ended = True
        return self._has_ended


@dataclass
class WorkerRounds(SpareRounds):
    """A plan for one worker after the other, until a plan is empty or fails; ``error`` has prevented a further one.

    A failed reboot is no end: the next plan decides what follows it. Neither is a failed join, if another host on
    standby can be tried.
    """

    error: ScalerError | None = None

    def _needs_another(self) -> bool:
        plan, outcome = self.done[-1]
        if outcome is None:
            return False
        return not outcome.failed or plan.has_step(Tag.REBOOTS) or super()._needs_another()

    def must_be_new(self, plan: Plan) -> None:
        """Raise StepError if ``plan`` repeats an earlier round."""
        if any(plan.steps == earlier.steps for earlier in self.plans):
            raise StepError(f"{plan.hosts[-1].name}: the last run had no lasting effect", hint="scaler status")

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> bool:
        is_refused_spare = super().__exit__(kind, error, traceback)
        if self.done and isinstance(error, ScalerError) and not is_refused_spare:
            self.error = error
            self._has_ended = True
        return self._has_ended
