"""``scaler pool``: the node pools of a managed cluster, or those of a self-managed one."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from scaler.cli import names
from scaler.cli.options import (
    AllowPending,
    Cluster,
    DaemonSets,
    EmptyDir,
    Force,
    Format,
    KeepCordon,
    PlanOnly,
    Timeout,
    Verbose,
    Verify,
    Yes,
    command_group,
    drain_of,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import change_pools, require_managed

if TYPE_CHECKING:
    from scaler.model.machine_pools import PoolStatus

Pool = Annotated[str, typer.Argument(metavar="POOL", help="The pool: its name or ID.", autocompletion=names.pools)]

commands = command_group("pool", "Manage the node pools of a cluster.")


@commands.command("list", epilog="Example: scaler pool list --cluster prod-tke")
def list_pools(cluster: Cluster, output: Format = Output.text) -> None:
    """List the node pools of a cluster.

    Those of a managed cluster are as the cloud reports them, others are as in the inventory.
    """
    with reporting("pool list", output) as report:
        from scaler.app.inventories import read_managed
        from scaler.cli.output import machine_pools_view, pool_outcome
        from scaler.cloud.session import CloudSession

        known = read_managed(cluster)
        if known is None:
            own = _own_pools(cluster)
            report.result({"pools": list(map(machine_pools_view.row, own))}, lambda: machine_pools_view.show_pools(own))
            return
        pools = CloudSession(known).cloud.pools()
        data = {"pools": [pool_outcome.row(pool) for pool in pools]}
        report.result(data, lambda: pool_outcome.show_pools(pools))


@commands.command(epilog="Example: scaler pool show web --cluster prod-tke")
def show(pool: Pool, cluster: Cluster, output: Format = Output.text) -> None:
    """Show a pool and its machines.

    That includes machines that never became nodes, with the reason, and those on standby.
    """
    with reporting("pool show", output) as report:
        from scaler.app.inventories import read_managed
        from scaler.cli.output import machine_pools_view, pool_outcome
        from scaler.cloud.session import CloudSession

        known = read_managed(cluster)
        if known is None:
            (own,) = _own_pools(cluster, pool)
            report.result(machine_pools_view.details(own), lambda: machine_pools_view.show_pool(own))
            return
        session = CloudSession(known)
        found = session.find(pool)
        machines = session.cloud.instances(found)
        data = {**pool_outcome.row(found), "instances": [each.model_dump(mode="json") for each in machines]}
        report.result(data, lambda: pool_outcome.show_pool(found, machines))


def _own_pools(cluster: str, name: str | None = None) -> tuple[PoolStatus, ...]:
    """Return the pools of a self-managed cluster: all, or the one called ``name``."""
    from scaler.app.session import opened, read_cluster
    from scaler.app.status import pools

    with opened(read_cluster(cluster)) as session:
        return pools.inspect(session) if name is None else (pools.find(session, name),)


@commands.command(epilog="Example: scaler pool create batch --like web --size 3 --cluster prod-tke")
def create(
    name: Annotated[str, typer.Argument(metavar="NAME", help="The new pool's name.")],
    cluster: Cluster,
    like: Annotated[
        str, typer.Option(metavar="POOL", help="The pool to copy all other settings from.", autocompletion=names.pools)
    ],
    size: Annotated[int, typer.Option(min=0, help="Nodes of the whole pool.")],
    verify: Verify = False,
    plan: PlanOnly = False,
    yes: Yes = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Create a pool with the settings of another one.

    The command waits until its machines run and their nodes are Ready.
    """
    with reporting("pool create", output, plan=plan, yes=yes, verbose=verbose) as report:
        from scaler.cloud import pools as use_case

        change_pools(
            report,
            require_managed(cluster),
            f"pool create {name}",
            lambda session: use_case.create(session, name, like=like, size=size, verify=verify),
        )


@commands.command(epilog="Example: scaler pool delete batch --cluster prod-tke --plan")
def delete(
    pool: Pool,
    cluster: Cluster,
    timeout: Timeout = "300",
    force: Force = False,
    delete_emptydir_data: EmptyDir = False,
    allow_pending: AllowPending = False,
    ignore_daemonsets: DaemonSets = True,
    keep_cordon: KeepCordon = False,
    plan: PlanOnly = False,
    yes: Yes = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Delete a pool with its machines.

    All its nodes are cordoned and drained first.
    """
    with reporting("pool delete", output, plan=plan, yes=yes, verbose=verbose) as report:
        from scaler.cloud import pools as use_case

        known = require_managed(cluster)
        drain = drain_of(
            timeout,
            force=force,
            delete_emptydir_data=delete_emptydir_data,
            ignore_daemonsets=ignore_daemonsets,
            keep_cordon=keep_cordon,
            allow_pending=allow_pending,
        )
        change_pools(report, known, f"pool delete {pool}", lambda session: use_case.delete(session, pool, drain))


@commands.command(epilog="Example: scaler pool autoscale web --min 2 --max 20 --cluster prod-tke")
def autoscale(
    pool: Pool,
    cluster: Cluster,
    least: Annotated[int | None, typer.Option("--min", min=0, help="Minimum size.")] = None,
    most: Annotated[int | None, typer.Option("--max", min=0, help="Maximum size.")] = None,
    off: Annotated[
        bool, typer.Option("--off", help="Disable autoscaling for the pool; many clouds forget its limits then.")
    ] = False,
    plan: PlanOnly = False,
    yes: Yes = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Set the limits for autoscaling a pool, or disable it.

    Limits that would change the size now are refused.
    """
    with reporting("pool autoscale", output, plan=plan, yes=yes, verbose=verbose) as report:
        from scaler.cloud import pools as use_case

        change_pools(
            report,
            require_managed(cluster),
            f"pool autoscale {pool}",
            lambda session: use_case.autoscale(session, pool, low=least, high=most, off=off),
        )
