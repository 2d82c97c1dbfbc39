"""Lead a change from its plan to its result: lock, plan, check, confirm, run, commit; once or in rounds."""

from __future__ import annotations

import os
import pwd
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field
from functools import partial, reduce
from itertools import product
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from scaler import __version__
from scaler.app import node_variables, trust
from scaler.app import session as sessions
from scaler.app.applied.record import is_round_of_apply
from scaler.app.applied.review import InventoryReview
from scaler.app.identities import read_identities
from scaler.app.installer import Tracker
from scaler.app.runs import checkout
from scaler.app.runs.commit import Committer
from scaler.app.worker_backends import plan_check
from scaler.app.workers import next_spare, running_pods
from scaler.cloud import session as cloud_session
from scaler.drivers import installer
from scaler.engine import history, journal, lease, lock, pod_admission, same_cluster
from scaler.errors import (
    AbortedError,
    GuardError,
    InputError,
    LockedError,
    PlanChangedError,
    PreflightError,
    ScalerError,
    StepError,
)
from scaler.gateways.clock import SystemClock, retry
from scaler.gateways.inventory.editing.moves import CannotEditError
from scaler.gateways.local.scaler_process import runs_as_job
from scaler.model.clouds import CloudCluster
from scaler.model.findings import Finding, FindingKind, of_kind, refuse
from scaler.plan.digest import digest_of
from scaler.plan.plan import AnyPlan, CombinedPlan, Plan
from scaler.plan.step import Tag

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from scaler.drivers.installer.update import Update
    from scaler.engine.events import Observer
    from scaler.engine.run import Outcome
    from scaler.engine.run_summary import Run
    from scaler.engine.runner import Runner
    from scaler.model.inventory import Cluster, Host

    Round = tuple[Plan, Outcome | None]

# How many times in a row another run may change the cluster between planning and running.
_ATTEMPTS = 5
_REFUSALS = (PreflightError, GuardError, LockedError)


class ChangeOptions(NamedTuple):
    """The options that apply to any change: --plan, --expect, --commit, --prepare, --allow-untested and --yes."""

    plan_only: bool
    expect: str | None
    commit: bool
    prepare: bool
    allow_untested: bool
    yes: bool
    allow_outdated: bool = False

    @property
    def is_reviewed(self) -> bool:
        """Whether an outdated inventory may be planned: a person sees the plan, or an option accepts that."""
        return not runs_as_job() and (self.plan_only or not self.yes or self.allow_outdated)


class PlanDigest(NamedTuple):
    """The digest of a plan; it ``is_expected`` if --expect names it, and ``is_for_review`` if the plan does not run."""

    value: str
    is_expected: bool
    is_for_review: bool


class ChangeReport(Protocol):
    """The messages of the running command, and the results that it reports even after an error."""

    digest: PlanDigest | None
    unexpected_plan: AnyPlan | None
    confirmed_plan: AnyPlan | None
    installer_update: Update | None
    commit_id: str
    commit_error: ScalerError | None

    def say(self, message: str) -> None:
        """Report the progress."""

    def warn(self, *findings: Finding) -> None:
        """Keep ``findings`` for the result."""

    def retract(self, findings: Collection[Finding]) -> None:
        """Drop ``findings``."""


class Proposal(NamedTuple):
    """A checked plan, and the function that runs it, if there is anything to run or to record.

    ``actions`` counts in the digest of a plan that has no steps of its own, like a rollback.
    ``custom_printer`` prints such a plan, in place of the default view.
    ``installer_update`` is the plan's effect on the installer that built the cluster.
    """

    plan: AnyPlan
    run: Callable[[Sequence[Observer]], Outcome] | None
    needs_confirmation: bool = True
    actions: object = None
    custom_printer: Callable[[], None] | None = None
    installer_update: Update | None = None


@dataclass
class CombinedResult:
    """The ``runs`` of a combined ``plan``, the hosts that were ``skipped``, and the ``error`` before a further run."""

    plan: CombinedPlan
    runs: list[tuple[Plan, Outcome]] = field(default_factory=list)
    skipped: dict[str, str] = field(default_factory=dict)
    error: ScalerError | None = None

    @property
    def has_failed(self) -> bool:
        """Return whether a round has failed, or could not begin."""
        return self.error is not None or any(outcome.failed for _, outcome in self.runs)


