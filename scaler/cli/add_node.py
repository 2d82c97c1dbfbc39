"""``scaler add-node``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from scaler.cli import names
from scaler.cli.options import (
    Autoscaler,
    Cluster,
    Format,
    Hosts,
    Key,
    Name,
    NodeIp,
    PlanOnly,
    Rollback,
    SshPort,
    User,
    Verify,
    Yes,
)
from scaler.cli.output.report import Output, reporting
from scaler.cli.run_change import attempts, carry_out, change_pools, on_hosts, read
from scaler.errors import InputError

if TYPE_CHECKING:
    from scaler.cli.output.report import Report
    from scaler.cloud.scale import How
    from scaler.model.clouds import CloudCluster

_EPILOG = """Examples:

scaler add-node n2 n3 n4 --cluster prod

scaler add-node n2 n3 --cluster prod --plan

scaler add-node 10.0.0.17 --name n7 --user ops --key ~/.ssh/ops --cluster prod --yes

scaler add-node n7.mgmt.example.com --name n7 --node-ip 10.0.0.17 --cluster prod

scaler add-node --pool web --count 3 --cluster prod-tke"""


def add_node(
    cluster: Cluster,
    hosts: Hosts = [],  # noqa: B006 - never changed
    name: Name = "",
    user: User = "",
    port: SshPort = None,
    key: Key = None,
    node_ip: NodeIp = "",
    keep_going: Annotated[
        bool, typer.Option("--keep-going", help="Self-managed cluster: continue with the hosts that pass preflight.")
    ] = False,
    pool: Annotated[
        str, typer.Option(help="Managed cluster: the pool to add nodes to.", autocompletion=names.pools)
    ] = "",
    count: Annotated[int, typer.Option(min=1, help="Managed cluster: number of nodes to add.")] = 1,
    autoscaler: Autoscaler = None,
    rollback: Rollback = False,
    verify: Verify = False,
    plan: PlanOnly = False,
    yes: Yes = False,
    output: Format = Output.text,
) -> None:
    """Add workers to a cluster.

    Run preflight, join all hosts at once, run smoke tests, then write the inventory. On a managed cluster, add
    nodes to a pool, as scale does.

    Exit code 0: all nodes joined. 2: some did. 4: a host failed preflight, nothing was changed.
    """
    with reporting("add-node", output) as report:
        from scaler.app.inventories import read_managed

        found = read_managed(cluster)
        if found is not None:
            from scaler.cloud import scale as use_scale

            how = use_scale.How(autoscaler or "", rollback, verify=verify)
            _add_to_pool(report, found, hosts, pool, count, how, plan=plan, yes=yes)
            return
        if pool or not hosts:
            raise InputError(
                "name the hosts that become workers"
                if not pool
                else f"{cluster} is a binary cluster, --pool is not for it",
                hint="scaler add-node HOST; or take any host on standby: scaler scale --workers +1",
            )
        # Code that connects to hosts is only imported if the cluster has hosts of its own.
        from scaler.app.workers import add as use_case
        from scaler.cli.host_argument import host_by_address

        new = host_by_address(hosts, name=name, user=user, port=port, key=key, node_ip=node_ip)
        for attempt in attempts(report):
            with attempt:
                known = read(report, cluster)
                chosen = use_case.choose(known, hosts, new)
                with on_hosts(report, known, f"add-node {new.name if new else ' '.join(hosts)}") as session:
                    ready = use_case.prepare(session, chosen, keep_going=keep_going, progress=report.say)
                    carry_out(report, session, ready.plan, plan=plan, yes=yes, refused=ready.refused)


def _add_to_pool(
    report: Report,
    known: CloudCluster,
    hosts: list[str],
    pool: str,
    count: int,
    how: How,
    *,
    plan: bool,
    yes: bool,
) -> None:
    from scaler.cloud import scale as use_case

    if hosts or not pool:
        raise InputError(
            f"cluster {known.name} is of kind {known.settings.kind}: the cloud creates its machines",
            hint="use --pool POOL --count N; list the pools: scaler pool list",
        )
    change_pools(
        report,
        known,
        f"add-node --pool {pool} --count {count}",
        lambda session: use_case.prepare(session, pool, f"+{count}", how, progress=report.say),
        plan=plan,
        yes=yes,
    )


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command("add-node", epilog=_EPILOG, no_args_is_help=True)(add_node)
