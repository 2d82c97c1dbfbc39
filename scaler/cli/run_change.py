"""Provide the stages of a command that changes a cluster: lock, check, show, confirm, run, and print the result."""

from __future__ import annotations

import sys
from contextlib import contextmanager
from functools import cached_property, partial
from typing import Any
lazy from collections.abc import Iterator, Mapping, Sequence

import typer

from scaler.cli.output import streams
from scaler.cli.output.report import Output, Report, reporting
from scaler.errors import AbortedError, GuardError, InputError, PartialError, PreflightError
from scaler.model.findings import Finding
lazy from scaler.access import trust
lazy from scaler.adopt import recheck
lazy from scaler.change import locking
lazy from scaler.change.change import Change, ChangeOptions, Proposal, user_must_be_able_to_run
lazy from scaler.change.locking import PlanAttempt
lazy from scaler.cli import host_keys
lazy from scaler.cli.options import ChangeFlags
lazy from scaler.cli.output import outcome, plan_view, pool_outcome, renewal_notice
lazy from scaler.cli.output.progress import ProgressPrinter
lazy from scaler.cloud.session import CloudSession
lazy from scaler.engine.run import Outcome
lazy from scaler.engine.runner import Runner
lazy from scaler.jobs import limits
lazy from scaler.model.clouds import CloudCluster
lazy from scaler.model.inventory import Cluster, Host
lazy from scaler.model.plans.changes import find_change
lazy from scaler.model.plans.plan import AnyPlan, Plan
lazy from scaler.model.plans.pool_plan import PoolPlan
lazy from scaler.session import inventories
lazy from scaler.session import session as sessions
lazy from scaler.session.session import Session
lazy from scaler.workers.scale import next_spare
lazy from scaler.workers.scale.next_spare import Round
lazy from scaler.workers.scale.rounds import WorkerRounds
lazy from scaler.workers.scale.standby import FAILED_JOINS


@contextmanager
def changing(name: str, flags: ChangeFlags) -> Iterator[ChangeCommand]:
    """Yield the ChangeCommand for the command ``name``; an exception is printed and becomes the exit code."""
    with reporting(name, flags.output, verbose=flags.verbose, reports_commit=flags.commit) as report:
        report.is_plan_only = flags.plan
        yield ChangeCommand(flags, report)


