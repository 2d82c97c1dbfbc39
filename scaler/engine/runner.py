"""Run plans on one cluster, of hosts or managed by a cloud, with a journal and the cluster's Lease."""

from __future__ import annotations

import secrets
import socket
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from scaler.clients.kube import lease as leases
from scaler.clients.local.process import alive
from scaler.engine import history, lock, pod_admission, run_clusters
from scaler.engine.earlier_runs import earlier_runs
from scaler.engine.events import Event
from scaler.engine.interrupts import Interrupts
from scaler.engine.journal import Journal, is_open, run_names, runs_dir
from scaler.engine.lease import Lease, hold_lease
from scaler.engine.pauses import RunPause
from scaler.engine.reservations import Reservations
from scaler.engine.run import Engine, Outcome
from scaler.engine.shared import download
from scaler.engine.shared.upload import Uploader
from scaler.errors import ScalerError
from scaler.model.plans.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator

    from scaler.clients.clock import Clock
    from scaler.clients.kube import Kube
    from scaler.clients.kube.lease import Held
    from scaler.engine.context import RunContext
    from scaler.engine.earlier_runs import EarlierRuns
    from scaler.engine.events import Kind, Observer
    from scaler.engine.run_summary import Run
    from scaler.engine.shared.download import SharedJournals
    from scaler.model.holder import Holder, Reservation
    from scaler.model.plans.plan import AnyPlan


# A version that no Lease has.
_UNKNOWN_LEASE_VERSION = "unknown"


