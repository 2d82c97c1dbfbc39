"""The commands for masters and etcd, and init, which creates the first of each."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated
lazy from collections.abc import Sequence

import typer

from scaler.cli import names
from scaler.cli.endpoint_flags import EndpointFlags
from scaler.cli.flag_groups import Without
from scaler.cli.options import (
    AllowEven,
    BasicDrainFlags,
    ChangeFlags,
    ClusterFlags,
    Dead,
    DrainFlags,
    Hosts,
    InventoryChangeFlags,
    NewHostFlags,
    Nodes,
)
from scaler.cli.output.report import reporting
from scaler.cli.run_change import ChangeCommand, changing
from scaler.cli.server_flags import ServerFlags
from scaler.errors import InputError
lazy from scaler.change import locking
lazy from scaler.change.change import Proposal
lazy from scaler.cli import growth
lazy from scaler.cli.output import outcome
lazy from scaler.cli.output.console import out, paragraph
lazy from scaler.cloud.servers.planning import add_masters
lazy from scaler.control_plane.add import planning as add
lazy from scaler.control_plane.remove import planning as remove
lazy from scaler.control_plane.replace import planning as replace
lazy from scaler.engine.run import Outcome
lazy from scaler.init import planning as first_master
lazy from scaler.init.planning import later_hosts
lazy from scaler.maintenance.growth.rounds import Growth, Request
lazy from scaler.maintenance.restore import snapshot as snapshots
lazy from scaler.model.drain import Drain
lazy from scaler.model.inventory import Cluster, Host
lazy from scaler.model.plans.endpoint_change import EndpointOptions
lazy from scaler.nodes.join.new_hosts import choose, format_names
lazy from scaler.session import inventories
lazy from scaler.session import session as sessions

_ADD_MASTER = """Examples:

scaler add-master m2 m3 --cluster prod --plan

scaler add-master m2=10.0.0.12 m3=10.0.0.13 --vip 10.0.0.10 --cluster prod"""
_REMOVE_MASTER = """Examples:

scaler remove-master m3 --cluster prod --allow-even --plan

scaler remove-master m2 m3 --cluster prod

scaler remove-master m2 --cluster prod --dead --allow-even --yes"""
_REPLACE_MASTER = """Examples:

scaler replace-master m2 m4 --cluster prod --plan

scaler replace-master m2 m4 --cluster prod --dead --yes"""
_ADD_ETCD = """Examples:

scaler add-etcd e2 e3 --cluster prod --plan

scaler add-etcd e2 e3 --cluster prod"""
_REMOVE_ETCD = """Examples:

scaler remove-etcd e4 e5 --cluster prod --plan

scaler remove-etcd e2 --cluster prod --dead --allow-even --yes"""
_SNAPSHOT = """Examples:

scaler snapshot --cluster prod

scaler snapshot --cluster prod --keep 30 --directory /srv/backup/etcd

