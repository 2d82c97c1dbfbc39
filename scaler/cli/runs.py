"""``scaler runs`` and ``scaler unlock``: show, resume and roll back runs, and release the lease of one that died."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.flag_groups import Without
from scaler.cli.options import (
    BasicChangeFlags,
    ChangeFlags,
    ClusterFlags,
    InventoryChangeFlags,
    PlanOnly,
    Yes,
    command_group,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import ChangeCommand, changing, confirm, hosts_lost_in_maintenance
from scaler.errors import InputError
from scaler.model.findings import Finding
lazy from scaler.access import any_session
lazy from scaler.change.change import Proposal
lazy from scaler.change.locking import read_runs
lazy from scaler.cli import growth
lazy from scaler.cli.output import hints, outcome, plan_view, pool_outcome, run_report, runs_view
lazy from scaler.cli.output.report import Report
lazy from scaler.cloud import resume as cloud_runs
lazy from scaler.cloud import rollback as cloud_rollback
lazy from scaler.cloud.session import CloudSession
lazy from scaler.engine import history, lock
lazy from scaler.engine import prune as engine_prune
lazy from scaler.engine.journal import state_dir
lazy from scaler.engine.lock import locked
lazy from scaler.engine.run import Outcome
lazy from scaler.engine.run_summary import Run
lazy from scaler.model import durations
lazy from scaler.model.clouds import CloudCluster
lazy from scaler.model.plans.plan import Plan
lazy from scaler.model.plans.pool_plan import PoolPlan
lazy from scaler.runs import abandon as abandoning
lazy from scaler.runs import resume as host_runs
lazy from scaler.runs import rollback as host_rollback
lazy from scaler.runs import stop as stopping
lazy from scaler.runs import unlock as unlocking
lazy from scaler.session import inventories
lazy from scaler.session import session as sessions
lazy from scaler.session.session import Session

_RUN = "A run's name, a unique prefix of it, or 'last' for the newest run"
RunName = Annotated[str, typer.Argument(metavar="RUN", help=f"{_RUN}.", autocompletion=names.runs)]
Html = Annotated[
    Path | None, typer.Option(metavar="FILE", help="Write a report with a timeline to this file, for a browser.")
]
Local = Annotated[bool, typer.Option("--local", help="Do not contact the cluster: only what this machine knows.")]

_UNLOCK = """Examples:

scaler unlock --cluster prod

