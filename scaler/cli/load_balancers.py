"""``scaler add-loadbalancer`` and ``scaler remove-loadbalancer``."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.options import (
    Cluster,
    Commit,
    Expect,
    Format,
    Hosts,
    Key,
    Name,
    NodeIp,
    PlanOnly,
    SshPort,
    User,
    Verbose,
    Yes,
    host_by_address,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import carry_out, change_hosts, change_of

_ADD = """Examples:

scaler add-loadbalancer lb3 --cluster prod --plan

scaler add-loadbalancer m2 m3 --cluster prod --prepare"""
_REMOVE = """Examples:

scaler remove-loadbalancer lb1 --cluster prod --plan

scaler remove-loadbalancer lb1 --cluster prod --dead --yes"""


def add_loadbalancer(
    hosts: Hosts,
    cluster: Cluster,
    name: Name = "",
    user: User = "",
    port: SshPort = None,
    key: Key = None,
    node_ip: NodeIp = "",
    prepare: Annotated[bool, typer.Option("--prepare", help="Install missing packages on the hosts.")] = False,
    plan: PlanOnly = False,
    expect: Expect = None,
    yes: Yes = False,
    commit: Commit = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Add load balancers for the API servers.

    The hosts are on standby, or masters. The VIP stays on its holder; if all load balancers are lost, a new one takes
    it. For a host that is a load balancer already, repair its backends and peers. For the first load balancer of a
    cluster, use scaler set-endpoint.

    Exit code 0: all hosts serve. 4: a host failed preflight. 5: no client would use it. 9: a step failed.
    """
    with reporting(
        "add-loadbalancer", output, plan=plan, expect=expect, yes=yes, verbose=verbose, commit=commit
    ) as report:
        from scaler.app.load_balancers import add, checks

        report.prepare = prepare
        new = host_by_address(hosts, name=name, user=user, port=port, key=key, node_ip=node_ip)
        change_of(report).on_chosen_hosts(
            cluster,
            f"add-loadbalancer {new.name if new else ' '.join(hosts)}",
            lambda known: checks.choose_hosts(known, hosts, new),
            lambda session, chosen: carry_out(report, session, add.prepare(session, chosen, progress=report.say)),
        )


def remove_loadbalancer(
    hosts: Annotated[
        list[str], typer.Argument(metavar="HOST...", help="Names in the inventory.", autocompletion=names.hosts)
    ],
    cluster: Cluster,
    dead: Annotated[bool, typer.Option("--dead", help="The hosts are permanently lost, and are not reset.")] = False,
    plan: PlanOnly = False,
    expect: Expect = None,
    yes: Yes = False,
    commit: Commit = False,
    verbose: Verbose = False,
    output: Format = Output.text,
) -> None:
    """Remove load balancers from a cluster.

    The VIP moves to another load balancer first. The last one is never removed, and a master stays a master. This also
    resets a former load balancer that set-endpoint has left running.

    Exit code 0: all are removed. 4: a check failed, nothing was changed. 5: the change is unsafe. 9: a step failed.
    """
    with reporting(
        "remove-loadbalancer", output, plan=plan, expect=expect, yes=yes, verbose=verbose, commit=commit
    ) as report:
        from scaler.app.load_balancers import remove

        doing = f"remove-loadbalancer {' '.join(hosts)}"
        change_hosts(
            report, cluster, doing, lambda session: remove.prepare(session, hosts, dead=dead, progress=report.say)
        )


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("add-loadbalancer", epilog=_ADD, no_args_is_help=True)(add_loadbalancer)
    app.command("remove-loadbalancer", epilog=_REMOVE, no_args_is_help=True)(remove_loadbalancer)
