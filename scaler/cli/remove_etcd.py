"""``scaler remove-etcd``."""

from __future__ import annotations

import typer

from scaler.cli.options import AllowEven, Cluster, Dead, Format, Nodes, PlanOnly, Yes
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import attempts, carry_out, on_hosts, read

_EPILOG = """Examples:

scaler remove-etcd e4 e5 --cluster prod --plan

scaler remove-etcd e2 --cluster prod --dead --allow-even --yes"""


def remove_etcd(
    nodes: Nodes,
    cluster: Cluster,
    allow_even: AllowEven = False,
    dead: Dead = False,
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Remove members from an etcd cluster, one at a time.

    The last member is never removed, nor one that etcd needs for its quorum. Where etcd runs on the masters, use scaler
    remove-master.

    Exit code 0: all are removed. 4: a check failed, nothing was changed. 5: the change is unsafe. 9: a step failed.
    """
    from scaler.app.control_plane import remove as use_case

    with reporting("remove-etcd", output) as report:
        for attempt in attempts(report):
            with attempt, on_hosts(report, read(report, cluster), f"remove-etcd {' '.join(nodes)}") as session:
                wanted = use_case.plan_members(session, nodes, allow_even=allow_even, dead=dead, progress=report.say)
                carry_out(report, session, wanted, plan=plan, yes=yes)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("remove-etcd", epilog=_EPILOG, no_args_is_help=True)(remove_etcd)
