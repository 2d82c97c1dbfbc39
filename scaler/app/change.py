"""Lead a change from its plan to its result: lock, plan, check, confirm, run, commit; once or in rounds."""

from __future__ import annotations

import os
import pwd
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import dataclass
from functools import partial, reduce
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol, TypeVar

from scaler import __version__
from scaler.app import session as sessions
from scaler.app.identities import read_identities
from scaler.app.installer import Tracker
from scaler.app.runs import checkout
from scaler.app.runs.commit import Committer
from scaler.app.workers import next_spare
from scaler.cloud import session as cloud_session
from scaler.drivers import installer
from scaler.engine import history, journal, lease, lock, pod_admission, same_cluster
from scaler.errors import GuardError, InputError, LockedError, PlanChangedError, PreflightError, ScalerError, StepError
from scaler.gateways.clock import SystemClock, retry
from scaler.model.clouds import CloudCluster
from scaler.plan.digest import digest_of
from scaler.plan.plan import AnyPlan, Plan

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.drivers.installer.update import Update
    from scaler.engine.events import Observer
    from scaler.engine.run import Outcome
    from scaler.engine.runner import Runner
    from scaler.model.inventory import Cluster, Host

    Round = tuple[Plan, Outcome | None]

T = TypeVar("T")
# How many times in a row another run may change the cluster between planning and running.
_ATTEMPTS = 5
_REFUSALS = (PreflightError, GuardError, LockedError)


class ChangeCommand(Protocol):
    """The options of the running command, its messages, and the results that it reports even after an error."""

    plan_only: bool
    expect: str | None
    commit: bool
    prepare: bool
    allow_untested: bool
    warnings: list[str]
    digest: str
    unexpected_plan: AnyPlan | None
    confirmed_plan: object
    installer: Update | None
    committed: str
    commit_error: ScalerError | None

    def say(self, message: str) -> None:
        """Report the progress."""

    def warn(self, message: str) -> None:
        """Report a warning."""


class Proposal(NamedTuple):
    """A checked plan, and the function that runs it, if there is anything to run or to record.

    ``actions`` counts in the digest of a plan that has no steps of its own, like a rollback; ``show`` prints that plan.
    ``update`` is the plan's effect on the installer that built the cluster.
    """

    plan: AnyPlan
    run: Callable[[Sequence[Observer]], Outcome] | None
    needs_confirmation: bool = True
    actions: object = None
    show: Callable[[], None] | None = None
    update: Update | None = None