class ChangeCommand:
    """A running command that changes a cluster: its options, its output, and its change.

    ``doing`` is always the command as other users see it in the cluster's lock. A command reads::

        for attempt in command.attempts():
            with attempt, command.locked(doing) as session:
                plan = prepare(session)
                command.carry_out(session, plan)
    """

    def __init__(self, flags: ChangeFlags, report: Report) -> None:
        self.flags = flags
        self.report = report

    @cached_property
    def change(self) -> Change:
        """Return the object that checks and runs plans, set up with this command's options and output."""
        options = ChangeOptions(
            plan_only=self.flags.plan,
            expect=self.flags.expect,
            commit=self.flags.commit,
            prepare=self.flags.prepare,
            allow_untested=self.flags.allow_untested,
            yes=self.flags.yes,
        )
        return Change(options, self.report)

    def attempts(self) -> Iterator[PlanAttempt]:
        """Return the attempts to plan and run: another one follows if a run has changed the cluster in between."""
        return locking.attempts(self.report)

    def read_cluster(self) -> Cluster:
        """Read the inventory of a self-managed cluster; nothing is contacted."""
        self.report.say(f"reading the inventory of {self.flags.cluster}")
        return sessions.read_cluster(self.flags.cluster)

    def offer_host_keys(self, cluster: Cluster, hosts: Sequence[Host]) -> None:
        """Prompt for the SSH host keys of those ``hosts`` that have none yet, if somebody can answer."""
        if self.flags.yes or not host_keys.can_prompt(self.report):
            return
        if presented := trust.fetch_new(cluster, hosts):
            host_keys.prompt(self.report, presented.fingerprints)
            trust.add_confirmed(cluster, presented)

    @contextmanager
    def locked(self, doing: str, cluster: Cluster | None = None, *, is_about_runs: bool = False) -> Iterator[Session]:
        """Lock a self-managed cluster, and provide its session; without ``cluster``, read the inventory first."""
        with locking.self_managed(self.change, cluster or self.read_cluster(), doing) as session:
            if session.cluster.settings.refused_commands:
                session.recheck_refusals_with(recheck.current_obstacles)
            self._warn_of_other_runs(session, is_about_runs=is_about_runs)
            yield session

    @contextmanager
    def locked_managed(
        self, doing: str, cluster: CloudCluster, *, is_about_runs: bool = False
    ) -> Iterator[CloudSession]:
        """Lock a managed cluster, and provide its session."""
        with locking.managed(self.change, cluster, doing) as session:
            self._warn_of_other_runs(session, is_about_runs=is_about_runs)
            yield session

    def _warn_of_other_runs(self, session: Runner, *, is_about_runs: bool) -> None:
        """Warn of the runs of other machines, and of unfinished runs unless these are the command's subject."""
        if not is_about_runs:
            self.change.warn_of_unfinished(session.name)
        locking.warn_of_other_machines(self.change, session)

    def carry_out(self, session: Session, plan: Plan, refused: Mapping[str, str] | None = None) -> None:
        """Perform ``plan``, and report the outcome; ``refused`` has the reason for each host that is left out."""
        run = self.perform(session, plan)
        self.report_run(session.cluster, plan, run, dict(refused or {}))

    def carry_out_managed(self, session: CloudSession, plan: PoolPlan) -> None:
        """Perform the ``plan`` of a managed cluster, and report the outcome."""
        run = self.perform(session, plan)
        error = None if self.flags.plan else pool_outcome.error_of(plan, run)
        data = pool_outcome.data(plan, run)
        data["cloud"] = session.cluster.settings.model_dump(include={"kind", "region", "cluster_id"})
        self.report.result(data, partial(outcome.show, run, verbose=self.flags.verbose), error)

    def perform(self, session: Runner, plan: AnyPlan) -> Outcome | None:
        """Check, show, confirm and run a new ``plan``; return None for an empty plan or --plan."""
        plan = self.change.limit(plan)
        # If a scheduled job runs the command, this refuses a plan that exceeds the job's limits.
        limits.must_allow(session, plan)
        proposal = self.change.check(session, plan)
        self.show(session, proposal)
        if not self.confirm(session, proposal):
            return None
        return self.change.run(session, proposal, self.progress_printer())

    def must_show(self, proposal: Proposal) -> bool:
        """Return whether the output is for people, and they have not confirmed ``proposal`` already."""
        return self.flags.output is Output.text and not self.change.is_confirmed(proposal)

    def show(self, session: Runner, proposal: Proposal) -> None:
        """Print the steps of the plan for people."""
        if self.must_show(proposal):
            plan_view.show(proposal.plan, session.cluster, verbose=self.flags.verbose)

    def confirm(self, session: Runner, proposal: Proposal) -> bool:
        """Raise an error unless --expect and the user accept the plan that was shown; return False with --plan."""
        self.change.must_be_expected(session, proposal)
        if self.change.needs_confirmation(proposal):
            user_must_be_able_to_run(proposal.plan)
            confirm(self.report, self.change.findings_of(proposal), yes=self.flags.yes)
            self.change.set_confirmed(proposal)
        self.change.report_plan(proposal)
        return not self.flags.plan

    def progress_printer(self) -> ProgressPrinter:
        """Return the observer that prints the progress of one run."""
        return ProgressPrinter(self.report)

    def recover_api(self, session: Session, change: str) -> bool:
        """Bring the API back if an interrupted run of ``change`` has left it down; return whether to continue.

        Otherwise the recovery is reported as the command's result.
        """
        find_recovery = find_change(change, of_pools=False).recovers_api
        plan = find_recovery()(session, progress=self.report.say) if find_recovery else None
        if plan is None:
            return True
        run = self.perform(session, plan)
        if run is None or run.failed:
            self.report.result(outcome.data(plan, run, {}), lambda: outcome.show(run), outcome.error(run, {}))
            return False
        # The change needs its own confirmation, and may change hosts that the recovery did not name.
        self.change.first_plan = None
        session.begin_planning()
        return True

    def report_rounds(self, rounds: WorkerRounds) -> None:
        """Print the runs of all ``rounds`` as the command's result."""
        _, last_run = rounds.done[-1]
        error = rounds.error or outcome.error(last_run, {})
        data = _combine_rounds(rounds.done)
        for name in data["removed"]:
            if why := data["failed"].pop(name, ""):
                self.report.warn(Finding.note("host-replaced", f"{name} is replaced: {why}"))
        has_run = any(run for _, run in rounds.done)
        # The exit code of a refusal would say that nothing was changed.
        is_refused_late = has_run and isinstance(error, PreflightError | GuardError | InputError)
        if error and (data["removed"] or data["rebooted"] or is_refused_late) and not isinstance(error, AbortedError):
            error = error.recast(PartialError)

        def show() -> None:
            for _, run in rounds.done:
                outcome.show(run, verbose=self.flags.verbose)
            if not data["plan"]["steps"] and not data["plan"]["warnings"]:
                typer.echo("no worker needs it: nothing to do")

        self.report.result(data, show, error)

    def report_run(self, cluster: Cluster, plan: Plan, run: Outcome | None, refused: dict[str, str]) -> None:
        """Print the command's result, and the date by which certificates must be renewed, if there is one.

        ``run`` is None if nothing was run. ``refused`` has the reason for each host that the plan leaves out.
        """
        plan_only = self.flags.plan
        error = None if plan_only else outcome.error(run, refused)
        earliest_expiry = renewal_notice.earliest_expiry(cluster, run)
        data = outcome.data(plan, run, refused)
        if earliest_expiry:
            data["renew_before"] = earliest_expiry.isoformat()
            self.report.warn(renewal_notice.finding(cluster, earliest_expiry))
        show = partial(outcome.show, run, verbose=self.flags.verbose, lost=hosts_lost_in_maintenance(plan))
        # The output format decides: ``data`` is for programs, ``show`` prints text for people.
        self.report.result(data, show, error)