@dataclass
class Change:
    """The change that one command makes.

    ``must_allow`` refuses a plan beyond the limits of a job. ``first_plan`` is set once that plan has run: later plans
    need no confirmation, and may change only the hosts that it names. ``later_options`` are the options of later
    plans, which count in the digest of the first one.
    """

    options: ChangeOptions
    report: ChangeReport
    show: Callable[[Runner, Proposal], None]
    confirm: Callable[[Sequence[Finding]], None]
    new_observer: Callable[[], Observer]
    must_allow: Callable[[Runner, AnyPlan], None]
    # Returns the obstacles that a command has on an adopted cluster now.
    current_refusal: Callable[..., str | None]
    # Prompts for the SSH host keys of new hosts; None if nobody can answer.
    accept_host_keys: Callable[[Mapping[str, str]], None] | None = None
    first_plan: Plan | None = None
    later_options: object = None
    # The command carries out edits of the inventory, so these are no reason for a refusal.
    applies_edits: bool = False
    # The plan that the user has confirmed, with the actions of its proposal.
    _confirmed: tuple[AnyPlan, object] | None = None
    _outcomes: list[Outcome] = field(default_factory=list)
    # Findings that hold only until the change is done, which are for the prompt and for --plan.
    _planned_findings: list[Finding] = field(default_factory=list)
    # The findings about runs that were unfinished when the command began.
    _unfinished: list[Finding] = field(default_factory=list)

    def on_hosts[T](
        self,
        cluster: str,
        command: str,
        act: Callable[[sessions.Session], T],
        check: Callable[[Cluster], None] | None = None,
    ) -> T:
        """Lock a self-managed cluster and call ``act``; other users see ``command`` in the lock.

        ``check`` can refuse the inventory before anything is contacted.
        """

        def choose_no_hosts(inventory: Cluster) -> Sequence[Host]:
            if check:
                check(inventory)
            return ()

        return self.on_chosen_hosts(cluster, command, choose_no_hosts, lambda session, _: act(session))

    def on_chosen_hosts[T](
        self,
        cluster: str,
        command: str,
        choose: Callable[[Cluster], Sequence[Host]],
        act: Callable[[sessions.Session, Sequence[Host]], T],
    ) -> T:
        """Read the inventory, ``choose`` hosts from it, lock the cluster, and call ``act`` with the hosts.

        ``choose`` can refuse before anything is contacted. Other users see ``command`` in the lock.
        """

        def attempt() -> T:
            self.report.say(f"reading the inventory of {cluster}")
            inventory = sessions.read_cluster(cluster)
            hosts = choose(inventory)
            if self.accept_host_keys:
                trust.offer_new_keys(inventory, hosts, self.accept_host_keys)
            with self._open_self_managed(inventory, command) as session:
                self._warn_of_unfinished(inventory.name)
                self._warn_of_other_machines(session)
                return act(session, hosts)

        return self._repeat_if_stale(attempt)

    def on_new_cluster[T](self, cluster: Cluster, command: str, act: Callable[[sessions.Session], T]) -> T:
        """Lock a cluster that has no API yet, and call ``act``."""
        with self._lock_and_connect(cluster, command, sessions.opened) as session:
            session.require_known_hosts()
            self._warn_of_unfinished(cluster.name)
            return act(session)

    def in_cloud[T](self, cluster: CloudCluster, command: str, act: Callable[[cloud_session.CloudSession], T]) -> T:
        """Lock a managed cluster and call ``act``; other users see ``command`` in the lock."""

        def attempt() -> T:
            with self._open_managed(cluster, command) as session:
                self._warn_of_unfinished(cluster.name)
                self._warn_of_other_machines(session)
                return act(session)

        return self._repeat_if_stale(attempt)

    def on_runs[T](self, cluster: str, command: str, act: Callable[[Any, list[Run]], T]) -> T:
        """Lock a cluster of any kind, and call ``act`` with its session and the runs of all machines."""

        def attempt() -> T:
            with self._open_any(sessions.read_any(cluster), command) as session:
                self._warn_of_other_machines(session)
                return act(session, read_runs(self.report, session))

        return self._repeat_if_stale(attempt)

    def in_rounds(
        self, cluster: str, command: str, next_plan: Callable[[sessions.Session, Sequence[Plan]], Plan], options: object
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

        rounds.append(self.on_hosts(cluster, command, perform_next))
        try:
            while outcome := rounds[-1][1]:
                plan = rounds[-1][0]
                if (
                    outcome.failed
                    and not plan.has_step(Tag.REBOOTS)
                    and not next_spare.is_needed(rounds, self.report.warn)
                ):
                    break
                if not self._add_round(rounds, lambda: self.on_hosts(cluster, command, perform_next)):
                    break
        except ScalerError as e:
            return rounds, e
        return rounds, None

    def with_spares(
        self,
        cluster: str,
        command: str,
        next_plan: Callable[[sessions.Session, Sequence[Round]], Plan],
        options: object,
    ) -> tuple[list[Plan], Outcome | None]:
        """Perform one plan, and further ones for hosts that fail to join; return the plans, and all runs as one."""
        rounds: list[Round] = []
        self.later_options = options

        def perform_next(session: sessions.Session) -> Round:
            plan = next_plan(session, rounds)
            return plan, self.perform(session, plan)

        rounds.append(self.on_hosts(cluster, command, perform_next))
        while next_spare.is_needed(rounds, self.report.warn):
            if not self._add_round(rounds, lambda: self.on_hosts(cluster, command, perform_next)):
                break
        outcomes = [outcome for _, outcome in rounds if outcome]
        plans = [plan for plan, _ in rounds]
        if not outcomes:
            return plans, None
        return plans, reduce(next_spare.combine, outcomes)

    def _add_round(self, rounds: list[Round], perform: Callable[[], Round]) -> bool:
        """Perform the next round; return False if it was to replace hosts that failed to join, and is refused."""
        plan, outcome = rounds[-1]
        failed = ", ".join(next_spare.failed_joins(outcome))
        if not (outcome and failed):
            rounds.append(perform())
            return True
        self.report.say(f"replacing {failed} from standby")
        try:
            following, result = perform()
        except _REFUSALS as e:
            message = f"{failed} cannot be replaced: {e.message}"
            self.report.warn(Finding.unmet("no-spare-host", message, fix=e.hint))
            return False
        # A repair may have turned to another worker.
        if following.leaving == plan.leaving:
            replaced = next_spare.as_replaced(outcome, following)
            self.report.warn(*replaced.findings)
            rounds[-1] = plan, replaced
        rounds.append((following, result))
        return True

    def perform(self, session: Runner, plan: AnyPlan) -> Outcome | None:
        """Check, confirm and run a new ``plan``, and return its outcome; return None for an empty plan or --plan."""
        if self.first_plan:
            # This is a later round of the command, and the user has confirmed only the first plan.
            plan = _limit_to_confirmed_hosts(plan, self.first_plan)
        # If an unattended job started this command, refuse a plan that changes more than the job may.
        self.must_allow(session, plan)
        plan = plan.model_copy(update={"allow_untested": self.options.allow_untested})
        plan = _with_inventory_mode(session, plan)
        installer_tracker, committer = self.check_inventory(session, plan)
        plan = plan.with_warnings(*_check_running_workers(session, plan))
        installer_update = self._check_plan(session, plan, installer_tracker)
        self._predict_admission(session, plan)
        if plan.empty:
            proposal = Proposal(plan, run=None, needs_confirmation=False)
        else:
            proposal = Proposal(plan, run=partial(session.run, plan), installer_update=installer_update)
        return self.confirm_and_run(session, proposal, installer_tracker, committer)

    def check_round(self, session: sessions.Session, plan: Plan) -> list[Finding]:
        """Check one round of a combined plan, before that is confirmed; return further findings for that plan."""
        plan = plan.model_copy(update={"allow_untested": self.options.allow_untested})
        findings = _check_running_workers(session, plan)
        if update := self._check_plan(session, plan, _installer_tracker(session, plan)):
            self._planned_findings += update.findings
        self._predict_admission(session, plan)
        return findings

    def run_round(self, session: sessions.Session, plan: Plan, committer: Committer | None) -> Outcome:
        """Run one round of the combined plan that was confirmed; the caller commits after the last round."""
        limited = _limit_to_confirmed_hosts(plan, self.first_plan or plan)
        limited = limited.model_copy(update={"allow_untested": self.options.allow_untested})
        self.must_allow(session, limited)
        installer_tracker = _installer_tracker(session, plan)
        observers: list[Observer] = [observer for observer in (installer_tracker, committer) if observer]
        try:
            return self._run(limited, partial(session.run, limited), [*observers, self.new_observer()])
        finally:
            if installer_tracker:
                self._update_installer(installer_tracker)

    def _run(
        self, plan: AnyPlan, run: Callable[[Sequence[Observer]], Outcome], observers: Sequence[Observer]
    ) -> Outcome:
        """Start the ``run`` of ``plan``, unless the command was stopped during the last step of its previous run."""
        if self._outcomes and self._outcomes[-1].is_stop_requested:
            raise AbortedError(f"stopped after run {self._outcomes[-1].run}", hint="run the same command again")
        refuse(of_kind(plan.findings, FindingKind.loss))
        outcome = run(observers)
        self._report_findings(plan, outcome)
        self._outcomes.append(outcome)
        return outcome

    def _report_findings(self, plan: AnyPlan, outcome: Outcome) -> None:
        """Report the findings of a run and its ``plan``; drop the earlier ones that the run has settled."""
        if self._unfinished:
            self.report.retract(set(self._unfinished).difference(history.unfinished_findings(plan.cluster)))
        removed = filter(plan.is_leaving, outcome.succeeded)
        for name, earlier in product(removed, self._outcomes):
            self.report.retract(earlier.postponed.get(name, ()))
        if outcome.succeeded or not outcome.failed:
            # The plan's findings are about its result, which a failed host does not have.
            self.report.warn(*(each for each in plan.findings if each.subject not in outcome.failed))
        self.report.warn(*outcome.findings)

    def _predict_admission(self, session: Runner, plan: AnyPlan) -> None:
        """With --plan, warn if the cluster would refuse the plan's test pods; a real run checks that when it starts."""
        if self.options.plan_only:
            self.report.warn(*pod_admission.predict(session, plan))

    def _check_plan(self, session: Runner, plan: AnyPlan, installer_tracker: Tracker | None) -> Update | None:
        """Check that ``plan`` can run, and return the planned update of the installer's inventory, if any.

        ``installer_tracker`` maintains the inventory of the installer that built the cluster.
        If the plan is not going to run, an InputError is only a finding, unless no machine could edit the inventory.
        """
        try:
            session.check(plan)
            if installer_tracker and not plan.empty:
                return installer_tracker.planned()
        except InputError as e:
            will_run = not self.options.plan_only and not plan.empty
            if will_run or isinstance(e, CannotEditError):
                raise
            self.report.warn(Finding.action("plan-cannot-run", e.message, fix=e.hint))
        return None

    def resume(self, session: Runner, plan: AnyPlan) -> Outcome | None:
        """Check, confirm and run the rest of an earlier run; an empty ``plan`` records that the run is complete."""
        plan = plan.with_warnings(*_check_running_workers(session, plan))
        plan = _with_inventory_mode(session, plan)
        if isinstance(session, sessions.Session) and is_round_of_apply(plan):
            plan = InventoryReview(session).annotate(plan, is_reviewed=self.options.is_reviewed)
        installer_tracker, committer = self.check_inventory(session, plan)
        proposal = Proposal(plan, run=partial(session.run, plan), needs_confirmation=not plan.empty)
        if installer_tracker:
            try:
                proposal = proposal._replace(installer_update=installer_tracker.planned())
            except InputError as e:
                # No reason to leave a change incomplete: the lines for the installer are printed at the end.
                self.report.warn(Finding.note("installer-not-edited", e.message))
        return self.confirm_and_run(session, proposal, installer_tracker, committer)

    def check_inventory(self, session: Runner, plan: AnyPlan) -> tuple[Tracker | None, Committer | None]:
        """Refuse an inventory that is out of date or cannot be committed; return the observers that record the run.

        The tracker is for the inventory of the installer that built the cluster, the committer for --commit.
        """
        # Refuse to continue an earlier run if the kubeconfig now points to another cluster.
        same_cluster.must_match(session.cluster, plan)
        if not (isinstance(session, sessions.Session) and isinstance(plan, Plan)):
            # Session and Plan are for self-managed clusters. scaler does not change a managed cluster's inventory.
            return None, None
        if session.cluster.listed is None:
            checkout.must_be_current(session, plan)
        committer = None
        if self.options.commit:
            committer = Committer(session.cluster, plan)
            self.report.warn(*committer.warnings())
        return _installer_tracker(session, plan), committer

    def check_digest(self, session: Runner, proposal: Proposal) -> None:
        """Put the digest of the command's first plan into the report, if --plan or --expect was given.

        The digest is a hash that --plan prints; users pass it to --expect to run only the plan that they reviewed.
        If the digest differs from the value of --expect, show the plan for a new review, and raise an error.
        """
        expected = self.options.expect
        is_later_plan = self.first_plan is not None
        needs_digest = self.options.plan_only or bool(expected)
        if is_later_plan or not needs_digest:
            return
        digest = self._digest_of(session, proposal)
        is_expected = digest == expected
        if expected and not is_expected:
            self.report.digest = PlanDigest(digest, is_expected=False, is_for_review=True)
            self.report.unexpected_plan = proposal.plan
            # If the command has planned again, the earlier confirmation no longer applies.
            self.report.confirmed_plan = None
            self.show(session, proposal)
            self.report.warn(*proposal.plan.findings)
            raise _plan_changed_error(session.name, proposal, digest, expected)
        self.report.digest = PlanDigest(digest, is_expected=is_expected, is_for_review=self.options.plan_only)

    def _digest_of(self, session: Runner, proposal: Proposal) -> str:
        """Return the digest of the proposed plan; it also covers the identities of its hosts and scaler's version."""
        plan = proposal.plan
        facts = read_identities(session, plan) | {"scaler": __version__, "actions": proposal.actions}
        if isinstance(plan, Plan) and plan.candidates:
            # Later plans may use the candidates without another confirmation, so their options count too.
            facts |= {"later options": self.later_options, "prepare": self.options.prepare}
        return digest_of(session.cluster, plan, facts)

    def confirm_and_run(
        self,
        session: Runner,
        proposal: Proposal,
        installer_tracker: Tracker | None = None,
        committer: Committer | None = None,
    ) -> Outcome | None:
        """Show, confirm and run ``proposal``; return None if nothing was run.

        Even if the run fails, ``installer_tracker`` updates the inventory of the installer that built the cluster,
        and ``committer`` commits the changes to Git.
        """
        refuse(of_kind(proposal.plan.findings, FindingKind.loss))
        if isinstance(session, sessions.Session) and not proposal.plan.empty:
            proposal = proposal._replace(plan=proposal.plan.with_warnings(*node_variables.describe(session)))
        self.check_digest(session, proposal)
        if proposal.installer_update:
            self._planned_findings += proposal.installer_update.findings
        self._show_and_confirm(session, proposal)
        if proposal.run is None:
            # The findings of a combined plan's rounds follow when these have run.
            self.report.warn(*proposal.plan.warnings)
        if self.options.plan_only:
            self.report.warn(*proposal.plan.findings, *self._planned_findings)
            self.report.installer_update = proposal.installer_update
            return None
        if isinstance(session, sessions.Session) and isinstance(proposal.plan, Plan) and not proposal.plan.empty:
            node_variables.write(session, proposal.plan)
        observers: list[Observer] = [observer for observer in (installer_tracker, committer) if observer]
        # This observer prints the progress of the run.
        observers.append(self.new_observer())
        try:
            outcome = self._run(proposal.plan, proposal.run, observers) if proposal.run else None
        finally:
            if installer_tracker:
                self._update_installer(installer_tracker)
            if committer:
                self.commit(committer)
        if self.first_plan is None and isinstance(proposal.plan, Plan):
            # On a self-managed cluster (class Plan), later rounds are limited to the hosts of this plan.
            self.first_plan = proposal.plan
        return outcome

    def _show_and_confirm(self, session: Runner, proposal: Proposal) -> None:
        """Print the plan, and prompt for confirmation if it is the command's first plan and is going to run."""
        # Compare the actions too: they say what a rollback does, whose plan has no steps of its own.
        proposed = (proposal.plan, proposal.actions)
        if proposed == self._confirmed:
            # The command has planned again, with the same result.
            return
        self.show(session, proposal)
        is_later_plan = self.first_plan is not None
        if self.options.plan_only or is_later_plan or not proposal.needs_confirmation:
            return
        _user_must_be_able_to_run(proposal.plan)
        self.confirm([*proposal.plan.findings, *self._planned_findings])
        self._confirmed = proposed
        self.report.confirmed_plan = proposal.plan

    def _update_installer(self, installer_tracker: Tracker) -> None:
        """Update the inventory of the installer that built the cluster; report its lines of all runs of the command."""
        update = installer_tracker.finish()
        if not update:
            return
        earlier_update = self.report.installer_update
        if earlier_update and self.first_plan:
            update = update.model_copy(update={"lines": earlier_update.lines + update.lines})
        self.report.installer_update = update

    def commit(self, committer: Committer) -> None:
        """Commit the inventory; a failure is kept for the report, so that it does not hide the run's result."""
        try:
            commit_id = committer.commit()
        except ScalerError as e:
            self.report.commit_error = e
            return
        if commit_id:
            self.report.commit_id = commit_id

    def _repeat_if_stale[T](self, attempt: Callable[[], T]) -> T:
        """Call ``attempt``, and again if another run changed the cluster between its planning and its run."""

        def report_and_return_pause(_attempt_number: int) -> float:
            """Report the next attempt, and return the seconds to wait before it."""
            self.report.say("another run changed the cluster meanwhile: planning again")
            return 0

        return retry(
            SystemClock(),
            attempt,
            when=lambda e: isinstance(e, lease.StalePlanError),
            attempts=_ATTEMPTS,
            pause=report_and_return_pause,
        )

    def _open_any(self, cluster: Cluster | CloudCluster, command: str) -> AbstractContextManager[Runner]:
        """Lock a cluster of any kind, and provide its session for planning."""
        if isinstance(cluster, CloudCluster):
            return self._open_managed(cluster, command)
        return self._open_self_managed(cluster, command)

    @contextmanager
    def _open_managed(self, cluster: CloudCluster, command: str) -> Iterator[cloud_session.CloudSession]:
        """Lock a managed cluster, and provide its session for planning."""
        with self._lock(cluster.name, command):
            session = cloud_session.CloudSession(cluster)
            # The last run may have left the rebalancing of zones suspended, although it is finished.
            session.begin_planning(newest=1)
            yield session

    @contextmanager
    def _open_self_managed(self, cluster: Cluster, command: str) -> Iterator[sessions.Session]:
        """Lock a self-managed cluster, report the warnings about its hosts, and provide its session for planning."""
        connect_for_change = sessions.changing
        with (
            self._lock_and_connect(cluster, command, connect_for_change) as session,
            # If the change is refused and the inventory is out of date, this adds that likely cause to the error.
            checkout.explaining_refusals(session, applies_edits=self.applies_edits),
        ):
            self.report.warn(*session.warnings)
            node_variables.take_from_nodes(session)
            yield session

    @contextmanager
    def _lock_and_connect(
        self, cluster: Cluster, command: str, connect: Callable[[Cluster], AbstractContextManager[sessions.Session]]
    ) -> Iterator[sessions.Session]:
        """Lock the cluster, open a session with ``connect``, pass the option --prepare to it, and yield it.

        Other users see ``command`` in the lock.
        """
        with self._lock(cluster.name, command), connect(cluster) as session:
            session.recheck_refusals_with(self.current_refusal)
            if self.options.prepare:
                session.allow_preparation()
                session.allow_moving_aside()
            yield session

    def _lock(self, cluster: str, command: str) -> AbstractContextManager[None]:
        """Return a context manager that holds the cluster's lock on this machine.

        It raises an error if another command holds the lock. --plan gets that error too, but takes no lock itself.
        """
        if self.options.plan_only:
            lock_holder = lock.inspect(cluster)
            if lock_holder is None:
                return nullcontext()
            # The lock is held, so the attempt below fails with the usual error.
        return lock.locked(cluster, command)

    def _warn_of_unfinished(self, cluster: str) -> None:
        """Report the runs that are unfinished; the command can continue, since it reads the current state."""
        if not self._outcomes:
            self._unfinished = history.unfinished_findings(cluster)
            self.report.warn(*self._unfinished)

    def _warn_of_other_machines(self, session: Runner) -> None:
        """Warn if the runs of other machines cannot be read, or if another run is changing the cluster now."""
        # Machines that run scaler share the journals of their runs through the Kubernetes API.
        if session.has_api:
            _warn_of_shared_journals(self.report, session)
        # Without --plan, the Lease decides whether the change may run.
        if self.options.plan_only and (other_run := session.other_run):
            description = other_run.describe(session.clock.now())
            message = f"another run is changing cluster {session.name}: {description}"
            self.report.warn(Finding.action("other-run", message, fix="plan again when it has ended"))


def read_runs(report: ChangeReport, session: Runner) -> list[Run]:
    """Return the runs of all machines, and warn if some may be missing."""
    runs = session.all_runs()
    _warn_of_shared_journals(report, session)
    return runs


def _warn_of_shared_journals(report: ChangeReport, session: Runner) -> None:
    """Report a problem with the journals that machines share through the cluster."""
    if shared_journals := session.shared_journals:
        report.warn(*shared_journals.findings)


def _check_running_workers(session: Runner, plan: AnyPlan) -> list[Finding]:
    """Return what ``plan`` means for the running workers, or refuse it, also if new hosts might differ from them."""
    if not (isinstance(session, sessions.Session) and isinstance(plan, Plan)):
        return []
    node_variables.must_be_known(session, plan)
    return [*plan_check.check(session, plan), *running_pods.check(session, plan)]


def _installer_tracker(session: sessions.Session, plan: Plan) -> Tracker | None:
    """Return the observer that updates the inventory of the installer that built the cluster, if there is one."""
    original_installer = installer.tool_of(session.cluster)
    return Tracker(session, plan, original_installer) if original_installer else None


def _with_inventory_mode(session: Runner, plan: AnyPlan) -> AnyPlan:
    """Record in ``plan`` that it was made for the hosts that run, so that a resume or a rollback does the same."""
    if isinstance(session, sessions.Session) and session.cluster.listed:
        return plan.model_copy(update={"applies_inventory": True})
    return plan


def _limit_to_confirmed_hosts(plan: AnyPlan, confirmed: Plan) -> AnyPlan:
    """Return a later ``plan`` with only the file sources and DNS nodes that the ``confirmed`` plan named.

    Raises GuardError if it would change a host that the confirmed plan did not name.
    """
    unconfirmed = {host.name for host in plan.hosts} - confirmed.named_hosts
    if unconfirmed:
        raise GuardError(
            f"not changed, since the confirmed plan did not name them: {', '.join(sorted(unconfirmed))}",
            hint="run the same command again",
        )
    if not isinstance(plan, Plan):
        return plan
    allowed_sources = {*confirmed.named_hosts, *confirmed.file_sources.values()}
    plan = plan.with_sources_among(allowed_sources)
    allowed_dns_nodes = {*confirmed.named_hosts, *confirmed.dns_nodes}
    dns_nodes = tuple(name for name in plan.dns_nodes if name in allowed_dns_nodes)
    return plan.model_copy(update={"dns_nodes": dns_nodes})


def _plan_changed_error(cluster: str, proposal: Proposal, digest: str, expected: str) -> PlanChangedError:
    """Return the error for a plan whose ``digest`` is not the one that --expect names."""
    message = f"the plan for cluster {cluster} has the digest {digest}, not {expected}"
    if proposal.needs_confirmation:
        hint = f"review the new plan and the inventory's changes, then run the same command with --expect {digest}"
    else:
        message += ", and has nothing to do"
        hint = "check the names in the command, and whether the change is done already: scaler runs list"
    return PlanChangedError(f"{message}; nothing was changed", hint=hint)


def _user_must_be_able_to_run(plan: AnyPlan) -> None:
    """Raise InputError if this user cannot write journals, or lacks the entry in /etc/passwd that ssh needs."""
    journal.make_writable_dir(journal.state_dir())
    try:
        pwd.getpwuid(os.getuid())
    except KeyError:
        # Only self-managed clusters, whose plans have the class Plan, need ssh.
        needs_ssh = isinstance(plan, Plan)
        if needs_ssh:
            raise InputError(
                f"ssh does not work for user {os.getuid()}, who has no entry in /etc/passwd",
                hint="add the entry, or run scaler as another user",
            ) from None
