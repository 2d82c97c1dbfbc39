"""``scaler add-master``."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler.cli.host_argument import host_by_address
from scaler.cli.options import Cluster, Format, Hosts, Key, Name, NodeIp, PlanOnly, SshPort, User, Yes
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import attempts, carry_out, change_pools, on_hosts, read

_EPILOG = """Examples:

scaler add-master m2 m3 --cluster prod --plan

scaler add-master m2 m3 --cluster prod

scaler add-master 10.0.0.12 --name m2 --cluster prod --allow-even --yes"""


def add_master(
    hosts: Hosts,
    cluster: Cluster,
    name: Name = "",
    user: User = "",
    port: SshPort = None,
    key: Key = None,
    node_ip: NodeIp = "",
    allow_even: Annotated[
        bool, typer.Option("--allow-even", help="Allow an even number of voting members at the end.")
    ] = False,
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Add masters to a cluster, one at a time.

    No write fails meanwhile. Everything that can fail is tried before the host becomes a voting member of etcd;
    until then a failure is rolled back. Afterwards, run the same command again to continue. To go from one master
    to three, give both hosts. For a host that is a master already, repair the load balancers' backends and the API
    servers' --etcd-servers.

    Exit code 0: all hosts are masters. 4: a host failed preflight. 5: the change is unsafe. 9: a step failed.
    """
    from scaler.app.inventories import read_managed

    with reporting("add-master", output) as report:
        managed = read_managed(cluster)
        if managed is not None:
            from scaler.cloud import pools

            change_pools(
                report,
                managed,
                f"add-master {' '.join(hosts)}",
                lambda session: pools.add_masters(session, hosts, allow_even=allow_even),
                plan=plan,
                yes=yes,
            )
            return
        # Code that connects to hosts is only imported if the cluster has hosts of its own.
        from scaler.app.control_plane import add as use_case
        from scaler.app.workers.add import choose

        new = host_by_address(hosts, name=name, user=user, port=port, key=key, node_ip=node_ip)
        doing = f"add-master {new.name if new else ' '.join(hosts)}"
        for attempt in attempts(report):
            with attempt:
                known = read(report, cluster)
                chosen = choose(known, hosts, new, to_be="master")
                with on_hosts(report, known, doing) as session:
                    wanted = use_case.plan_masters(session, chosen, allow_even=allow_even, progress=report.say)
                    carry_out(report, session, wanted, plan=plan, yes=yes)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("add-master", epilog=_EPILOG, no_args_is_help=True)(add_master)