To go back to a snapshot: scaler restore --snapshot FILE --cluster prod"""
_INIT = """Example: scaler init --cluster prod"""


def add_master(
    *,
    hosts: Hosts,
    host_flags: NewHostFlags,
    endpoint_flags: EndpointFlags,
    allow_even: AllowEven = False,
    server_flags: ServerFlags,
    drain_flags: BasicDrainFlags,
    flags: ChangeFlags,
) -> None:
    """Add masters to a cluster.

    To go from one master to three, give both hosts. With --vip, --loadbalancers or --address, the nodes are then moved
    to that endpoint. The API stays available, unless the only etcd member needs TLS first, or the only API server does
    not reload a new certificate: then it is down for some seconds.

    Until a host votes in etcd, a failure is rolled back; afterwards, run the same command again.

    Managed clusters:
    Among the clouds, only TKE supports this command. HOST is then the ID of an existing server, and its system disk
    is erased.

    Details:
    A host on standby is installed. A worker is drained and promoted, except on an adopted cluster. For a host that is a
    master already, scaler repairs its Node, the backends of the load balancers, and the API servers' --etcd-servers.

    Exit code 0: all hosts are masters. 2: only some are, or a part is not done, like the restart of the only API
    server. 4: a host or the cluster failed preflight. 5: the change is unsafe. 9: a step failed, and no host became a
    master.
    """
    with changing("add-master", flags) as command:
        # A "managed" cluster is run by a cloud provider; for any other cluster, the result is None.
        cloud_cluster = inventories.read_managed(flags.cluster)
        if cloud_cluster is None:
            server_flags.must_be_unset()
            endpoint = endpoint_flags.to_options() if endpoint_flags.is_set else None
            drain = drain_flags.to_drain()
            _add_master_hosts(command, host_flags.parse_hosts(hosts), drain, endpoint, allow_even=allow_even)
        elif endpoint_flags.is_set:
            raise InputError(f"the API endpoint of {cloud_cluster.name} is the cloud's", hint="leave its options out")
        else:
            options = server_flags.to_options(hosts)
            lock_reason = f"add-master {' '.join(hosts)}"
            for attempt in command.attempts():
                with attempt, command.locked_managed(lock_reason, cloud_cluster) as session:
                    plan = add_masters(session, hosts, options, allow_even=allow_even)
                    command.carry_out_managed(session, plan)


def _add_master_hosts(
    command: ChangeCommand,
    given: Sequence[str | Host],
    drain: Drain,
    endpoint: EndpointOptions | None,
    *,
    allow_even: bool,
) -> None:
    """Add masters to a self-managed cluster; the ``given`` hosts are names in the inventory, or have addresses."""
    for attempt in command.attempts():
        cluster = command.read_cluster()
        chosen = choose(cluster, given, to_be="master")
        command.offer_host_keys(cluster, chosen)
        with attempt, command.locked(f"add-master {format_names(given)}", cluster) as session:
            planned = Growth(Request(chosen, allow_even, drain, endpoint), command.report.say)
            planned.plan_all(session)
            if endpoint or len(planned.rounds) > 1:
                growth.carry_out(command, session, planned)
            else:
                command.carry_out(session, planned.rounds[0].plan)


def remove_master(
    *,
    nodes: Nodes,
    drain_flags: DrainFlags,
    allow_even: AllowEven = False,
    dead: Dead = False,
    flags: InventoryChangeFlags,
) -> None:
    """Remove masters from a cluster.

    The API stays available. The last master is never removed, nor one that etcd needs for its quorum. Until its etcd
    member is removed, a failure is rolled back; afterwards, run the same command again.

    Exit code 0: all masters are removed, now or by an earlier run. 2: only some are removed, or a part is not done. 4:
    a pod needs a drain option, a host does not answer, or it answers despite --dead; nothing was changed. 5: the change
    is unsafe, for example because nodes use the master directly. 9: a step failed.
    """
    with changing("remove-master", flags) as command:
        drain = drain_flags.to_drain()
        for attempt in command.attempts():
            with attempt, command.locked(f"remove-master {' '.join(nodes)}") as session:
                plan = remove.plan_masters(
                    session, nodes, drain=drain, allow_even=allow_even, dead=dead, progress=command.report.say
                )
                command.carry_out(session, plan)


def replace_master(
    *,
    old: Annotated[str, typer.Argument(metavar="OLD", help="The master to remove.", autocompletion=names.hosts)],
    new: Annotated[
        str,
        typer.Argument(
            metavar="HOST", help="The new master: a name in the inventory, or NAME=ADDRESS.", autocompletion=names.hosts
        ),
    ],
    host_flags: NewHostFlags,
    drain_flags: DrainFlags,
    dead: Dead = False,
    flags: ChangeFlags,
) -> None:
    """Replace a master, for example a permanently lost one.

    The new master serves before the old one is removed. With --dead, the old one is removed first, because etcd accepts
    no new member while another is down.

    Exit code 0: the master is replaced. 2: a part is not done. 4: a check failed. 5: the change is unsafe. 9: a step
    failed.
    """
    with changing("replace-master", flags) as command:
        drain = drain_flags.to_drain()
        for attempt in command.attempts():
            with attempt, command.locked(f"replace-master {old} {new}") as session:
                given = host_flags.parse_hosts([new])
                chosen = choose(session.cluster, given, to_be="master")
                plan = replace.prepare(session, old, chosen[0], drain=drain, dead=dead, progress=command.report.say)
                command.carry_out(session, plan)


def add_etcd(
    *,
    hosts: Hosts,
    host_flags: NewHostFlags,
    allow_even: AllowEven = False,
    flags: Annotated[ChangeFlags, Without("allow_untested")],
) -> None:
    """Add members to an external etcd, one at a time.

    A host of the inventory must be in the group standby or etcd. For a host that is a member already, scaler repairs
    the API servers' --etcd-servers. Until a host votes, a failure is rolled back; afterwards, run the same command
    again.

    Exit code 0: all hosts are members. 2: only some are, or a part is not done. 3: etcd runs on the masters, so use
    add-master. 4: a host failed preflight. 5: the change is unsafe. 9: a step failed.
    """
    with changing("add-etcd", flags) as command:
        given = host_flags.parse_hosts(hosts)
        for attempt in command.attempts():
            cluster = command.read_cluster()
            chosen = choose(cluster, given, to_be="etcd member")
            command.offer_host_keys(cluster, chosen)
            with attempt, command.locked(f"add-etcd {format_names(given)}", cluster) as session:
                plan = add.plan_members(session, chosen, allow_even=allow_even, progress=command.report.say)
                command.carry_out(session, plan)


def remove_etcd(
    *, nodes: Nodes, allow_even: AllowEven = False, dead: Dead = False, flags: InventoryChangeFlags
) -> None:
    """Remove members from an external etcd, one at a time.

    The last member is never removed, nor one that etcd needs for its quorum.

    Exit code 0: all members are removed. 2: only some are, or a part is not done. 3: etcd runs on the masters, so use
    remove-master. 4: a check failed, and nothing was changed. 5: the change is unsafe. 9: a step failed.
    """
    with changing("remove-etcd", flags) as command:
        for attempt in command.attempts():
            with attempt, command.locked(f"remove-etcd {' '.join(nodes)}") as session:
                plan = remove.plan_members(
                    session, nodes, allow_even=allow_even, dead=dead, progress=command.report.say
                )
                command.carry_out(session, plan)


def snapshot(
    *,
    keep: Annotated[
        int | None, typer.Option(min=1, help="Delete all but this many of the snapshots that were taken by hand.")
    ] = None,
    directory: Annotated[
        Path | None, typer.Option(help="The target directory. Default: CLUSTER/snapshots in the state directory.")
    ] = None,
    flags: ClusterFlags,
) -> None:
    """Save a snapshot of etcd to this machine, and verify it.

    It needs room for the database plus 128 MiB, on this machine and in /var/tmp of one member. Earlier snapshots are
    deleted only with --keep, and never those that a job or a change has taken.

    Exit code 0: the snapshot is saved. 4: there is no room for it. 7: no member answers. 8: the copy does not match its
    digest. 9: the snapshot was older than etcd's data, so scaler deleted it.
    """
    with reporting("snapshot", flags.output) as report:
        known = sessions.read_cluster(flags.cluster)
        with sessions.opened(known) as session:
            session.require_known_hosts()
            saved = snapshots.take(session, directory, keep=keep, progress=report.say)
        report.warn(*saved.findings)
        data = {
            "snapshot": str(saved.path),
            "revision": saved.revision,
            "keys": saved.keys,
            "bytes": saved.size,
            "sha256": saved.digest,
            "removed": [str(path) for path in saved.removed],
        }
        keys = "" if saved.keys is None else f", {saved.keys} keys"
        summary = f"{saved.path}: revision {saved.revision}{keys}, {saved.size >> 10} KiB"
        lines = [summary, *(f"deleted {path}" for path in saved.removed)]
        report.result(data, lambda: typer.echo("\n".join(lines)))


def init(flags: Annotated[ChangeFlags, Without("allow_untested", "commit")]) -> None:
    """Create a new cluster from an inventory.

    scaler sets up the CAs, the load balancers, the first etcd member and the first master. The other masters and
    members must answer over SSH already; scaler apply adds them and the workers afterwards.

    A failure is not rolled back: run the command again, and it keeps what exists. It refuses hosts with signs of
    another cluster, like a running component, another CA or data of etcd. For such a cluster, use scaler adopt.

    Exit code 0: the cluster runs. 4: a host cannot be reached, or has another cluster. 9: a step failed.
    """
    with changing("init", flags) as command:
        known = sessions.read_cluster(flags.cluster)
        run = None
        with locking.new_cluster(command.change, known, "init") as session:
            command.change.warn_of_unfinished(known.name)
            wanted = first_master.prepare(session, progress=command.report.say)
            proposal = command.change.propose(session, Proposal(wanted))
            command.show(session, proposal)
            if command.confirm(session, proposal):
                if not flags.yes:
                    # The cluster has no Lease yet, so nothing has kept others off its hosts during the prompt.
                    first_master.must_be_new(session, wanted, progress=command.report.say)
                run = command.change.run(session, proposal, command.progress_printer())
        error = outcome.error(run, {})
        steps = _next_steps(known) if run and not error else []
        data = {
            **outcome.data(wanted, run, {}),
            "kubeconfig": str(known.settings.admin_kubeconfig),
            "next": steps,
        }
        command.report.result(data, lambda: _show_init(run, known.settings.admin_kubeconfig, steps), error)


def _next_steps(known: Cluster) -> list[str]:
    if later_hosts(known):
        return ["scaler status", "scaler apply"]
    workers = " ".join(host.name for host in known.workers) or "HOST"
    return ["scaler status", f"scaler add-node {workers}"]


def _show_init(run: Outcome | None, kubeconfig: Path, steps: list[str]) -> None:
    outcome.show(run)
    if steps:
        typer.echo(f"kubeconfig: {kubeconfig}")
        paragraph(out(), "next:  " + "\n       ".join(steps))


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("add-master", epilog=_ADD_MASTER, no_args_is_help=True)(add_master)
    app.command("remove-master", epilog=_REMOVE_MASTER, no_args_is_help=True)(remove_master)
    app.command("replace-master", epilog=_REPLACE_MASTER, no_args_is_help=True)(replace_master)
    app.command("add-etcd", epilog=_ADD_ETCD, no_args_is_help=True)(add_etcd)
    app.command("remove-etcd", epilog=_REMOVE_ETCD, no_args_is_help=True)(remove_etcd)
    app.command("snapshot", epilog=_SNAPSHOT)(snapshot)
    app.command("init", epilog=_INIT)(init)
