"""``scaler remove-node``."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler.cli.options import (
    AllowPending,
    Autoscaler,
    Cluster,
    DaemonSets,
    EmptyDir,
    Force,
    Format,
    KeepCordon,
    Nodes,
    PlanOnly,
    Timeout,
    Yes,
    drain_of,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import attempts, carry_out, change_pools, on_hosts, read
from scaler.errors import InputError

_EPILOG = """Examples:

scaler remove-node n2 n3 --cluster prod --plan

scaler remove-node n2 n3 --cluster prod --timeout 10m --max-unavailable 2

scaler remove-node n2 --cluster prod --to-standby

scaler remove-node n4 --cluster prod --dead --yes"""


def remove_node(
    nodes: Nodes,
    cluster: Cluster,
    timeout: Timeout = "300",
    force: Force = False,
    delete_emptydir_data: EmptyDir = False,
    allow_pending: AllowPending = False,
    respect_annotations: Annotated[
        bool,
        typer.Option(
            "--respect-annotations",
            help="Follow the annotations of the Cluster Autoscaler and Karpenter on pods and Nodes, as scale does.",
        ),
    ] = False,
    ignore_daemonsets: DaemonSets = True,
    keep_cordon: KeepCordon = False,
    max_unavailable: Annotated[int, typer.Option(min=1, help="Maximum number of nodes to drain in parallel.")] = 1,
    dead: Annotated[
        bool,
        typer.Option("--dead", help="Self-managed cluster: the hosts are permanently lost; this is verified."),
    ] = False,
    to_standby: Annotated[
        bool,
        typer.Option(
            "--to-standby", help="Self-managed cluster: return the hosts to standby, with their binaries and images."
        ),
    ] = False,
    autoscaler: Autoscaler = None,
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Remove workers from a cluster.

    Drain them, delete their Nodes, and reset the hosts. On a managed cluster, terminate their instances and reduce
    the pool's size.

    Exit code 0: all are removed. 2: some are. 4: a check failed, nothing was changed.
    """
    from scaler.app.inventories import read_managed

    with reporting("remove-node", output) as report:
        drain = drain_of(
            timeout,
            force=force,
            delete_emptydir_data=delete_emptydir_data,
            ignore_daemonsets=ignore_daemonsets,
            keep_cordon=keep_cordon,
            allow_pending=allow_pending,
        ).model_copy(update={"respect_annotations": respect_annotations})
        known = read_managed(cluster)
        if known is not None:
            hosts_only = [option for option, item in (("--to-standby", to_standby), ("--dead", dead)) if item]
            if hosts_only:
                raise InputError(f"{hosts_only[0]} is for hosts of self-managed clusters", hint="leave it out")
            from scaler.cloud import remove_nodes

            change_pools(
                report,
                known,
                f"remove-node {' '.join(nodes)}",
                lambda session: remove_nodes.prepare(
                    session,
                    nodes,
                    drain,
                    max_unavailable=max_unavailable,
                    autoscaler=autoscaler or "",
                    progress=report.say,
                ),
                plan=plan,
                yes=yes,
            )
            return
        # Code that connects to hosts is only imported if the cluster has hosts of its own.
        from scaler.app.workers import remove as use_case

        for attempt in attempts(report):
            with attempt, on_hosts(report, read(report, cluster), f"remove-node {' '.join(nodes)}") as session:
                wanted = use_case.prepare(
                    session,
                    nodes,
                    drain=drain,
                    max_unavailable=max_unavailable,
                    dead=dead,
                    to_standby=to_standby,
                    progress=report.say,
                )
                carry_out(report, session, wanted, plan=plan, yes=yes)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("remove-node", epilog=_EPILOG, no_args_is_help=True)(remove_node)
