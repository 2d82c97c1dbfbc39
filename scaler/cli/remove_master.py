"""``scaler remove-master``."""

from __future__ import annotations

import typer

from scaler.cli.options import (
    AllowEven,
    AllowPending,
    Cluster,
    DaemonSets,
    Dead,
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
from scaler.cli.run_change import attempts, carry_out, on_hosts, read

_EPILOG = """Examples:

scaler remove-master m3 --cluster prod --allow-even --plan

scaler remove-master m2 m3 --cluster prod

scaler remove-master m2 --cluster prod --dead --allow-even --yes"""


def remove_master(
    nodes: Nodes,
    cluster: Cluster,
    timeout: Timeout = "300",
    force: Force = False,
    delete_emptydir_data: EmptyDir = False,
    allow_pending: AllowPending = False,
    ignore_daemonsets: DaemonSets = True,
    keep_cordon: KeepCordon = False,
    allow_even: AllowEven = False,
    dead: Dead = False,
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Remove masters from a cluster, one at a time.

    No write fails meanwhile. The last master is never removed, nor one that etcd needs for its quorum. Until its
    member is removed, a failure is rolled back; afterwards, run the same command again to continue.

    Exit code 0: all are removed. 4: a check failed, nothing was changed. 5: the change is unsafe. 9: a step failed.
    """
    from scaler.app.control_plane import remove as use_case

    with reporting("remove-master", output) as report:
        drain = drain_of(
            timeout,
            force=force,
            delete_emptydir_data=delete_emptydir_data,
            allow_pending=allow_pending,
            ignore_daemonsets=ignore_daemonsets,
            keep_cordon=keep_cordon,
        )
        for attempt in attempts(report):
            with attempt, on_hosts(report, read(report, cluster), f"remove-master {' '.join(nodes)}") as session:
                wanted = use_case.plan_masters(
                    session, nodes, drain=drain, allow_even=allow_even, dead=dead, progress=report.say
                )
                carry_out(report, session, wanted, plan=plan, yes=yes)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("remove-master", epilog=_EPILOG, no_args_is_help=True)(remove_master)
