"""Connect a change to the terminal: print its plan, prompt for confirmation, and print its result."""

from __future__ import annotations

import sys
from contextlib import contextmanager
from functools import cached_property, partial
from typing import TYPE_CHECKING, Any

import typer

from scaler.cli.output import streams
from scaler.cli.output.report import Output, Report, reporting
from scaler.errors import AbortedError, GuardError, InputError, PartialError, PreflightError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from scaler.app.change import Change, Proposal, Round
    from scaler.app.session import Session
    from scaler.cli.options import ChangeFlags
    from scaler.cloud.session import CloudSession
    from scaler.engine.run import Outcome
    from scaler.engine.runner import Runner
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import Plan
    from scaler.plan.pool_plan import PoolPlan


@contextmanager
def changing(name: str, flags: ChangeFlags) -> Iterator[ChangeCommand]:
    """Yield the ChangeCommand for the command ``name``; an exception is printed and becomes the exit code."""
    with reporting(name, flags.output, verbose=flags.verbose, reports_commit=flags.commit) as report:
        report.is_plan_only = flags.plan
        yield ChangeCommand(flags, report)


def _current_refusal(session: Session, command: str, *, dead: bool) -> str | None:
    from scaler.adopt.recheck import current_refusal

    return current_refusal(session, command, dead=dead)


