"""Define the context that every step may use.

Importing this module loads no client to hosts.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from threading import RLock
from typing import TYPE_CHECKING, Any, cast

from scaler.errors import StepError

if TYPE_CHECKING:
    from collections.abc import Callable

    from scaler.clients.clock import Clock
    from scaler.clients.kube import Kube
    from scaler.engine.roster import Roster
    from scaler.model.findings import Finding
    from scaler.model.journal_facts import Fact
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.run_state import RunState
    from scaler.model.verify_pods import VerifyPods


class UntestedError(StepError):
    """A step could not test its hosts. That is not their fault, so they are not rolled back."""


@dataclass(kw_only=True)
class RunContext:
    """Provide what every step may use, on hosts or in a cloud, for one run on one cluster.

    ``note`` writes a fact to the journal, before or after the action that it is about. ``postponed`` has the hosts on
    which work is left undone. ``fence`` is called before each step; it raises LockedError if this run may no
    longer change the cluster. ``earlier`` are the runs that this run resumes, by host: it owns what they started.
    A step of a plan without the API calls ``take_lease`` once it has brought the API back. ``untested`` has the
    smoke tests that could not run, by node; the outcome has a finding for each. ``held`` has the reason for each
    failed host that is not to be rolled back. A step sets ``step_result`` if its title is not what it has done.
    An undo sets ``undo_result`` to say how it leaves its host: that ends the host's failure, or else is a warning.
    Between ``pause`` and ``end_pause`` the run only reads, and other runs may change a cloud's other pools.

    The working state of a step is no field of a context: the step declares a ``RunState``.
    """

    run: str
    plan: AnyPlan
    kube: Kube
    clock: Clock
    say: Callable[[str], None] = lambda _: None
    # Unlike progress, such a message stays on the screen and in the journal.
    announce: Callable[[str], None] = lambda _: None
    note: Callable[[Fact], None] = lambda _: None
    fence: Callable[[], None] = lambda: None
    take_lease: Callable[[], None] = lambda: None
    pause: Callable[[], None] = lambda: None
    end_pause: Callable[[float], None] = lambda _: None
    earlier: dict[str, tuple[str, ...]] = field(default_factory=dict)
    measures: dict[str, Any] = field(default_factory=dict)
    postponed: dict[str, list[Finding]] = field(default_factory=dict)
    untested: dict[str, str] = field(default_factory=dict)
    held: dict[str, str] = field(default_factory=dict)
    step_result: str = ""
    changed_hosts: set[str] = field(default_factory=set)
    undo_result: str = ""
    findings: list[Finding] = field(default_factory=list)
    earlier_facts: list[Fact] = field(default_factory=list)
    _state: dict[RunState[Any], Any] = field(default_factory=dict)
    _state_lock: RLock = field(default_factory=RLock)

    def __getitem__[T](self, key: RunState[T]) -> T:
        """Return this run's value for ``key``; all threads, and all copies of the context, get the same value."""
        with self._state_lock:
            if key not in self._state:
                self._state[key] = key.create(self)
            return cast("T", self._state[key])

    def __setitem__[T](self, key: RunState[T], value: T) -> None:
        """Replace this run's value for ``key``."""
        with self._state_lock:
            self._state[key] = value

    def say_in_any_step(self, message: str) -> None:
        """Report the progress of work in the background, as that of the step that is running by then."""
        self.say(message)

    def warn(self, *findings: Finding | None) -> None:
        """Keep ``findings``, which do not stop the run, for its result."""
        for finding in filter(None, findings):
            if finding not in self.findings:
                self.findings.append(finding)

    def postpone(self, name: str, finding: Finding) -> None:
        """Report that work on ``name`` is left undone, which later steps can read in ``postponed``."""
        left_undone = finding.about(name)
        self.postponed.setdefault(name, []).append(left_undone)
        self.warn(left_undone)

    def retract(self, name: str) -> None:
        """Drop the work that was postponed on ``name``, since a later step has made it needless."""
        needless = self.postponed.pop(name, [])
        self.findings[:] = [each for each in self.findings if each not in needless]

    def is_ours(self, run: str, host: str) -> bool:
        """Return whether this run may undo what ``run`` did on ``host``."""
        return run == self.run or run in self.earlier.get(host, ())

    @property
    def runs(self) -> list[str]:
        """Return the IDs of this run and of the runs that it resumes, each once."""
        resumed_runs_by_host = self.earlier
        resumed_runs: list[str] = []
        for runs_of_host in resumed_runs_by_host.values():
            resumed_runs += runs_of_host
        return [self.run, *dict.fromkeys(resumed_runs)]

    def clock_difference(self) -> float:
        """Return the minimum clock difference, in seconds, between this machine and the cluster's hosts.

        0 if no step signs anything: a cloud itself refuses a request with a wrong time.
        """
        return 0.0

    def finish(self) -> None:
        """Clean up each ``RunState`` that the steps have used, newest first; also called after a failed run."""
        for run_state in reversed(list(self._state)):
            run_state.finish(self)

    def roster(self) -> Roster | None:
        """Return the cluster's members as they are now; None if it has no inventory of hosts."""
        return None

    def recall(self, fact: Fact) -> None:
        """Keep a fact of an earlier run; call this before any step creates its state from ``earlier_facts``."""
        self.earlier_facts.append(fact)

    @property
    def api_version(self) -> str:
        """Return the version of the API servers."""
        raise NotImplementedError

    @property
    def traffic_wait_seconds(self) -> int:
        """Return the time that load balancers get to notice a node that comes or goes."""
        raise NotImplementedError

    @property
    def drain_surge(self) -> bool:
        """Return whether a drain may start the replacement of a pod before its eviction."""
        raise NotImplementedError

    @property
    def verify_image(self) -> str:
        """Return the image of the verification pods."""
        raise NotImplementedError

    @property
    def verify_addresses(self) -> tuple[str, ...]:
        """Return the addresses that pods must reach."""
        raise NotImplementedError

    @property
    def verify_pods(self) -> VerifyPods:
        """Return the settings of the verification pods."""
        raise NotImplementedError
