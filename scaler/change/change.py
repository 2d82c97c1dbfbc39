"""Check the plans of one command, keep what the user has confirmed, and run and record them."""

from __future__ import annotations

import os
import pwd
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import product
from typing import TYPE_CHECKING, NamedTuple, Protocol, cast

from scaler import __version__
from scaler.applied import checkout
from scaler.applied.record import is_round_of_apply
from scaler.applied.review import InventoryReview
from scaler.change import host_plans
from scaler.change.commit import Committer
from scaler.change.digest import digest_of
from scaler.change.identities import read_identities
from scaler.change.installer_tracker import Tracker
from scaler.clients.local.scaler_process import runs_as_job
from scaler.cloud.session import CloudSession
from scaler.drain.worker_backends import plan_check
from scaler.engine import history, journal, pod_admission, same_cluster
from scaler.errors import (
    AbortedError,
    GuardError,
    InputError,
    PlanChangedError,
    ScalerError,
)
from scaler.inventory import installers
from scaler.inventory.editing.moves import CannotEditError
from scaler.model.findings import Finding, FindingKind, of_kind, refuse
from scaler.model.plans.plan import AnyPlan, CombinedPlan, Plan
from scaler.nodes import node_variables, running_pods
from scaler.session import session as sessions

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.engine.events import Observer
    from scaler.engine.run import Outcome
    from scaler.engine.runner import Runner
    from scaler.inventory.installers.update import Update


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
    """A checked plan, which is to be shown and confirmed.

    ``actions`` counts in the digest of a plan that has no steps of its own, like a rollback.
    ``installer_update`` is the plan's effect on the installer that built the cluster. Even if the run fails,
    ``installer_tracker`` updates that installer's inventory, and ``committer`` commits the changes to Git.
    """

    plan: AnyPlan
    # Whether there is anything to run or to record; a combined plan leaves that to its rounds.
    has_run: bool = True
    needs_confirmation: bool = True
    actions: object = None
    installer_update: Update | None = None
    installer_tracker: Tracker | None = None
    committer: Committer | None = None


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

    ``first_plan`` is set once that plan has run: later plans need no confirmation, and may change only the hosts that
    it names. ``later_options`` are the options of later plans, which count in the digest of the first one.
    """

    options: ChangeOptions
    report: ChangeReport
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

    def warn_of_unfinished(self, cluster: str) -> None:
        """Report the runs that are unfinished; the command can continue, since it reads the current state."""
        if not self._outcomes:
            self._unfinished = history.unfinished_findings(cluster)
            self.report.warn(*self._unfinished)

    def limit[P: AnyPlan](self, plan: P) -> P:
        """Return a new ``plan`` within what the options and the confirmed plan allow."""
        if self.first_plan:
            # This is a later round of the command, and the user has confirmed only the first plan.
            plan = _limit_to_confirmed_hosts(plan, self.first_plan)
        return plan.model_copy(update={"allow_untested": self.options.allow_untested})

    def check(self, session: Runner, plan: AnyPlan) -> Proposal:
        """Check a new ``plan``, and return it with all its findings."""
        plan = _with_inventory_mode(session, plan)
        installer_tracker, committer = self.check_inventory(session, plan)
        plan = plan.with_warnings(*_check_running_workers(session, plan))
        installer_update = self._check_plan(session, plan, installer_tracker)
        self._predict_admission(session, plan)
        proposal = Proposal(
            plan,
            has_run=not plan.empty,
            needs_confirmation=not plan.empty,
            installer_update=installer_update,
            installer_tracker=installer_tracker,
            committer=committer,
        )
        return self.propose(session, proposal)

    def check_round(self, session: sessions.Session, plan: Plan) -> list[Finding]:
        """Check one round of a combined plan, before that is confirmed; return further findings for that plan."""
        plan = plan.model_copy(update={"allow_untested": self.options.allow_untested})
        findings = _check_running_workers(session, plan)
        if update := self._check_plan(session, plan, _installer_tracker(session, plan)):
            self._planned_findings += update.findings
        self._predict_admission(session, plan)
        return findings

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
            _check_steps(session, plan)
            if installer_tracker and not plan.empty:
                return installer_tracker.planned()
        except InputError as e:
            will_run = not self.options.plan_only and not plan.empty
            if will_run or isinstance(e, CannotEditError):
                raise
            self.report.warn(Finding.action("plan-cannot-run", e.message, fix=e.hint))
        return None

    def check_resumed(self, session: Runner, plan: AnyPlan) -> Proposal:
        """Check the rest of an earlier run; an empty ``plan`` records that the run is complete."""
        plan = plan.with_warnings(*_check_running_workers(session, plan))
        plan = _with_inventory_mode(session, plan)
        if isinstance(session, sessions.Session) and is_round_of_apply(plan):
            plan = InventoryReview(session).annotate(plan, is_reviewed=self.options.is_reviewed)
        installer_tracker, committer = self.check_inventory(session, plan)
        proposal = Proposal(
            plan, needs_confirmation=not plan.empty, installer_tracker=installer_tracker, committer=committer
        )
        if installer_tracker:
            try:
                proposal = proposal._replace(installer_update=installer_tracker.planned())
            except InputError as e:
                # No reason to leave a change incomplete: the lines for the installer are printed at the end.
                self.report.warn(Finding.note("installer-not-edited", e.message))
        return self.propose(session, proposal)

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

    def propose(self, session: Runner, proposal: Proposal) -> Proposal:
        """Refuse a loss that no option accepts; return ``proposal`` as it is to be shown, and report its digest."""
        refuse(of_kind(proposal.plan.findings, FindingKind.loss))
        if isinstance(session, sessions.Session) and not proposal.plan.empty:
            proposal = proposal._replace(plan=proposal.plan.with_warnings(*node_variables.describe(session)))
        self.report_digest(session, proposal)
        if proposal.installer_update:
            self._planned_findings += proposal.installer_update.findings
        return proposal

    def report_digest(self, session: Runner, proposal: Proposal) -> None:
        """Put the digest of the command's first plan into the report, if --plan or --expect was given.

        The digest is a hash that --plan prints; users pass it to --expect to run only the plan that they reviewed.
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
            self._confirmed = None
        else:
            self.report.digest = PlanDigest(digest, is_expected=is_expected, is_for_review=self.options.plan_only)

    def _digest_of(self, session: Runner, proposal: Proposal) -> str:
        """Return the digest of the proposed plan; it also covers the identities of its hosts and scaler's version."""
        plan = proposal.plan
        facts = read_identities(session, plan) | {"scaler": __version__, "actions": proposal.actions}
        if isinstance(plan, Plan) and plan.candidates:
            # Later plans may use the candidates without another confirmation, so their options count too.
            facts |= {"later options": self.later_options, "prepare": self.options.prepare}
        return digest_of(session.cluster, plan, facts)

    def must_be_expected(self, session: Runner, proposal: Proposal) -> None:
        """Raise PlanChangedError if the reported digest of ``proposal`` is not the one that --expect names."""
        expected = self.options.expect
        digest = self.report.digest
        if expected and digest and not digest.is_expected:
            self.report.warn(*proposal.plan.findings)
            raise _plan_changed_error(session.name, proposal, digest.value, expected)

    def is_confirmed(self, proposal: Proposal) -> bool:
        """Return whether the command has planned again, with the result that the user has confirmed."""
        # Compare the actions too: they say what a rollback does, whose plan has no steps of its own.
        return (proposal.plan, proposal.actions) == self._confirmed

    def needs_confirmation(self, proposal: Proposal) -> bool:
        """Return whether ``proposal`` is the command's first plan, is going to run, and is not confirmed yet."""
        is_later_plan = self.first_plan is not None
        if self.options.plan_only or is_later_plan:
            return False
        return proposal.needs_confirmation and not self.is_confirmed(proposal)

    def findings_of(self, proposal: Proposal) -> list[Finding]:
        """Return the findings for a person who reviews ``proposal``."""
        return [*proposal.plan.findings, *self._planned_findings]

    def set_confirmed(self, proposal: Proposal) -> None:
        """Record that the user has confirmed ``proposal``."""
        self._confirmed = (proposal.plan, proposal.actions)
        self.report.confirmed_plan = proposal.plan

    def report_plan(self, proposal: Proposal) -> None:
        """Report the findings of ``proposal`` that no run is going to report."""
        if not proposal.has_run:
            # The findings of a combined plan's rounds follow when these have run.
            self.report.warn(*proposal.plan.warnings)
        if self.options.plan_only:
            self.report.warn(*self.findings_of(proposal))
            self.report.installer_update = proposal.installer_update

    def run(self, session: Runner, proposal: Proposal, progress: Observer) -> Outcome | None:
        """Run the confirmed ``proposal``; return None if it has nothing to run."""
        with self.recording(session, proposal) as recorders:
            return self._run(session, proposal.plan, [*recorders, progress]) if proposal.has_run else None

    @contextmanager
    def recording(self, session: Runner, proposal: Proposal) -> Iterator[list[Observer]]:
        """Provide the observers for the run of the confirmed ``proposal``; afterwards, store what they recorded."""
        plan = proposal.plan
        _write_node_variables(session, plan)
        try:
            yield [recorder for recorder in (proposal.installer_tracker, proposal.committer) if recorder]
        finally:
            if proposal.installer_tracker:
                self._update_installer(proposal.installer_tracker)
            if proposal.committer:
                self.commit(proposal.committer)
        if self.first_plan is None and isinstance(plan, Plan):
            # On a self-managed cluster (class Plan), later rounds are limited to the hosts of this plan.
            self.first_plan = plan

    def begin_rounds(self, session: sessions.Session, plan: Plan) -> None:
        """Let the rounds of the confirmed combined ``plan`` follow."""
        _write_node_variables(session, plan)
        self.first_plan = plan

    def run_round(
        self, session: sessions.Session, plan: Plan, committer: Committer | None, progress: Observer
    ) -> Outcome:
        """Run one round of the combined plan that was confirmed; the caller commits after the last round."""
        installer_tracker = _installer_tracker(session, plan)
        recorders: list[Observer] = [recorder for recorder in (installer_tracker, committer) if recorder]
        try:
            return self._run(session, plan, [*recorders, progress])
        finally:
            if installer_tracker:
                self._update_installer(installer_tracker)

    def _run(self, session: Runner, plan: AnyPlan, observers: Sequence[Observer]) -> Outcome:
        """Run ``plan``, unless the command was stopped during the last step of its previous run."""
        if self._outcomes and self._outcomes[-1].is_stop_requested:
            raise AbortedError(f"stopped after run {self._outcomes[-1].run}", hint="run the same command again")
        refuse(of_kind(plan.findings, FindingKind.loss))
        if isinstance(session, sessions.Session) and isinstance(plan, Plan):
            outcome = host_plans.run(session, plan, observers)
        else:
            outcome = session.run(plan, observers)
        self.report_run(plan, outcome)
        return outcome

    def report_run(self, plan: AnyPlan, outcome: Outcome) -> None:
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
        self._outcomes.append(outcome)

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


