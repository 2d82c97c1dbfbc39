"""Let other runs change the cluster while this one only waits for a cloud."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING

from scaler.clients.clock import retry, wait_while
from scaler.clients.timeouts import Exact
from scaler.engine import lock
from scaler.engine.interrupts import EndOfRun
from scaler.engine.lease import LeaseLostError
from scaler.errors import AbortedError, LockedError, ScalerError
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import DrainStep, Tag

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.engine.context import RunContext
    from scaler.engine.events import Event
    from scaler.engine.interrupts import Interrupts
    from scaler.engine.lease import Lease
    from scaler.model.holder import Holder
    from scaler.model.plans.pool_plan import PoolPlan

_RETRY_SECONDS = 2.0


@dataclass
class RunPause:
    """Release both locks during the waits of the run of ``plan``, whose journal has ``events`` so far."""

    plan: PoolPlan
    context: RunContext
    events: Sequence[Event]
    lease: Lease
    interrupts: Interrupts
    has_ended: Callable[[Holder], bool]

    def hold(self) -> None:
        """Begin or continue the pause; end the run if it was stopped, or another run has taken its pools."""
        if self.plan.changed_pools and not self.lease.is_lent:
            # If the request fails, the next renewal repeats it.
            with suppress(ScalerError):
                self.lease.lend(self.plan.changed_pools, needs_capacity=self._needs_capacity())
            lock.lend()
        self._must_continue()

    def end(self, seconds: float) -> None:
        """Take both locks again; wait for any running command, and at most ``seconds`` after other errors."""
        if not self.lease.is_lent:
            return
        clock = self.context.clock
        announced: set[str] = set()

        def other_command() -> str:
            self._must_continue()
            holder = self._take_back()
            if holder and holder not in announced:
                announced.add(holder)
                self.context.announce(f"waiting for the cluster's lock: {holder}")
            return holder

        def wait_for_turn() -> None:
            while wait_while(clock, other_command, timeout=Exact(seconds), every=_RETRY_SECONDS):
                announced.clear()

        try:
            retry(clock, wait_for_turn, when=lambda _: True, seconds=Exact(seconds), pause=lambda _: _RETRY_SECONDS)
        except ScalerError as e:
            raise EndOfRun(e) from None

    def _take_back(self) -> str:
        """Take both locks or neither; return the running command that holds one, if any."""
        try:
            lock.take_back()
        except LockedError:
            local = lock.inspect(self.plan.cluster)
            return local.sentence if local else "a command that has just started"
        try:
            other = self.lease.take_back(lambda held: self.has_ended(held.holder))
        finally:
            if self.lease.is_lent:
                lock.lend()
        return other.sentence if other else ""

    def _must_continue(self) -> None:
        try:
            self.lease.must_not_be_lost()
        except LeaseLostError as e:
            raise EndOfRun(e) from None
        if self.interrupts.signal_count:
            raise EndOfRun(AbortedError("stopped while waiting; the cloud continues with what was requested"))

    def _needs_capacity(self) -> bool:
        """Return whether the rest of the plan relies on the nodes that the other pools had at planning."""
        if self.plan.wants.replacement or self.plan.wants.provider_picks or self.plan.has_step(Tag.DELETES_POOL):
            return True
        to_drain = set(self.plan.hosts_of(DrainStep))
        for event in self.events:
            if event.kind == "step-intent" and step_matches(event.step, DrainStep):
                to_drain.difference_update(event.hosts)
        return bool(to_drain)