class ChangeCommand:
    """A running command that changes a cluster: its options, its output, and its change.

    ``doing`` is always the command as other users see it in the cluster's lock.
    """

    def __init__(self, flags: ChangeFlags, report: Report) -> None:
        self.flags = flags
        self.report = report

    @cached_property
    def change(self) -> Change:
        """Return the object that locks, checks and runs plans, set up with this command's options and output."""
        from scaler.app.change import Change, ChangeOptions
        from scaler.cli import host_keys
        from scaler.cli.output.progress import ProgressPrinter
        from scaler.jobs import limits

        options = ChangeOptions(
            plan_only=self.flags.plan,
            expect=self.flags.expect,
            commit=self.flags.commit,
            prepare=self.flags.prepare,
            allow_untested=self.flags.allow_untested,
            yes=self.flags.yes,
        )
        return Change(
            options,
            self.report,
            show=self._print_plan,
            confirm=partial(confirm, self.report, yes=self.flags.yes),
            new_observer=partial(ProgressPrinter, self.report),
            # If a scheduled job runs the command, this refuses a plan that exceeds the job's limits.
            must_allow=limits.must_allow,
            current_refusal=_current_refusal,
            accept_host_keys=None if self.flags.yes else host_keys.prompt_for(self.report),
        )

    def change_hosts(self, doing: str, prepare: Callable[[Session], Plan]) -> None:
        """Plan a change of a self-managed cluster with ``prepare``, and carry it out."""
        self.change.on_hosts(self.flags.cluster, doing, lambda session: self.carry_out(session, prepare(session)))

    def change_pools(self, cluster: CloudCluster, doing: str, prepare: Callable[[CloudSession], PoolPlan]) -> None:
        """Plan a change of a managed cluster with ``prepare``, and carry it out."""
        from scaler.cli.output import outcome, pool_outcome

        def plan_and_run(session: CloudSession) -> None:
            plan = prepare(session)
            run = self.change.perform(session, plan)
            error = None if self.flags.plan else pool_outcome.error_of(plan, run)
            data = pool_outcome.data(plan, run)
            data["cloud"] = cluster.settings.model_dump(include={"kind", "region", "cluster_id"})
            self.report.result(data, partial(outcome.show, run, verbose=self.flags.verbose), error)

        self.change.in_cloud(cluster, doing, plan_and_run)

    def change_in_rounds(self, doing: str, prepare: Callable[[Session, Sequence[Plan]], Plan], options: object) -> None:
        """Carry out the plans of ``prepare``, which plans with ``options``, and report all runs as one result."""
        from scaler.cli.output import outcome

        rounds, error = self.change.in_rounds(self.flags.cluster, doing, prepare, options)
        _, last_run = rounds[-1]
        error = error or outcome.error(last_run, {})
        data = _combine_rounds(rounds)
        for name in data["removed"]:
            if why := data["failed"].pop(name, ""):
                self.report.warn(Finding.note("host-replaced", f"{name} is replaced: {why}"))
        has_run = any(run for _, run in rounds)
        # The exit code of a refusal would say that nothing was changed.
        is_refused_late = has_run and isinstance(error, PreflightError | GuardError | InputError)
        if error and (data["removed"] or data["rebooted"] or is_refused_late) and not isinstance(error, AbortedError):
            error = error.recast(PartialError)

        def show() -> None:
            for _, run in rounds:
                outcome.show(run, verbose=self.flags.verbose)
            if not data["plan"]["steps"] and not data["plan"]["warnings"]:
                typer.echo("no worker needs it: nothing to do")

        self.report.result(data, show, error)

    def change_with_spares(
        self, doing: str, prepare: Callable[[Session, Sequence[Round]], Plan], options: object
    ) -> None:
        """Carry out the plan of ``prepare``, and its next plan if a host fails to join; report all runs as one."""
        inventories: list[Cluster] = []

        def next_plan(session: Session, rounds: Sequence[Round]) -> Plan:
            inventories.append(session.cluster)
            return prepare(session, rounds)

        plans, run = self.change.with_spares(self.flags.cluster, doing, next_plan, options)
        last_plan = plans[-1].model_copy(update={"candidates": plans[0].candidates})
        self._report_run(inventories[-1], last_plan, run, {})

    def carry_out(self, session: Session, plan: Plan, refused: Mapping[str, str] | None = None) -> None:
        """Perform ``plan``, and report the outcome; ``refused`` has the reason for each host that is left out."""
        run = self.change.perform(session, plan)
        self._report_run(session.cluster, plan, run, dict(refused or {}))

    def recover_api(self, session: Session, change: str) -> bool:
        """Bring the API back if an interrupted run of ``change`` has left it down; return whether to continue.

        Otherwise the recovery is reported as the command's result.
        """
        from scaler.cli.output import outcome
        from scaler.plan.changes import find_change

        find_recovery = find_change(change, of_pools=False).recovers_api
        plan = find_recovery()(session, progress=self.report.say) if find_recovery else None
        if plan is None:
            return True
        run = self.change.perform(session, plan)
        if run is None or run.failed:
            self.report.result(outcome.data(plan, run, {}), lambda: outcome.show(run), outcome.error(run, {}))
            return False
        # The change needs its own confirmation, and may change hosts that the recovery did not name.
        self.change.first_plan = None
        session.begin_planning()
        return True

    def _print_plan(self, session: Runner, proposal: Proposal) -> None:
        """Print the plan for people."""
        from scaler.cli.output import plan_view

        if self.flags.output is not Output.text:
            return
        # A plan without steps of its own, like a rollback, cannot use the default view.
        custom_printer = proposal.custom_printer
        if custom_printer:
            custom_printer()
        else:
            plan_view.show(proposal.plan, session.cluster, verbose=self.flags.verbose)

    def _report_run(self, cluster: Cluster, plan: Plan, run: Outcome | None, refused: dict[str, str]) -> None:
        """Print the command's result, and the date by which certificates must be renewed, if there is one.

        ``run`` is None if nothing was run. ``refused`` has the reason for each host that the plan leaves out.
        """
        from scaler.cli.output import outcome, renewal_notice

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
    from scaler.app.inventories import read_managed
    from scaler.app.session import read_cluster

    if managed := read_managed(cluster):
        return managed
    known = read_cluster(cluster)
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
    from scaler.app.workers import next_spare
    from scaler.cli.output import outcome
    from scaler.plan.standby import FAILED_JOINS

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