@dataclass
class Change:
    """The change that one command makes.

    ``must_allow`` refuses a plan beyond the limits of a job. ``first_plan`` is set once that plan has run: later plans
    need no confirmation, and may change only the hosts that it names. ``later_options`` are the options of later
    plans, which count in the digest of the first one.
    """

    command: ChangeCommand
    show: Callable[[Runner, Proposal], None]
    confirm: Callable[[], None]
    new_observer: Callable[[], Observer]
    must_allow: Callable[[Runner, AnyPlan], None]
    first_plan: Plan | None = None
    later_options: object = None

    def on_hosts(self, cluster: str, doing: str, act: Callable[[sessions.Session], T]) -> T:
        """Lock a self-managed cluster and call ``act``; ``doing`` is the command that others see in the lock."""
        return self.on_chosen_hosts(cluster, doing, lambda _: (), lambda session, _: act(session))

    def on_chosen_hosts(
        self,
        cluster: str,
        doing: str,
        choose: Callable[[Cluster], Sequence[Host]],
        act: Callable[[sessions.Session, Sequence[Host]], T],
    ) -> T:
        """Like ``on_hosts``, with hosts that are chosen from the inventory before anything is contacted."""

        def attempt() -> T:
            self.command.say(f"reading the inventory of {cluster}")
            known = sessions.read_cluster(cluster)
            chosen = choose(known)
            return self._locked(known, doing, lambda session: act(session, chosen))

        return self._repeat_if_stale(attempt)

    def in_cloud(self, cluster: CloudCluster, doing: str, act: Callable[[cloud_session.CloudSession], T]) -> T:
        """Lock a managed cluster and call ``act``."""
        return self._repeat_if_stale(lambda: self._locked(cluster, doing, act))

    def on_runs(self, cluster: str, doing: str, act: Callable[[Any, list[history.Run]], T]) -> T:
        """Lock a cluster of any kind, and call ``act`` with its session and the runs of all machines."""
        return self._repeat_if_stale(
            lambda: self._locked(
                sessions.read_any(cluster),
                doing,
                lambda session: act(session, read_runs(self.command, session)),
                of_a_run=True,
            )
        )

    def in_rounds(
        self, cluster: str, doing: str, next_plan: Callable[[sessions.Session, Sequence[Plan]], Plan], options: object
    ) -> tuple[list[Round], ScalerError | None]:
        """Perform plans until one is empty or fails; return the rounds, and the error that prevented a further one.

        ``next_plan`` gets the earlier plans. A failed reboot is no end: ``next_plan`` decides what follows it. Neither
        is a failed join, if another host on standby can be tried.
        """
        rounds: list[Round] = []
        self.later_options = options

        def perform_next(session: sessions.Session) -> Round:
            plan = next_plan(session, [earlier for earlier, _ in rounds])
            if any(plan.steps == earlier.steps for earlier, _ in rounds):
                raise StepError(f"{plan.hosts[-1].name}: the last run had no lasting effect", hint="scaler status")
            return plan, self.perform(session, plan)

        rounds.append(self.on_hosts(cluster, doing, perform_next))
        try:
            while outcome := rounds[-1][1]:
                plan = rounds[-1][0]
                if outcome.failed and not plan.reboot and not next_spare.is_needed(rounds, self.command.warn):
                    break
                if not self._add_round(rounds, lambda: self.on_hosts(cluster, doing, perform_next)):
                    break
        except ScalerError as e:
            return rounds, e
        return rounds, None

    def with_spares(
        self, cluster: str, doing: str, next_plan: Callable[[sessions.Session, Sequence[Round]], Plan], options: object
    ) -> tuple[list[Plan], Outcome | None]:
        """Perform one plan, and further ones for hosts that fail to join; return the plans, and all runs as one."""
        rounds: list[Round] = []
        self.later_options = options

        def perform_next(session: sessions.Session) -> Round:
            plan = next_plan(session, rounds)
            return plan, self.perform(session, plan)

        rounds.append(self.on_hosts(cluster, doing, perform_next))
        while next_spare.is_needed(rounds, self.command.warn):
            if not self._add_round(rounds, lambda: self.on_hosts(cluster, doing, perform_next)):
                break
        outcomes = [outcome for _, outcome in rounds if outcome]
        return [plan for plan, _ in rounds], reduce(next_spare.combine, outcomes) if outcomes else None

    def _add_round(self, rounds: list[Round], perform: Callable[[], Round]) -> bool:
        """Perform the next round; return False if it was to replace hosts that failed to join, and is refused."""
        plan, outcome = rounds[-1]
        failed = ", ".join(next_spare.failed_joins(outcome))
        if not (outcome and failed):
            rounds.append(perform())
            return True
        self.command.say(f"replacing {failed} from standby")
        try:
            following, result = perform()
        except _REFUSALS as e:
            self.command.warn(f"{failed} cannot be replaced: {e.message}")
            return False
        # A repair may have turned to another worker.
        if following.leaving == plan.leaving:
            rounds[-1] = plan, next_spare.as_replaced(outcome, following)
        rounds.append((following, result))
        return True

    def perform(self, session: Runner, plan: AnyPlan) -> Outcome | None:
        """Check, confirm and run a new ``plan``; None if it is empty, or with --plan."""
        if self.first_plan and (others := {host.name for host in plan.hosts} - self.first_plan.named_hosts):
            raise GuardError(
                f"not changed, since the confirmed plan did not name them: {', '.join(sorted(others))}",
                hint="run the same command again",
            )
        if self.first_plan and isinstance(plan, Plan):
            plan = plan.with_sources_among({*self.first_plan.named_hosts, *self.first_plan.file_sources.values()})
            confirmed = {*self.first_plan.named_hosts, *self.first_plan.dns_nodes}
            plan = plan.model_copy(update={"dns_nodes": tuple(name for name in plan.dns_nodes if name in confirmed)})
        self.must_allow(session, plan)
        plan = plan.model_copy(update={"allow_untested": self.command.allow_untested})
        tracker, committer = self.check_inventory(session, plan)
        proposal = Proposal(plan, None if plan.empty else partial(session.run, plan), not plan.empty)
        try:
            session.check(plan)
            proposal = proposal._replace(update=tracker.planned() if tracker and not plan.empty else None)
        except InputError as e:
            if not self.command.plan_only and not plan.empty:
                raise
            self.command.warn(e.message)
        if self.command.plan_only and (warning := pod_admission.predict(session, plan)):
            self.command.warn(warning)
        return self.confirm_and_run(session, proposal, tracker, committer)

    def resume(self, session: Runner, plan: AnyPlan) -> Outcome | None:
        """Check, confirm and run the rest of an earlier run; an empty ``plan`` records that the run is complete."""
        tracker, committer = self.check_inventory(session, plan)
        proposal = Proposal(plan, partial(session.run, plan), not plan.empty)
        try:
            proposal = proposal._replace(update=tracker.planned() if tracker else None)
        except InputError as e:
            # No reason to leave a change incomplete: the lines are printed at the end.
            self.command.warn(e.message)
        return self.confirm_and_run(session, proposal, tracker, committer)

    def check_inventory(self, session: Runner, plan: AnyPlan) -> tuple[Tracker | None, Committer | None]:
        """Refuse an inventory that is out of date or cannot be committed; return the observers that record the run."""
        same_cluster.must_match(session.cluster, plan)
        if not (isinstance(session, sessions.Session) and isinstance(plan, Plan)):
            return None, None
        checkout.must_be_current(session, plan)
        committer = Committer(session.cluster, plan) if self.command.commit else None
        for warning in committer.warnings() if committer else ():
            self.command.warn(warning)
        tool = installer.tool_of(session.cluster)
        return Tracker(session, plan, tool) if tool else None, committer

    def check_digest(self, session: Runner, proposal: Proposal) -> None:
        """Compute the digest of the first plan for --plan and --expect; show and refuse a plan that is not expected."""
        command, plan = self.command, proposal.plan
        if self.first_plan or not (command.plan_only or command.expect):
            return
        facts = read_identities(session, plan) | {"scaler": __version__, "actions": proposal.actions}
        if isinstance(plan, Plan) and plan.candidates:
            facts |= {"later options": self.later_options, "prepare": command.prepare}
        command.digest = digest_of(session.cluster, plan, facts)
        if command.expect and command.expect != command.digest:
            command.unexpected_plan, command.confirmed_plan = plan, None
            self.show(session, proposal)
            raise PlanChangedError(
                f"the plan for cluster {session.name} has the digest {command.digest}, not {command.expect}"
                f"{'' if proposal.needs_confirmation else ', and has nothing to do'}; nothing was changed",
                hint="review the new plan and the inventory's changes, "
                f"then run the same command with --expect {command.digest}"
                if proposal.needs_confirmation
                else "check the names in the command, and whether the change is done already: scaler runs list",
            )

    def confirm_and_run(
        self, session: Runner, proposal: Proposal, tracker: Tracker | None = None, committer: Committer | None = None
    ) -> Outcome | None:
        """Show, confirm and run ``proposal``; however the run ends, the inventories are updated and committed."""
        command, subject = self.command, (proposal.plan, proposal.actions) if proposal.actions else proposal.plan
        self.check_digest(session, proposal)
        if subject != command.confirmed_plan:
            self.show(session, proposal)
            if proposal.needs_confirmation and not command.plan_only and not self.first_plan:
                _must_be_possible(proposal.plan)
                self.confirm()
                command.confirmed_plan = subject
        if command.plan_only:
            command.installer = update = proposal.update
            command.warnings += [f"{update.name}: {update.text}"] if update else []
            return None
        observers: list[Observer] = [*(each for each in (tracker, committer) if each), self.new_observer()]
        try:
            outcome = proposal.run(observers) if proposal.run else None
        finally:
            self._record(tracker, committer)
        if isinstance(proposal.plan, Plan):
            self.first_plan = self.first_plan or proposal.plan
        return outcome

    def _record(self, tracker: Tracker | None, committer: Committer | None) -> None:
        """Update the installer's inventory, then commit; the result has the installer's lines of all rounds."""
        command = self.command
        if update := tracker.finish() if tracker else None:
            earlier = command.installer.lines if command.installer and self.first_plan else ()
            command.installer = update.model_copy(update={"lines": earlier + update.lines})
        try:
            command.committed = (committer.commit() if committer else "") or command.committed
        except ScalerError as e:
            command.commit_error = e

    def _repeat_if_stale(self, attempt: Callable[[], T]) -> T:
        """Call ``attempt``, and again if another run changed the cluster between its planning and its run."""

        def report_retry(_: int) -> float:
            self.command.say("another run changed the cluster meanwhile: planning again")
            return 0

        return retry(
            SystemClock(),
            attempt,
            when=lambda e: isinstance(e, lease.StalePlanError),
            attempts=_ATTEMPTS,
            pause=report_retry,
        )

    def _locked(
        self, cluster: Cluster | CloudCluster, doing: str, act: Callable[[Any], T], *, of_a_run: bool = False
    ) -> T:
        """Hold the lock on this machine, connect, warn of other runs, and call ``act`` with the session."""
        command = self.command
        with lock_for(command, cluster.name, doing), ExitStack() as stack:
            if isinstance(cluster, CloudCluster):
                session: sessions.Session | cloud_session.CloudSession = cloud_session.CloudSession(cluster)
                # The last run may have left the rebalancing of zones suspended, although it is finished.
                session.begin_planning(newest=1)
            else:
                session = stack.enter_context(sessions.changing(cluster))
                stack.enter_context(checkout.explaining_refusals(session))
                session.prepare = command.prepare
                for warning in session.warnings:
                    command.warn(warning)
            if not of_a_run:
                warn_of_unfinished(command, cluster.name)
            if session.has_api:
                _warn_of_unshared(command, session)
            if other := session.other:
                command.warn(f"another run is changing cluster {session.name}: {other.describe(session.clock.now())}")
            return act(session)