class Runner(Protocol):
    """Connect to one cluster of any kind and run plans on it.

    Each new holder of the cluster's Lease changes its version. ``other_run`` is the run that held the Lease when
    planning started, if any. The cluster had these ``reservations`` and ``shared_journals`` then.
    """

    cluster: Any
    clock: Clock
    lease_version_at_planning: str | None = None
    other_run: Held | None = None
    reservations: Reservations | None = None
    shared_journals: SharedJournals | None = None

    @property
    def name(self) -> str:
        """Return the cluster's name."""
        return str(self.cluster.name)

    @property
    def kube(self) -> Kube:
        """Return the client of the API."""

    def context(self, plan: AnyPlan, run: str = "") -> RunContext:
        """Return the context for the steps of ``plan``; without the name of a ``run``, only for reading."""

    def begin_planning(self, *, newest: int = 0) -> None:
        """Record the state of the Lease and download the journals, before planning reads the cluster.

        ``newest`` is the number of recent runs to download besides the unfinished ones.
        """
        try:
            lease = leases.read(self.kube)
            # If the version differs when the run starts, another run came in between, and the plan is stale.
            self.lease_version_at_planning = lease.holders_version
            self.reservations = self._current(lease.notes.reservations)
            self.other_run = None
            held_lease = lease.held
            if held_lease and not self.has_ended(held_lease.holder):
                self.other_run = held_lease
        except ScalerError as e:
            # Planning itself reports an API that does not answer.
            self.lease_version_at_planning = _UNKNOWN_LEASE_VERSION
            self.shared_journals = download.SharedJournals(error=e)
        else:
            self.download_journals(newest=newest)

    @property
    def has_api(self) -> bool:
        """Return whether the API answered when planning started."""
        # Planning begins by reading the Lease, whose version is unknown if that request failed.
        return self.lease_version_at_planning != _UNKNOWN_LEASE_VERSION

    def download_journals(self, *, newest: int = 0) -> SharedJournals:
        """Copy the journals of all unfinished runs, and of the ``newest`` most recent runs, to this machine.

        The result is also kept in ``shared_journals``. A failure is returned as the result's ``error``.
        """
        try:
            self.shared_journals = download.download(self.kube, self.clock, self.name, newest=newest)
        except ScalerError as e:
            self.shared_journals = download.SharedJournals(error=e)
        return self.shared_journals

    def ignore_shared_journals(self) -> None:
        """Plan as if the cluster had no journals."""
        self.shared_journals = download.SharedJournals()

    def all_runs(self) -> list[Run]:
        """Return all runs of all machines, oldest first; ``shared_journals`` has the reason if some may be missing."""
        if self.has_api:
            self.download_journals(newest=download.ALL)
        return history.runs(self.name)

    def run(
        self, plan: AnyPlan, observers: Iterable[Observer], begin: Callable[[RunContext], None] = lambda _: None
    ) -> Outcome:
        """Run a checked ``plan`` with a journal and the Lease, and continue what earlier runs left incomplete.

        ``begin`` acts between taking the Lease and the first step.
        Raises LockedError if another run is changing the cluster, and StalePlanError if one did so since planning.
        """
        run = new_run_id(self.clock.now())
        context = self.context(plan, run)
        # Fail before any change if the cluster would refuse the pods of the smoke test.
        context.warn(*pod_admission.try_test_pods(self, plan, run))
        # Earlier runs are continued host by host, which does not apply to a cloud's node pools.
        changes_cloud_pools = plan.of_pools
        past_runs = [] if changes_cloud_pools else history.runs(self.name)
        continued_runs = earlier_runs(plan, past_runs)
        continued_runs.copy_names_and_facts_to(context)

        def run_all_steps(engine: Engine) -> Outcome:
            begin(context)
            return engine.run()

        return self.run_with_journal(plan, run, context, observers, run_all_steps, continued_runs)

    def run_with_journal(
        self,
        plan: AnyPlan,
        run: str,
        context: RunContext,
        observers: Iterable[Observer],
        act: Callable[[Engine], Outcome],
        earlier_runs: EarlierRuns | None = None,
    ) -> Outcome:
        """Open the journal of ``run``, take the Lease, build an engine, and return the outcome of ``act(engine)``.

        The journal is also uploaded to the cluster. ``earlier_runs`` are the runs that this run continues.
        """
        observers = tuple(observers)
        interrupts = Interrupts()
        process = lock.this_process(plan.change, self.clock.now())
        operator = f"{process.user}@{process.host}"
        with interrupts.listening(), closing(Journal(self.name, run, operator)) as journal:
            # Store the run's name in the local lock.
            lock.note_run(self.name, run)
            with self._holding_lease(plan, run, context, observers, interrupts, journal):
                # Store the cluster's identity, so that the run cannot be continued in another cluster.
                run_clusters.record(self.cluster, run)
                uploader = Uploader(self.name, context, journal, self.shared_journals)
                all_observers: list[Observer] = [journal, uploader, *observers]
                engine = Engine(context, all_observers, interrupts, run=run, earlier_runs=earlier_runs)
                try:
                    outcome = act(engine)
                except ScalerError as e:
                    e.earlier_findings += uploader.findings
                    raise
                return _with_upload_results(outcome, uploader)

    def _notify(self, observers: Iterable[Observer], kind: Kind, run: str, message: str) -> None:
        """Send a ``message`` after the last event of ``run``."""
        for observer in observers:
            with suppress(Exception):  # the run has ended: its outcome is more important
                observer.on_event(Event(kind=kind, at=self.clock.now(), run=run, message=message))

    @contextmanager
    def _holding_lease(
        self,
        plan: AnyPlan,
        run: str,
        context: RunContext,
        observers: Iterable[Observer],
        interrupts: Interrupts,
        journal: Journal,
    ) -> Iterator[None]:
        """Hold the cluster's Lease until the block ends.

        If the plan starts without an API, the Lease is taken only when a step calls ``context.take_lease``.
        Once it is taken, ``context.fence`` checks that the run still holds it, and requests wait for the API meanwhile.
        """
        names = " ".join(host.name for host in plan.hosts)
        holder = lock.this_process(f"{plan.change} {names}", self.clock.now(), run)
        seconds = self.cluster.settings.lease_seconds
        stack = ExitStack()

        def warn_if_not_released(message: str) -> None:
            self._notify(observers, "lease-left", run, message)

        def take(expected_version: str | None) -> None:
            """Acquire the Lease until the run ends, and let the engine check it before each step.

            Another version than ``expected_version`` means that a run has made the plan stale; None accepts any.
            """
            lease = Lease(
                context.kube,
                self.clock,
                self.name,
                holder,
                seconds,
                expected_version,
                admit=lambda reservations: self._current(reservations).admit(plan),
                on_stop=interrupts.request_stop,
            )
            stack.enter_context(
                hold_lease(lease, seconds, lambda held: self.has_ended(held.holder), warn_if_not_released)
            )
            context.fence = lease.must_hold
            stack.enter_context(context.kube.outages.waiting(lease.seconds_left))
            if isinstance(plan, PoolPlan):
                pause = RunPause(plan, context, journal.recorded, lease, interrupts, self.has_ended)
                context.pause = pause.hold
                context.end_pause = pause.end
            # A later request for the Lease has nothing to do.
            context.take_lease = lambda: None

        with stack:
            if plan.without_api:
                context.take_lease = partial(take, expected_version=None)
            else:
                take(expected_version=self.lease_version_at_planning)
            yield

    def _current(self, reservations: Iterable[Reservation]) -> Reservations:
        return Reservations.without_ended(reservations, self.clock.now(), self.has_ended)

    def has_ended(self, holder: Holder) -> bool:
        """Return whether the holder is a run of this machine and state directory whose process has ended."""
        if holder.host != socket.gethostname() or holder.run not in run_names(self.name):
            return False
        journal = runs_dir(self.name) / f"{holder.run}.jsonl"
        # The process ID alone is not enough: each start of a container has other processes with the same IDs.
        is_running = alive(holder.pid) and is_open(journal)
        return not is_running


def _with_upload_results(outcome: Outcome, uploader: Uploader) -> Outcome:
    """Return ``outcome`` with the time that the upload of its journal took, and with the upload's findings."""
    measures = {**outcome.measures, "shared_journal_seconds": round(uploader.seconds, 3)}
    return replace(outcome, measures=measures, findings=outcome.findings + uploader.findings)


def new_run_id(now: datetime) -> str:
    """Return a new run's name: its time in UTC, and four random hexadecimal digits to make it unique."""
    return f"{now.astimezone(UTC):%Y%m%d-%H%M%S}-{secrets.token_hex(2)}"
