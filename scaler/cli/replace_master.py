"""``scaler replace-master``."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.host_argument import host_by_address
from scaler.cli.options import (
    AllowPending,
    Cluster,
    DaemonSets,
    Dead,
    EmptyDir,
    Force,
    Format,
    KeepCordon,
    Key,
    Name,
    NodeIp,
    PlanOnly,
    SshPort,
    Timeout,
    User,
    Yes,
    drain_of,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import attempts, carry_out, on_hosts, read

_EPILOG = """Examples:

scaler replace-master m2 m4 --cluster prod --plan

scaler replace-master m2 m4 --cluster prod --dead --yes"""


def replace_master(
    old: Annotated[str, typer.Argument(metavar="OLD", help="The master to remove.", autocompletion=names.hosts)],
    new: Annotated[
        str,
        typer.Argument(
            metavar="HOST", help="The new master: a name in the inventory, or an address.", autocompletion=names.hosts
        ),
    ],
    cluster: Cluster,
    name: Name = "",
    user: User = "",
    port: SshPort = None,
    key: Key = None,
    node_ip: NodeIp = "",
    timeout: Timeout = "300",
    force: Force = False,
    delete_emptydir_data: EmptyDir = False,
    allow_pending: AllowPending = False,
    ignore_daemonsets: DaemonSets = True,
    keep_cordon: KeepCordon = False,
    dead: Dead = False,
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Replace a master, for example a permanently lost one.

    With --dead the old master is removed first and never contacted. Without it the new master serves before the old one
    is removed.

    Exit code 0: done. 4: a host failed preflight. 5: the change is unsafe. 9: a step failed.
    """
    from scaler.app.control_plane import replace as use_case
    from scaler.app.workers.add import choose

    with reporting("replace-master", output) as report:
        drain = drain_of(
            timeout,
            force=force,
            delete_emptydir_data=delete_emptydir_data,
            allow_pending=allow_pending,
            ignore_daemonsets=ignore_daemonsets,
            keep_cordon=keep_cordon,
        )
        for attempt in attempts(report):
            with attempt, on_hosts(report, read(report, cluster), f"replace-master {old} {new}") as session:
                whole = host_by_address([new], name=name, user=user, port=port, key=key, node_ip=node_ip)
                chosen = choose(session.cluster, [new], whole, to_be="master")
                wanted = use_case.prepare(session, old, chosen[0], drain=drain, dead=dead, progress=report.say)
                carry_out(report, session, wanted, plan=plan, yes=yes)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("replace-master", epilog=_EPILOG, no_args_is_help=True)(replace_master)
