"""``scaler runs`` and ``scaler unlock``: show, resume and roll back runs, and release the lease of one that died."""

from __future__ import annotations

from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from scaler.cli import names
from scaler.cli.options import AllowUntested, Cluster, Commit, Expect, Format, PlanOnly, Verbose, Yes, command_group
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import change_of, change_pools, confirm
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.app.session import Session
    from scaler.cli.output.report import Report
    from scaler.cloud.session import CloudSession
    from scaler.engine import history
    from scaler.engine.runner import Runner

Run = Annotated[
    str, typer.Argument(metavar="RUN", help="A run's name, or a unique prefix of it.", autocompletion=names.runs)
]
Html = Annotated[
    Path | None, typer.Option(metavar="FILE", help="Write a report with a timeline to this file, for a browser.")
]
Local = Annotated[bool, typer.Option("--local", help="Do not contact the cluster: only what this machine knows.")]

_UNLOCK = """Examples:

scaler unlock --cluster prod

scaler unlock --i-checked --cluster prod"""

commands = command_group("runs", "List, resume, roll back, give up and prune runs.")


@commands.command("list", epilog="Example: scaler runs list --cluster prod --unfinished")
def list_runs(
    cluster: Cluster,
    unfinished: Annotated[
        bool, typer.Option("--unfinished", help="Only unfinished runs that no later run took over.")
    ] = False,
    count: Annotated[
        int | None, typer.Option(min=1, metavar="N", help="Only the newest N runs; by default all.")
    ] = None,
    local: Local = False,
    output: Format = Output.text,
) -> None:
    """List the runs on a cluster, the newest first.

    The runs of other machines are read from the cluster's API. If that does not answer, the list has what this machine
    knows.
    """
    with reporting("runs list", output) as report:
        from scaler.cli.output import runs_view
        from scaler.engine import history

        name, all_runs = _read_runs(report, cluster, local=local)
        known = history.History(all_runs)
        matching = (known.unfinished() if unfinished else all_runs)[::-1]
        listed = matching[:count]
        data = {"runs": [runs_view.data(run, known) for run in listed], "warnings": []}
        report.result(data, lambda: runs_view.show_list(name, listed, known))
        if output is Output.text and any(known.is_unfinished(run) for run in matching[len(listed) :]):
            report.warn("an older run is unfinished: scaler runs list --unfinished")


@commands.command(epilog="Example: scaler runs show 20260301-0200 --cluster prod --html report.html")
def show(run: Run, cluster: Cluster, html: Html = None, local: Local = False, output: Format = Output.text) -> None:
    """Show a run: its plan, events, errors and next step.

    The run of another machine is read from the cluster's API.
    """
    with reporting("runs show", output) as report:
        from scaler.cli.output import runs_view
        from scaler.engine import history

        name, all_runs = _read_runs(report, cluster, local=local)
        found, known = history.find(all_runs, run), history.History(all_runs)
        data = {} if output is Output.text else runs_view.details(found, known)
        if html:
            from scaler.cli.output import run_report

            run_report.write(html, name, found, known)
            report.result({**data, "html": str(html)}, lambda: report.say(f"report of run {found.name}: {html}"))
        else:
            report.result(data, lambda: runs_view.show(found, known))


def _read_runs(report: Report, cluster: str, *, local: bool) -> tuple[str, list[history.Run]]:
    """Return the name of a cluster and its runs."""
    from scaler.app.change import read_runs
    from scaler.app.session import any_opened, read_any
    from scaler.engine import history

    known = read_any(cluster)
    if local:
        return known.name, history.runs(known.name)
    with any_opened(known) as session:
        return known.name, read_runs(report, session)