def lock_for(command: ChangeCommand, cluster: str, doing: str) -> AbstractContextManager[None]:
    """Return the cluster's lock on this machine; --plan blocks nobody, but is refused while a change holds the lock."""
    return nullcontext() if command.plan_only and not lock.inspect(cluster) else lock.locked(cluster, doing)


def read_runs(command: ChangeCommand, session: Runner) -> list[history.Run]:
    """Return the runs of all machines, and warn if some may be missing."""
    runs = session.all_runs()
    _warn_of_unshared(command, session)
    return runs


def warn_of_unfinished(command: ChangeCommand, cluster: str) -> None:
    """Warn of an incomplete earlier run; no reason to refuse, since every command reads the cluster's state."""
    if incomplete := history.unfinished_warning(cluster):
        command.say(f"warning: {incomplete}")


def _warn_of_unshared(command: ChangeCommand, session: Runner) -> None:
    if session.shared and session.shared.warning and session.shared.warning not in command.warnings:
        command.warn(session.shared.warning)


def _must_be_possible(plan: AnyPlan) -> None:
    """Raise InputError if this user can plan the change, but not run it: without a journal, or without ssh."""
    journal.make_writable_dir(journal.state_dir())
    try:
        pwd.getpwuid(os.getuid())
    except KeyError:
        if isinstance(plan, Plan):
            raise InputError(
                f"ssh does not work for user {os.getuid()}, who has no entry in /etc/passwd",
                hint="add the entry, or run scaler as another user",
            ) from None
