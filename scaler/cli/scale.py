"""``scaler scale``: resize a pool of a managed cluster, or the workers of a self-managed one and its pools."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Annotated

import typer

from scaler.cli import names
from scaler.cli.options import (
    AllowPending,
    Autoscaler,
    Cluster,
    DaemonSets,
    EmptyDir,
    Force,
    Format,
    KeepCordon,
    PlanOnly,
    Rollback,
    Timeout,
    Verify,
    Yes,
    drain_of,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import attempts, change_pools, on_hosts, perform, read
from scaler.errors import InputError

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.app.workers.scale import How
    from scaler.cli.output.report import Report

_EPILOG = """Examples:

scaler scale --cluster prod-tke --pool web --to 10 --plan

scaler scale --cluster prod-tke --pool web --to +3 --verify --rollback

scaler scale --cluster prod-tke --pool web --to -2 --timeout 10m

scaler scale --cluster prod --workers 10

scaler scale --cluster prod --pool web --to +2 --partial"""


def scale(
    cluster: Cluster,
    pool: Annotated[
        str, typer.Option(help="The pool: its name, or on a managed cluster its ID.", autocompletion=names.pools)
    ] = "",
    to: Annotated[str, typer.Option(metavar="SIZE", help="Nodes of the whole pool: 10, or +3, or -2.")] = "",
    workers: Annotated[
        str,
        typer.Option(metavar="SIZE", help="Self-managed cluster: number of all workers: 10, or +3, or -2."),
    ] = "",
    partial: Annotated[
        bool,
        typer.Option("--partial", help="Self-managed cluster: continue if too few hosts can be added or removed."),
    ] = False,
    partial_shrink: Annotated[
        bool, typer.Option("--partial-shrink", help="Remove as many nodes as is safe if not all can be removed.")
    ] = False,
    autoscaler: Autoscaler = None,
    rollback: Rollback = False,
    verify: Verify = False,
    provider_picks: Annotated[
        bool,
        typer.Option("--provider-picks", help="Managed cluster: the provider chooses the instances; no drain."),
    ] = False,
    timeout: Timeout = "300",
    force: Force = False,
    delete_emptydir_data: EmptyDir = False,
    allow_pending: AllowPending = False,
    ignore_daemonsets: DaemonSets = True,
    keep_cordon: KeepCordon = False,
    max_unavailable: Annotated[int, typer.Option(min=1, help="Maximum number of nodes to drain in parallel.")] = 1,
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Set the number of workers, or of nodes in a pool.

    When it shrinks, unhealthy nodes are removed first, then those that are cheapest to drain, and zones stay balanced;
    the annotations of autoscalers are respected. A self-managed cluster takes hosts from standby, and returns them
    there after a reset.

    Exit code 0: done. 2: some nodes arrived or left, or some failed their tests. 4: too few hosts pass preflight, or
    too few nodes can be drained. 5: outside the limits, or autoscaled. 15 to 21: errors of the cloud.
    """
    with reporting("scale", output) as report:
        from scaler.app.inventories import read_managed
        from scaler.app.workers import scale as use_case
        from scaler.cloud import scale as of_clouds

        drain = drain_of(
            timeout,
            force=force,
            delete_emptydir_data=delete_emptydir_data,
            ignore_daemonsets=ignore_daemonsets,
            keep_cordon=keep_cordon,
            allow_pending=allow_pending,
        )
        known = read_managed(cluster)
        if known is None:
            clouds = {"--autoscaler": autoscaler, "--rollback": rollback, "--verify": verify}
            _refuse({**clouds, "--provider-picks": provider_picks}, f"{cluster} is a binary cluster")
            _has_one_size(pool, to, workers)
            how = use_case.How(partial, drain, max_unavailable, partial_shrink or partial)
            _hosts(report, cluster, pool or None, to or workers, how, plan=plan, yes=yes)
            return
        _refuse({"--workers": workers, "--partial": partial}, f"cluster {known.name} is of kind {known.settings.kind}")
        if not pool or not to:
            raise InputError("no pool or no size given", hint="use --pool POOL --to SIZE")
        of_pool = of_clouds.How(
            autoscaler or "", rollback, provider_picks, drain, max_unavailable, verify, partial_shrink=partial_shrink
        )
        change_pools(
            report,
            known,
            f"scale {pool} {to}",
            lambda session: of_clouds.prepare(session, pool, to, of_pool, progress=report.say),
            plan=plan,
            yes=yes,
        )


def _refuse(options: Mapping[str, object], whose: str) -> None:
    """Refuse options that are for the other kind of cluster."""
    result = [option for option, value in options.items() if value]
    if result:
        raise InputError(f"{whose}, {' and '.join(result)} is not for it", hint="leave it out")


def _has_one_size(pool: str, to: str, workers: str) -> None:
    if bool(workers) == bool(pool or to) or bool(pool) != bool(to):
        raise InputError(
            "specify either --workers, or --pool with --to",
            hint="--workers SIZE sets the number of all workers, --pool POOL --to SIZE that of a pool",
        )


def _hosts(report: Report, cluster: str, pool: str | None, size: str, how: How, *, plan: bool, yes: bool) -> None:
    from scaler.app.workers import scale as use_case
    from scaler.cli.output import sizing

    for attempt in attempts(report):
        with attempt, on_hosts(report, read(report, cluster), f"scale {pool or 'workers'} {size}") as session:
            wanted = use_case.prepare(session, pool, size, how, progress=report.say)
            run = perform(report, session, wanted, plan=plan, yes=yes)
            error = None if plan else sizing.error(wanted, run)
            report.result(sizing.data(wanted, run), partial(sizing.show, wanted, run), error)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("scale", epilog=_EPILOG, no_args_is_help=True)(scale)