@commands.command(epilog="Example: scaler runs resume --cluster prod")
def resume(
    cluster: Cluster,
    run: Annotated[
        str, typer.Argument(metavar="[RUN]", help="The run; by default the unfinished one.", autocompletion=names.runs)
    ] = "",
    allow_untested: AllowUntested = False,
    plan: PlanOnly = False,
    expect: Expect = None,
    yes: Yes = False,
    commit: Commit = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Resume an unfinished run, of this or of another machine.

    Read the cluster's state, plan what is missing, and do that as a new run. The exit codes are those of the
    original command.
    """
    with reporting("runs resume", output, plan=plan, expect=expect, yes=yes, verbose=verbose, commit=commit) as report:
        from scaler.app.runs import resume as use_case
        from scaler.app.session import Session
        from scaler.cli.output import outcome, pool_outcome
        from scaler.cli.upgrade import recover_api
        from scaler.cloud import resume as cloud_runs
        from scaler.plan.plan import Plan

        def act(session: Session | CloudSession, all_runs: Sequence[history.Run]) -> None:
            old = use_case.find_resumable(all_runs, run)
            report.say(f"run {old.name}: {old.change} {' '.join(old.hosts)}, {old.status}")
            is_upgrade = isinstance(old.plan, Plan) and old.plan.upgrade
            if is_upgrade and isinstance(session, Session) and not recover_api(report, session):
                return
            wanted = (
                use_case.plan_resume(session, old, all_runs, progress=report.say)
                if isinstance(session, Session)
                else cloud_runs.plan_resume(session, old, all_runs, progress=report.say)
            ).model_copy(update={"allow_untested": allow_untested or old.must_be_understood().allow_untested})
            new = change_of(report).resume(session, wanted)
            if wanted.empty:
                report.say(f"nothing of run {old.name} is missing")
            show = partial(outcome.show, new)
            if isinstance(wanted, Plan):
                report.result(outcome.data(wanted, new, {}), show, outcome.error(new, {}))
            else:
                report.result(pool_outcome.data(wanted, new), show, pool_outcome.error_of(wanted, new))

        change_of(report).on_runs(cluster, f"runs resume {run}".rstrip(), act)


@commands.command(epilog="Example: scaler runs rollback 20260301-020000-1f3c --cluster prod")
def rollback(
    run: Run,
    cluster: Cluster,
    plan: PlanOnly = False,
    expect: Expect = None,
    yes: Yes = False,
    commit: Commit = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Roll back what a run did, and nothing else.

    A host that joined, votes in etcd, runs pods or belongs to another run is not changed. On a managed cluster, roll
    back an unfinished pool replace, replace-node, or removal of nodes.

    Exit code 0: everything is rolled back. 2: some hosts are not. 9: none is.
    """
    with reporting(
        "runs rollback", output, plan=plan, expect=expect, yes=yes, verbose=verbose, commit=commit
    ) as report:
        from scaler.app.change import Proposal
        from scaler.app.inventories import read_managed
        from scaler.app.runs import rollback as use_case
        from scaler.cli.output import plan_view, runs_view
        from scaler.cloud import rollback as cloud_rollback
        from scaler.engine import history

        if managed := read_managed(cluster):
            change_pools(report, managed, f"runs rollback {run}", partial(cloud_rollback.prepare, name=run))
            return

        def act(session: Session, all_runs: Sequence[history.Run]) -> None:
            change, found = change_of(report), history.find(all_runs, run)
            ready = use_case.prepare(session, found, all_runs, progress=report.say)
            proposal = Proposal(
                ready.plan,
                partial(use_case.roll_back, session, ready),
                needs_confirmation=bool(ready.rolled_back),
                actions={"undo": ready.begun, "keep": set(ready.keeps)},
                show=partial(plan_view.show_rollback, ready, session.cluster, verbose=verbose),
            )
            outcome = change.confirm_and_run(session, proposal, *change.check_inventory(session, ready.plan))
            error = runs_view.rollback_error(found, history.History(all_runs), outcome)
            report.result(runs_view.rollback_data(ready, outcome), partial(runs_view.show_rolled_back, outcome), error)

        change_of(report).on_runs(cluster, f"runs rollback {run}", act)


@commands.command(epilog="Example: scaler runs abandon 20260301-020000-1f3c --cluster prod")
def abandon(
    run: Run,
    cluster: Cluster,
    plan: PlanOnly = False,
    expect: Expect = None,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Give up a run that can be neither finished nor rolled back.

    Its hosts stay as they are, and the plan says what each one still needs. The run is no longer unfinished, for all
    machines, so it blocks no job.

    Exit code 0: the run is given up. 3: it is not unfinished. 5: it would leave an etcd member behind.
    """
    with reporting("runs abandon", output, plan=plan, expect=expect, yes=yes) as report:
        from scaler.app.change import Proposal
        from scaler.app.runs import abandon as use_case
        from scaler.cli.output import runs_view
        from scaler.engine import history

        def act(session: Runner, all_runs: Sequence[history.Run]) -> None:
            ready = use_case.prepare(session, history.find(all_runs, run), all_runs)
            proposal = Proposal(
                ready.plan,
                partial(use_case.abandon, session, ready),
                actions={"hosts": set(ready.later), "cordoned": ready.cordoned},
                show=partial(runs_view.show_abandonment, ready),
            )
            outcome = change_of(report).confirm_and_run(session, proposal)
            for warning in outcome.warnings if outcome else ():
                report.warn(warning)
            report.result(runs_view.abandonment_data(ready, outcome), partial(runs_view.show_abandoned, ready, outcome))

        change_of(report).on_runs(cluster, f"runs abandon {run}", act)


@commands.command(epilog="Example: scaler runs prune --cluster prod --older-than 90d --keep 100")
def prune(
    cluster: Cluster,
    older_than: Annotated[
        str | None, typer.Option(metavar="DURATION", help="Only runs that ended longer ago than this, like 90d.")
    ] = None,
    keep: Annotated[int | None, typer.Option(min=0, metavar="N", help="Keep the newest N runs.")] = None,
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Delete the journals of old finished runs on this machine.

    With both --older-than and --keep, a run is deleted only if both allow it. The newest run, unfinished runs, and the
    runs that a remaining run needs for a resume or a rollback are always kept. Nothing is contacted.
    """
    with reporting("runs prune", output) as report:
        from scaler.app.session import read_any
        from scaler.cli.output import runs_view
        from scaler.engine import history, lock, run_clusters
        from scaler.engine import prune as engine_prune
        from scaler.engine.shared import index
        from scaler.model import durations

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
        name = read_any(cluster).name
        with nullcontext() if plan else lock.locked(name, "runs prune"):
            pruning = engine_prune.choose(history.runs(name), ended_before=before, keep=keep or 0)
            if output is Output.text:
                runs_view.show_pruning(name, pruning)
            deleted = bool(pruning.delete) and not plan
            if deleted:
                confirm(report, yes=yes)
                engine_prune.delete(pruning.delete)
                index.forget(name, [each.name for each in pruning.delete])
                run_clusters.forget(name, [each.name for each in pruning.delete])
        data = runs_view.pruning_data(pruning, deleted=deleted)
        report.result(data, partial(runs_view.show_pruned, pruning, deleted=deleted))


def unlock(
    cluster: Cluster,
    i_checked: Annotated[
        bool,
        typer.Option(
            "--i-checked", help="Confirm that no command changes the cluster any more, and release the lease."
        ),
    ] = False,
    output: Format = Output.text,
) -> None:
    """Show who holds a cluster's locks. With --i-checked, release the lease of a run that died.

    A lease that is still renewed is never released. An expired one is watched for its whole duration first.
    """
    with reporting("unlock", output) as report:
        from scaler.app.runs import unlock as use_case
        from scaler.app.session import any_opened, read_any
        from scaler.engine.journal import state_dir
        from scaler.engine.lock import locked

        known = read_any(cluster)
        with any_opened(known) as session:
            found = use_case.inspect(session)
            removed = bool(i_checked and found.lease)
            if i_checked and found.lease:
                with locked(known.name, "unlock"):
                    use_case.remove(session, found.lease, report.say)
            now = session.clock.now()
            lock = found.lock.sentence if found.lock else f"none in {state_dir() / known.name}"
            lease = found.lease.describe(now) if found.lease else "none"
            lines = [f"lock on this machine: {lock}", f"lease in the cluster: {lease}"]
            lines += ["the lease was released"] if removed else []
            data = {
                "lock": found.lock.model_dump(mode="json") if found.lock else None,
                "lease": found.lease.model_dump(mode="json", exclude={"version"}) if found.lease else None,
                "removed": removed,
            }
            report.result(data, lambda: typer.echo("\n".join(lines)))


def register(app: typer.Typer) -> None:
    """Add the command that is not in the group."""
    app.command("unlock", epilog=_UNLOCK)(unlock)
