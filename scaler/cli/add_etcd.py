"""``scaler add-etcd``."""

from __future__ import annotations

from typing import Annotated

import typer

from scaler.cli.host_argument import host_by_address
from scaler.cli.options import Cluster, Format, Hosts, Key, Name, NodeIp, PlanOnly, SshPort, User, Yes
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import attempts, carry_out, on_hosts, read

_EPILOG = """Examples:

scaler add-etcd e2 e3 --cluster prod --plan

scaler add-etcd e2 e3 --cluster prod"""


def add_etcd(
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
    """Add members to an etcd cluster, one at a time.

    Until the host becomes a voting member, a failure is rolled back; afterwards, run the same command again to
    continue. Where etcd runs on the masters, use scaler add-master. For a host that is a member already, repair the
    API servers' --etcd-servers.

    Exit code 0: all hosts are members. 4: a host failed preflight. 5: the change is unsafe. 9: a step failed.
    """
    from scaler.app.control_plane import add as use_case
    from scaler.app.workers.add import choose

    with reporting("add-etcd", output) as report:
        new = host_by_address(hosts, name=name, user=user, port=port, key=key, node_ip=node_ip)
        doing = f"add-etcd {new.name if new else ' '.join(hosts)}"
        for attempt in attempts(report):
            with attempt:
                known = read(report, cluster)
                chosen = choose(known, hosts, new, to_be="etcd member")
                with on_hosts(report, known, doing) as session:
                    wanted = use_case.plan_members(session, chosen, allow_even=allow_even, progress=report.say)
                    carry_out(report, session, wanted, plan=plan, yes=yes)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("add-etcd", epilog=_EPILOG, no_args_is_help=True)(add_etcd)