scaler unlock --i-checked --cluster prod"""

commands = command_group("runs", "List, stop, resume, roll back, abandon and prune runs.")


@commands.command("list", epilog="Example: scaler runs list --cluster prod --unfinished")
def list_runs(
    *,
    unfinished: Annotated[
        bool, typer.Option("--unfinished", help="Only unfinished runs that no later run took over.")
    ] = False,
    count: Annotated[
        int | None, typer.Option(min=1, metavar="N", help="Only the newest N runs; by default all.")
    ] = None,
    local: Local = False,
    flags: ClusterFlags,
) -> None:
    """List the runs on a cluster, the newest first.

    The runs of other machines are read from the cluster's API. If that does not answer, the list has what this machine
    knows.
    """
    with reporting("runs list", flags.output) as report:
        name, all_runs = _read_runs(report, flags.cluster, local=local)
        known = history.History(all_runs)
        matching = (known.unfinished() if unfinished else all_runs)[::-1]
        listed = matching[:count]
        data = {"runs": [runs_view.data(run, known) for run in listed], "warnings": []}
        if flags.output is Output.text and any(known.is_unfinished(run) for run in matching[len(listed) :]):
            fix = "see scaler runs list --unfinished"
            report.warn(Finding.action("run-unfinished", "an older run is unfinished", fix=fix))
        report.result(data, lambda: runs_view.show_list(name, listed, known))


@commands.command(epilog="Example: scaler runs show last --cluster prod --html report.html")
def show(*, run: RunName, html: Html = None, local: Local = False, flags: ClusterFlags) -> None:
    """Show a run: its plan, events, errors and next step.

    The run of another machine is read from the cluster's API.
    """
    with reporting("runs show", flags.output) as report:
        name, all_runs = _read_runs(report, flags.cluster, local=local)
        found, known = history.find(all_runs, run), history.History(all_runs)
        runs_view.learn_secrets(found)
        data = {} if flags.output is Output.text else runs_view.details(found, known)
        if html:
            run_report.write(html, name, found, known)
            report.result({**data, "html": str(html)}, lambda: report.say(f"report of run {found.name}: {html}"))
        else:
            report.result(data, lambda: runs_view.show(found, known))


def _read_runs(report: Report, cluster: str, *, local: bool) -> tuple[str, list[Run]]:
    """Return the name of a cluster and its runs."""
    known = sessions.read_any(cluster)
    if local:
        return known.name, history.runs(known.name)
    with any_session.any_opened(known) as session:
        return known.name, read_runs(report, session)


@commands.command(epilog="Example: scaler runs resume --cluster prod")
def resume(
    *,
    run: Annotated[
        str, typer.Argument(metavar="[RUN]", help=f"{_RUN}; by default the unfinished one.", autocompletion=names.runs)
    ] = "",
    flags: Annotated[ChangeFlags, Without("prepare")],
) -> None:
    """Resume an unfinished run, of this or of another machine.

    Read the cluster's state, plan what is missing, and do that as a new run. The exit codes are those of the
    original command.
    """
    with changing("runs resume", flags) as command:
        for attempt in command.attempts():
            with attempt, _locked(command, f"runs resume {run}".rstrip()) as session:
                run = _pinned(command.report, session, run)
                _resume_run(command, session, run)


def _pinned(report: Report, session: Session | CloudSession, run: str) -> str:
    """Return the name of the run for the word ``last``: a command that begins again must stay with the same run."""
    return history.find(read_runs(report, session), run).name if run == history.LAST else run


def _locked(command: ChangeCommand, doing: str) -> AbstractContextManager[Session | CloudSession]:
    """Read the inventory of a cluster of any kind, and return what locks it and provides its session."""
    cluster = sessions.read_any(command.flags.cluster)
    if isinstance(cluster, CloudCluster):
        return command.locked_managed(doing, cluster, is_about_runs=True)
    return command.locked(doing, cluster, is_about_runs=True)


def _resume_run(command: ChangeCommand, session: Session | CloudSession, name: str) -> None:
    """Plan the missing steps of run ``name``, or of the unfinished run, and perform them as a new run."""
    report = command.report
    all_runs = read_runs(report, session)
    old_run = host_runs.find_resumable(all_runs, name)
    report.say(f"run {old_run.name}: {old_run.change} {' '.join(old_run.hosts)}, {old_run.status}")
    old_plan = old_run.must_be_understood()
    plan: Plan | PoolPlan
    if isinstance(session, Session):
        if old_plan.kind.recovers_api and not command.recover_api(session, old_plan.change):
            return
        if isinstance(old_plan, Plan) and (old_plan.final_endpoint or old_plan.kind.precedes_join):
            plan_rest = partial(host_runs.plan_resume, run=old_run, all_runs=all_runs, progress=report.say)
            growth.resume(command, session, old_plan, plan_rest)
            return
        plan = host_runs.plan_resume(session, old_run, all_runs, progress=report.say)
    else:
        plan = cloud_runs.plan_resume(session, old_run, all_runs, progress=report.say)
    allow_untested = command.flags.allow_untested or old_plan.allow_untested
    plan = plan.model_copy(update={"allow_untested": allow_untested})
    proposal = command.change.check_resumed(session, plan)
    command.show(session, proposal)
    new_run = None
    if command.confirm(session, proposal):
        new_run = command.change.run(session, proposal, command.progress_printer())
    if plan.empty:
        report.say(f"nothing of run {old_run.name} is missing")
    if isinstance(session, Session) and session.cluster.listed:
        fix = "for the others, with --prune if hosts are to leave: scaler apply"
        report.warn(Finding.action("rounds-left", "only this round is resumed", fix=fix))
    _report_resumed(report, plan, new_run)


def _report_resumed(report: Report, plan: Plan | PoolPlan, run: Outcome | None) -> None:
    """Print the result of a resumed change of hosts, or of pools."""
    lost = hosts_lost_in_maintenance(plan) if isinstance(plan, Plan) else []
    show = partial(outcome.show, run, lost=lost)
    if isinstance(plan, Plan):
        report.result(outcome.data(plan, run, {}), show, outcome.error(run, {}))
    else:
        report.result(pool_outcome.data(plan, run), show, pool_outcome.error_of(plan, run))


@commands.command(epilog="Example: scaler runs rollback 20260301-020000-1f3c --cluster prod")
def rollback(*, run: RunName, flags: InventoryChangeFlags) -> None:
    """Roll back what a run did, and nothing else.

    A host that joined, votes in etcd, runs pods or belongs to another run is not changed. On a managed cluster, roll
    back an unfinished pool replace, replace-node, or removal of nodes.

    Exit code 0: everything is rolled back. 2: some hosts are not. 9: none is.
    """
    with changing("runs rollback", flags) as command:
        doing = f"runs rollback {run}"
        managed = inventories.read_managed(flags.cluster)
        for attempt in command.attempts():
            if managed:
                with attempt, command.locked_managed(doing, managed) as cloud_session:
                    run = _pinned(command.report, cloud_session, run)
                    plan = cloud_rollback.prepare(cloud_session, name=run)
                    command.carry_out_managed(cloud_session, plan)
            else:
                with (
                    attempt,
                    command.locked(doing, sessions.read_cluster(flags.cluster), is_about_runs=True) as session,
                ):
                    run = _pinned(command.report, session, run)
                    _roll_back_hosts(command, session, run)


def _roll_back_hosts(command: ChangeCommand, session: Session, name: str) -> None:
    """Plan, confirm and perform the rollback of run ``name`` on a self-managed cluster, and print the result."""
    change = command.change
    all_runs = read_runs(command.report, session)
    old_run = history.find(all_runs, name)
    prepared = host_rollback.prepare(session, old_run, all_runs, progress=command.report.say)
    installer_tracker, committer = change.check_inventory(session, prepared.plan)
    proposal = Proposal(
        prepared.plan,
        needs_confirmation=bool(prepared.rolled_back),
        actions={"undo": prepared.begun, "keep": set(prepared.keeps)},
        installer_tracker=installer_tracker,
        committer=committer,
    )
    proposal = change.propose(session, proposal)
    if command.must_show(proposal):
        plan_view.show_rollback(prepared, session.cluster, verbose=command.flags.verbose)
    outcome = None
    if command.confirm(session, proposal):
        with change.recording(session, proposal) as recorders:
            outcome = host_rollback.roll_back(session, prepared, [*recorders, command.progress_printer()])
            change.report_run(proposal.plan, outcome)
    error = runs_view.rollback_error(old_run, history.History(all_runs), outcome)
    data = runs_view.rollback_data(prepared, outcome)
    command.report.result(data, partial(runs_view.show_rolled_back, outcome), error)


@commands.command(epilog="Example: scaler runs stop 20260301-020000-1f3c --cluster prod")
def stop(*, run: RunName, flags: ClusterFlags) -> None:
    """Stop a run on any machine, as Ctrl-C does.

    The run ends after its current step, or at its next poll if it waits for a cloud. Nothing is rolled back, and you
    can resume it. Its job ends too, without a retry.

    Exit code 0: the run has ended. 3: it is not running. 6: it has not ended within five minutes.
    """
    with reporting("runs stop", flags.output) as report:
        with any_session.any_opened(sessions.read_any(flags.cluster)) as session:
            holder = stopping.find(session, _pinned(report, session, run))
            report.say(f"stopping {holder.sentence}")
            stopping.stop(session, holder)
        message = f"run {holder.run} has ended; see what is left to do: scaler runs show {holder.run}"
        data = {"run": holder.run, "holder": holder.model_dump(mode="json")}
        report.result(data, lambda: typer.echo(hints.add_cluster_option(message)))


@commands.command(epilog="Example: scaler runs abandon 20260301-020000-1f3c --cluster prod")
def abandon(*, run: RunName, flags: Annotated[BasicChangeFlags, Without("verbose")]) -> None:
    """Give up a run that can be neither finished nor rolled back.

    Nodes that it took out of service get their DaemonSets and traffic back if they work. All else stays as it is, and
    the plan says what each host still needs. The run is no longer unfinished, for all machines, so it blocks no job.

    Exit code 0: the run is given up. 3: it is not unfinished. 5: it would leave an etcd member behind.
    """
    with changing("runs abandon", flags) as command:
        for attempt in command.attempts():
            with attempt, _locked(command, f"runs abandon {run}") as session:
                run = _pinned(command.report, session, run)
                all_runs = read_runs(command.report, session)
                ready = abandoning.prepare(session, history.find(all_runs, run), all_runs)
                actions = {"hosts": {each.subject for each in ready.plan.findings}, "cordoned": ready.cordoned}
                proposal = command.change.propose(session, Proposal(ready.plan, actions=actions))
                if command.must_show(proposal):
                    runs_view.show_abandonment(ready)
                outcome = None
                if command.confirm(session, proposal):
                    outcome = abandoning.abandon(session, ready, [command.progress_printer()])
                    command.change.report_run(proposal.plan, outcome)
                show = partial(runs_view.show_abandoned, ready, outcome)
                command.report.result(runs_view.abandonment_data(ready, outcome), show)


@commands.command(epilog="Example: scaler runs prune --cluster prod --older-than 90d --keep 100")
def prune(
    *,
    older_than: Annotated[
        str | None, typer.Option(metavar="DURATION", help="Only runs that ended longer ago than this, like 90d.")
    ] = None,
    keep: Annotated[int | None, typer.Option(min=0, metavar="N", help="Keep the newest N runs.")] = None,
    plan: PlanOnly = False,
    yes: Yes = False,
    flags: ClusterFlags,
) -> None:
    """Delete the journals of old finished runs on this machine.

    With both --older-than and --keep, a run is deleted only if both allow it. The newest run, unfinished runs, and the
    runs that a remaining run needs for a resume or a rollback are always kept. Nothing is contacted.
    """
    with reporting("runs prune", flags.output) as report:
        if older_than is None and keep is None:
            raise InputError(
                "--older-than or --keep is required", hint="for example: scaler runs prune --older-than 90d --plan"
            )
        before = None
        if older_than is not None:
            if older_than.isdigit():
                raise InputError(f"--older-than {older_than}: has no unit", hint=f"for days, write {older_than}d")
            now = datetime.now(UTC)
            before = now - timedelta(seconds=min(durations.of_option("--older-than", older_than), now.timestamp()))
        name = sessions.read_any(flags.cluster).name
        with nullcontext() if plan else lock.locked(name, "runs prune"):
            pruning = engine_prune.choose(history.runs(name), ended_before=before, keep=keep or 0)
            if flags.output is Output.text:
                runs_view.show_pruning(name, pruning)
            deleted = bool(pruning.delete) and not plan
            if deleted:
                confirm(report, yes=yes)
                engine_prune.forget(name, pruning.delete)
        data = runs_view.pruning_data(pruning, deleted=deleted)
        report.result(data, partial(runs_view.show_pruned, pruning, deleted=deleted))


def unlock(
    *,
    i_checked: Annotated[
        bool,
        typer.Option(
            "--i-checked", help="Confirm that no command changes the cluster any more, and release the lease."
        ),
    ] = False,
    flags: ClusterFlags,
) -> None:
    """Show who holds a cluster's locks. With --i-checked, release the lease of a run that died.

    A lease that is still renewed is never released. An expired one is watched for its whole duration first.
    """
    with reporting("unlock", flags.output) as report:
        known = sessions.read_any(flags.cluster)
        with any_session.any_opened(known) as session:
            found = unlocking.inspect(session)
            removed = bool(i_checked and found.lease)
            if i_checked and found.lease:
                with locked(known.name, "unlock"):
                    unlocking.remove(session, found.lease, report.say)
            now = session.clock.now()
            lock = found.lock.sentence if found.lock else f"none in {state_dir() / known.name}"
            lease = found.lease.describe(now) if found.lease else "none"
            lines = [f"lock on this machine: {lock}", f"lease in the cluster: {lease}"]
            lines += [f"reserved pool {', '.join(each.pools)}: {each.holder.sentence}" for each in found.reservations]
            lines += ["the lease was released"] if removed else []
            data: dict[str, object] = {
                "lock": found.lock.model_dump(mode="json") if found.lock else None,
                "lease": found.lease.model_dump(mode="json", exclude={"version"}) if found.lease else None,
                "removed": removed,
            }
            if found.reservations:
                data["reservations"] = [each.model_dump(mode="json") for each in found.reservations]
            report.result(data, lambda: typer.echo("\n".join(lines)))


def register(app: typer.Typer) -> None:
    """Add the command that is not in the group."""
    app.command("unlock", epilog=_UNLOCK)(unlock)
