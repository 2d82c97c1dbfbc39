"""``scaler add-loadbalancer`` and ``scaler remove-loadbalancer``."""

from __future__ import annotations

from dataclasses import replace
from typing import Annotated

import typer

from scaler.cli import names
from scaler.cli.help_page import Heading
from scaler.cli.options import Hosts, InventoryChangeFlags, NewHostFlags
from scaler.cli.run_change import changing
lazy from scaler.control_plane.load_balancers import add, checks, remove
lazy from scaler.nodes.join.new_hosts import format_names

_ADD = """Examples:

scaler add-loadbalancer lb3 --cluster prod --plan

scaler add-loadbalancer m2 m3 --cluster prod --prepare"""
_REMOVE = """Examples:

scaler remove-loadbalancer lb1 --cluster prod --plan

scaler remove-loadbalancer lb1 --cluster prod --dead --yes"""


def add_loadbalancer(
    *,
    hosts: Hosts,
    host_flags: NewHostFlags,
    prepare: Annotated[
        bool, Heading.NEW_HOSTS.option("--prepare", help="Install missing packages on the hosts.")
    ] = False,
    flags: InventoryChangeFlags,
) -> None:
    """Add load balancers for the API servers.

    The hosts are on standby, or masters. The VIP stays on its holder; if all load balancers are lost, a new one takes
    it. For a host that is a load balancer already, scaler repairs its backends and peers. For the first load balancer
    of a cluster, use scaler set-endpoint.

    Exit code 0: all hosts serve. 4: a host failed preflight. 5: no client would use the load balancer. 9: a step
    failed.
    """
    with changing("add-loadbalancer", replace(flags, prepare=prepare)) as command:
        given = host_flags.parse_hosts(hosts)
        for attempt in command.attempts():
            cluster = command.read_cluster()
            chosen = checks.choose_hosts(cluster, given)
            command.offer_host_keys(cluster, chosen)
            with attempt, command.locked(f"add-loadbalancer {format_names(given)}", cluster) as session:
                plan = add.prepare(session, chosen, progress=command.report.say)
                command.carry_out(session, plan)


def remove_loadbalancer(
    *,
    hosts: Annotated[
        list[str], typer.Argument(metavar="HOST...", help="Names in the inventory.", autocompletion=names.hosts)
    ],
    dead: Annotated[bool, typer.Option("--dead", help="The hosts are permanently lost, and are not reset.")] = False,
    flags: InventoryChangeFlags,
) -> None:
    """Remove load balancers from a cluster.

    The VIP moves to another load balancer first, and a master stays a master. The last load balancer can be removed
    only with --dead, on an adopted cluster without a VIP. The command also resets a former load balancer that
    set-endpoint has left running.

    Exit code 0: all are removed. 4: a check failed, and nothing was changed. 5: the host is the last load balancer, or
    api_endpoint names it. 9: a step failed.
    """
    with changing("remove-loadbalancer", flags) as command:
        doing = f"remove-loadbalancer {' '.join(hosts)}"
        for attempt in command.attempts():
            with attempt, command.locked(doing) as session:
                plan = remove.prepare(session, hosts, dead=dead, progress=command.report.say)
                command.carry_out(session, plan)


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("add-loadbalancer", epilog=_ADD, no_args_is_help=True)(add_loadbalancer)
    app.command("remove-loadbalancer", epilog=_REMOVE, no_args_is_help=True)(remove_loadbalancer)