def hosts_lost_in_maintenance(plan: Plan) -> list[str]:
    """Return the hosts that a maintenance plan removes, which it does only if they are permanently lost."""
    if plan.kind.effect != "maintenance":
        return []
    return [host.name for host in plan.leaving]


def require_managed(cluster: str) -> CloudCluster:
    """Return the managed cluster of that name; raises InputError where it is a self-managed one."""
    if managed := inventories.read_managed(cluster):
        return managed
    known = sessions.read_cluster(cluster)
    raise InputError(
        f"cluster {known.name} is of kind binary: its pools are defined in its inventory",
        hint=f"write 'pools' in {known.directory}/group_vars/all.yml; set the size of one: "
        "scaler scale --pool POOL --to SIZE",
    )


def confirm(report: Report, planned: Sequence[Finding] = (), *, yes: bool) -> None:
    """Prompt for confirmation, below the ``planned`` findings; without a terminal, only --yes confirms."""
    if yes:
        return
    if not sys.stdin.isatty() or report.output is not Output.text or not streams.has_reader():
        raise InputError(
            "cannot prompt for confirmation: not a terminal (use --yes)", hint="see what would be done with --plan"
        )
    report.preview(planned)
    if not typer.confirm("Do this?"):
        raise AbortedError("aborted")


def _combine_rounds(rounds: Sequence[Round]) -> dict[str, Any]:
    """Return one result for programs: that of the last run, with the hosts of all runs."""
    first_plan, _ = rounds[0]
    results = [outcome.data(plan, run, {}) for plan, run in rounds if run]
    data = _merge_results(results or [outcome.data(first_plan, None, {})])
    failed_joins: list[str] = []
    for _, run in rounds:
        failed_joins += next_spare.failed_joins(run)
    if failed_joins:
        data["measures"] = {**data["measures"], FAILED_JOINS: failed_joins}
    if first_plan.candidates:
        data["plan"] |= first_plan.model_dump(mode="json", include={"candidates"})
    return data


def _merge_results(results: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """Return the last of ``results``, with the hosts of all."""
    merged = dict(results[-1])
    merged["changed"] = any(result["changed"] for result in results)
    for key in ("added", "removed", "rebooted"):
        merged[key] = []
        for result in results:
            merged[key] += result.get(key, ())
    merged["failed"] = {}
    for result in results:
        merged["failed"] |= result["failed"]
    return merged