def _check_steps(session: Runner, plan: AnyPlan) -> None:
    """Raise an error if it is already known that a step of ``plan`` cannot succeed."""
    if isinstance(session, sessions.Session) and isinstance(plan, Plan):
        host_plans.check(session, plan)
    elif isinstance(session, CloudSession):
        session.check(plan)


def _write_node_variables(session: Runner, plan: AnyPlan) -> None:
    if isinstance(session, sessions.Session) and isinstance(plan, Plan) and not plan.empty:
        node_variables.write(session, plan)


def _check_running_workers(session: Runner, plan: AnyPlan) -> list[Finding]:
    """Return what ``plan`` means for the running workers, or refuse it, also if new hosts might differ from them."""
    if not (isinstance(session, sessions.Session) and isinstance(plan, Plan)):
        return []
    node_variables.must_be_known(session, plan)
    return [*plan_check.check(session, plan), *running_pods.check(session, plan)]


def _installer_tracker(session: sessions.Session, plan: Plan) -> Tracker | None:
    """Return the observer that updates the inventory of the installer that built the cluster, if there is one."""
    original_installer = installers.tool_of(session.cluster)
    return Tracker(session, plan, original_installer) if original_installer else None


def _with_inventory_mode(session: Runner, plan: AnyPlan) -> AnyPlan:
    """Record in ``plan`` that it was made for the hosts that run, so that a resume or a rollback does the same."""
    if isinstance(session, sessions.Session) and session.cluster.listed:
        return plan.model_copy(update={"applies_inventory": True})
    return plan


def _limit_to_confirmed_hosts[P: AnyPlan](plan: P, confirmed: Plan) -> P:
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
    allowed_dns_nodes = {*confirmed.named_hosts, *confirmed.dns_nodes}
    dns_nodes = tuple(name for name in plan.dns_nodes if name in allowed_dns_nodes)
    limited = plan.with_sources_among(allowed_sources).model_copy(update={"dns_nodes": dns_nodes})
    return cast("P", limited)


def _plan_changed_error(cluster: str, proposal: Proposal, digest: str, expected: str) -> PlanChangedError:
    """Return the error for a plan whose ``digest`` is not the one that --expect names."""
    message = f"the plan for cluster {cluster} has the digest {digest}, not {expected}"
    if proposal.needs_confirmation:
        hint = f"review the new plan and the inventory's changes, then run the same command with --expect {digest}"
    else:
        message += ", and has nothing to do"
        hint = "check the names in the command, and whether the change is done already: scaler runs list"
    return PlanChangedError(f"{message}; nothing was changed", hint=hint)


def user_must_be_able_to_run(plan: AnyPlan) -> None:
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
