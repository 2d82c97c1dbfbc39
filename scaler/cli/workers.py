"""The commands for workers."""

from __future__ import annotations

import shlex
from functools import partial
from typing import Annotated
lazy from collections.abc import Mapping, Sequence

import typer

from scaler.cli import names
from scaler.cli.options import (
    DEAD,
    Autoscaler,
    BasicChangeFlags,
    ChangeFlags,
    DrainFlags,
    Hosts,
    InventoryChangeFlags,
    NewHostFlags,
    Nodes,
    Rollback,
    Verify,
)
from scaler.cli.run_change import ChangeCommand, changing
from scaler.cli.server_flags import ServerFlags
from scaler.errors import InputError, PartialError
from scaler.model.sizes import SizeRange
lazy from scaler.cli.output import outcome
lazy from scaler.cloud import remove_nodes
lazy from scaler.cloud import scale as cloud_scale
lazy from scaler.cloud.servers.planning import add_workers
lazy from scaler.model.clouds import CloudCluster
lazy from scaler.model.inventory import Host
lazy from scaler.model.machine_pools import Carried
lazy from scaler.nodes.join.new_hosts import format_names
lazy from scaler.session import inventories
lazy from scaler.workers.add import named_hosts
lazy from scaler.workers.add import planning as add
lazy from scaler.workers.prefetch import planning as prefetching
lazy from scaler.workers.remove import planning as remove
lazy from scaler.workers.scale import planning as worker_scale
lazy from scaler.workers.scale.rounds import SpareRounds

_ADD_NODE = """Examples:

scaler add-node n2 n3 n4 --cluster prod

scaler add-node n2 n3 --cluster prod --plan

scaler add-node n4=10.0.0.4 n5=10.0.0.5 n6 --pool web --cluster prod

scaler add-node 10.0.0.17 --name n7 --user ops --key ~/.ssh/ops --cluster prod --yes

scaler add-node n7.mgmt.example.com --name n7 --node-ip 10.0.0.17 --cluster prod

scaler add-node ins-1a2b3c4d --pool web --key-pair skey-5e6f7a8b --cluster prod-tke"""
_REMOVE_NODE = """Examples:

scaler remove-node n2 n3 --cluster prod --plan

scaler remove-node n2 n3 --cluster prod --timeout 10m --max-unavailable 2

scaler remove-node n2 --cluster prod --keep-binaries

scaler remove-node n4 --cluster prod --dead --yes"""
_SCALE = """Examples:

scaler scale --cluster prod-tke --pool web --to 10 --plan

scaler scale --cluster prod-tke --pool web --to +3 --verify --rollback

scaler scale --cluster prod-tke --pool web --to -2 --timeout 10m

scaler scale --cluster prod-tke --pool web --min 6 --max 20

scaler scale --cluster prod --workers 10

scaler scale --cluster prod --at-least 10

scaler scale --cluster prod --pool web --to +2 --partial"""
_PREFETCH = """Examples:

scaler prefetch --cluster prod

scaler prefetch --pool web --cluster prod --plan

scaler prefetch n2 n3 --cluster prod --yes"""


def add_node(
    *,
    hosts: Hosts = [],  # noqa: B006 - never changed
    host_flags: NewHostFlags,
    keep_going: Annotated[
        bool, typer.Option("--keep-going", help="Continue with the hosts or servers that pass preflight.")
    ] = False,
    pool: Annotated[str, typer.Option(help="The pool to add the nodes to.", autocompletion=names.pools)] = "",
    label: Annotated[
        list[str], typer.Option(metavar="KEY=VALUE", help="A label for the Nodes; it is written to node_labels.")
    ] = [],  # noqa: B006 - never changed
    taint: Annotated[
        list[str], typer.Option(metavar="KEY=VALUE:EFFECT", help="A taint for the Nodes; it is written to node_taints.")
    ] = [],  # noqa: B006 - never changed
    count: Annotated[int, typer.Option(min=1, help="Managed cluster: the same as scale --to +N.")] = 1,
    autoscaler: Autoscaler = None,
    rollback: Rollback = False,
    verify: Verify = False,
    server_flags: ServerFlags,
    flags: ChangeFlags,
) -> None:
    """Add workers to a cluster.

    Run preflight, join all hosts at once, run smoke tests, then write the inventory. On a managed cluster, add
    nodes to a pool, as scale does. On ACK and TKE, HOST is the ID of an existing server: its system disk is erased.

    Exit code 0: all nodes joined. 2: some did. 4: a host failed preflight, nothing was changed.
    """
    with changing("add-node", flags) as command:
        managed = inventories.read_managed(flags.cluster)
        if managed is None or not hosts:
            server_flags.must_be_unset()
        if managed is None:
            _require_hosts(hosts, pool)
            marks = named_hosts.parse_marks(label, taint)
            _add_hosts(command, host_flags.parse_hosts(hosts), pool or None, marks, keep_going=keep_going)
        elif label or taint:
            raise InputError(
                "--label and --taint are for self-managed clusters: the nodes of a pool in a cloud are all alike",
                hint="leave them out, or create a pool that has them: scaler pool create --help",
            )
        elif not pool:
            raise InputError(
                f"cluster {managed.name} is of kind {managed.settings.kind}: name the pool with --pool",
                hint="list the pools: scaler pool list; for a new machine: scaler scale --pool POOL --to +1",
            )
        elif hosts:
            for_sizes = {"--count": count != 1, "--autoscaler": autoscaler, "--rollback": rollback}
            _refuse(for_sizes, "this command adds existing servers")
            how = server_flags.to_options(hosts)._replace(keep_going=keep_going, verify=verify)
            doing = f"add-node {' '.join(hosts)} --pool {pool}"
            for attempt in command.attempts():
                with attempt, command.locked_managed(doing, managed) as session:
                    plan = add_workers(session, pool, hosts, how)
                    command.carry_out_managed(session, plan)
        else:
            options = cloud_scale.ScaleOptions(autoscaler=autoscaler or "", rollback=rollback, verify=verify)
            _scale_pool(command, managed, f"add-node --pool {pool} --count {count}", pool, f"+{count}", options)


def _require_hosts(hosts: Sequence[str], pool: str) -> None:
    """Refuse add-node on a self-managed cluster if it has no hosts."""
    if not hosts:
        command = f"scaler scale --pool {shlex.quote(pool)} --to +1" if pool else "scaler scale --workers +1"
        raise InputError(
            "name the hosts that become workers of this self-managed cluster",
            hint=f"scaler add-node HOST; or take any host on standby: {command}",
        )


def _add_hosts(
    command: ChangeCommand, given: Sequence[str | Host], pool: str | None, marks: Carried | None, *, keep_going: bool
) -> None:
    """Add workers to a self-managed cluster; each of ``given`` is a name in the inventory, or a new host."""
    for attempt in command.attempts():
        cluster = command.read_cluster()
        chosen = named_hosts.choose(cluster, given, pool, marks)
        command.offer_host_keys(cluster, chosen)
        with attempt, command.locked(f"add-node {format_names(given)}", cluster) as session:
            prepared = add.prepare(session, chosen, keep_going=keep_going, progress=command.report.say)
            command.carry_out(session, prepared.plan, prepared.refused)


def remove_node(
    *,
    nodes: Nodes,
    drain_flags: DrainFlags,
    max_unavailable: Annotated[int, typer.Option(min=1, help="Maximum number of nodes to drain in parallel.")] = 1,
    dead: Annotated[bool, typer.Option("--dead", help=f"Self-managed cluster: the hosts are {DEAD}")] = False,
    to_standby: Annotated[
        bool,
        typer.Option(
            "--keep-binaries",
            help="Self-managed cluster: keep binaries and images for a quick join. Hosts go to standby either way.",
        ),
    ] = False,
    keep: Annotated[
        bool | None,
        typer.Option(
            "--keep-instances/--terminate-instances",
            help="ACK, TKE: keep the instances running, or not. Default: keep those added as existing servers.",
        ),
    ] = None,
    autoscaler: Autoscaler = None,
    flags: InventoryChangeFlags,
) -> None:
    """Remove workers from a cluster.

    Drain them, delete their Nodes, reset the hosts, and move them to standby. On a managed cluster, terminate their
    instances and reduce the pool's size; a server that was added by its ID is kept.

    Exit code 0: all are removed. 2: some are. 4: a check failed, nothing was changed.
    """
    with changing("remove-node", flags) as command:
        drain = drain_flags.to_drain()
        known = inventories.read_managed(flags.cluster)
        if known is not None:
            hosts_only = [option for option, given in (("--keep-binaries", to_standby), ("--dead", dead)) if given]
            if hosts_only:
                raise InputError(f"{hosts_only[0]} is for hosts of self-managed clusters", hint="leave it out")
            options = remove_nodes.RemovalOptions(drain, max_unavailable, autoscaler or "", keep=keep)
            _remove_from_pools(command, known, nodes, options)
            return
        clouds = {"--keep-instances": keep, "--terminate-instances": keep is False}
        _refuse(clouds, f"{flags.cluster} is a self-managed cluster")
        for attempt in command.attempts():
            with attempt, command.locked(f"remove-node {' '.join(nodes)}") as session:
                plan = remove.prepare(
                    session,
                    nodes,
                    drain=drain,
                    max_unavailable=max_unavailable,
                    dead=dead,
                    to_standby=to_standby,
                    progress=command.report.say,
                )
                command.carry_out(session, plan)


def _remove_from_pools(
    command: ChangeCommand, cluster: CloudCluster, nodes: Sequence[str], options: remove_nodes.RemovalOptions
) -> None:
    """Remove ``nodes`` from a managed cluster."""
    for attempt in command.attempts():
        with attempt, command.locked_managed(f"remove-node {' '.join(nodes)}", cluster) as session:
            plan = remove_nodes.prepare(session, nodes, options, progress=command.report.say)
            command.carry_out_managed(session, plan)


def scale(
    *,
    pool: Annotated[
        str, typer.Option(help="The pool: its name, or on a managed cluster its ID.", autocompletion=names.pools)
    ] = "",
    to: Annotated[
        str, typer.Option(metavar="SIZE", help="The size of --pool, like 10, or a change, like +3 or -2.")
    ] = "",
    workers: Annotated[
        str, typer.Option(metavar="SIZE", help="Self-managed cluster: like --to, but for all workers, without --pool.")
    ] = "",
    at_least: Annotated[
        int | None, typer.Option(min=0, help="Add nodes if the pool has fewer; without --pool, count all workers.")
    ] = None,
    at_most: Annotated[
        int | None, typer.Option(min=0, help="Remove nodes if the pool has more; without --pool, count all workers.")
    ] = None,
    least: Annotated[
        int | None, typer.Option("--min", min=0, help="Managed cluster: set the autoscaler's minimum, and grow to it.")
    ] = None,
    most: Annotated[
        int | None,
        typer.Option("--max", min=1, help="Managed cluster: set the autoscaler's maximum, and shrink to it."),
    ] = None,
    partially: Annotated[
        bool,
        typer.Option(
            "--partial",
            help="Self-managed cluster: continue if too few hosts can be added or removed; includes --partial-shrink.",
        ),
    ] = False,
    partial_shrink: Annotated[
        bool, typer.Option("--partial-shrink", help="Remove as many nodes as is safe if not all can be removed.")
    ] = False,
    autoscaler: Autoscaler = None,
    rollback: Rollback = False,
    verify: Verify = False,
    provider_picks: Annotated[
        bool, typer.Option("--provider-picks", help="Managed cluster: the provider chooses the instances; no drain.")
    ] = False,
    drain_flags: DrainFlags,
    max_unavailable: Annotated[int, typer.Option(min=1, help="Maximum number of nodes to drain in parallel.")] = 1,
    flags: ChangeFlags,
) -> None:
    """Set the number of workers, or of nodes in a pool.

    When it shrinks, unhealthy nodes are removed first, then those that are cheapest to drain, and zones stay balanced;
    the annotations of autoscalers are respected. A self-managed cluster takes hosts from standby, and returns them
    there after a reset; hosts with power settings are powered on, and shut down with standby_power: off.

    Exit code 0: done. 2: some nodes arrived or left, or some failed their tests. 4: too few hosts pass preflight, or
    too few nodes can be drained. 5: outside the limits, or autoscaled. 15 to 21: errors of the cloud.
    """
    with changing("scale", flags) as command:
        drain = drain_flags.to_drain()
        allowed, limits = SizeRange(at_least, at_most), SizeRange(least, most)
        _check_ranges(to or workers, allowed, limits)
        size = to or workers or allowed
        known = inventories.read_managed(flags.cluster)
        if known is None:
            clouds = {"--autoscaler": autoscaler, "--rollback": rollback, "--verify": verify}
            clouds |= {"--provider-picks": provider_picks, "--min": least is not None, "--max": most is not None}
            _refuse(clouds, f"{flags.cluster} is a self-managed cluster")
            if not allowed.is_set:
                _require_one_size(pool, to, workers)
            how = worker_scale.WorkerScaleOptions(partially, drain, max_unavailable, partial_shrink or partially)
            _scale_workers(command, pool or None, size, how)
            return
        _refuse(
            {"--workers": workers, "--partial": partially}, f"cluster {known.name} is of kind {known.settings.kind}"
        )
        if not pool or not (to or allowed.is_set or limits.is_set):
            raise InputError(
                "no pool or no size given", hint="use --pool POOL with --to SIZE, --at-least, --at-most, --min or --max"
            )
        if limits.is_set and (rollback or autoscaler in {"pin", "disable"}):
            other = "--rollback" if rollback else f"--autoscaler {autoscaler}"
            raise InputError(f"{other} cannot be combined with --min and --max", hint="leave it out")
        of_pool = cloud_scale.ScaleOptions(
            autoscaler or "",
            rollback,
            provider_picks,
            drain,
            max_unavailable,
            verify,
            partial_shrink=partial_shrink,
            limits=limits,
        )
        _scale_pool(command, known, f"scale {pool} {to or allowed.within(limits)}", pool, size, of_pool)


def _scale_pool(
    command: ChangeCommand,
    cluster: CloudCluster,
    doing: str,
    pool: str,
    size: str | SizeRange,
    options: cloud_scale.ScaleOptions,
) -> None:
    """Scale a pool of a managed cluster."""
    for attempt in command.attempts():
        with attempt, command.locked_managed(doing, cluster) as session:
            plan = cloud_scale.prepare(session, pool, size, options, progress=command.report.say)
            command.carry_out_managed(session, plan)


def _scale_workers(
    command: ChangeCommand, pool: str | None, size: str | SizeRange, how: worker_scale.WorkerScaleOptions
) -> None:
    """Scale a self-managed cluster, and replace hosts that fail to join in further rounds; report all as one run."""
    rounds = SpareRounds(command.report.say, command.report.warn)
    while rounds.begin_next():
        for attempt in command.attempts():
            with rounds, attempt, command.locked(f"scale {pool or 'workers'} {size}") as session:
                plan = worker_scale.next_plan(session, rounds, pool, size, how, progress=command.report.say)
                run = command.perform(session, plan)
                rounds.add(plan, run)
    plan = worker_scale.combine(rounds)
    run = rounds.outcome
    error = None if command.flags.plan else outcome.sizing_error(plan, run)
    show = partial(outcome.show_sizing, plan, run, verbose=command.flags.verbose)
    command.report.result(outcome.sizing_data(plan, run), show, error)


def _check_ranges(size: str, allowed: SizeRange, limits: SizeRange) -> None:
    if size and allowed.is_set:
        raise InputError("--at-least and --at-most cannot be combined with --to or --workers", hint="use one of them")
    if allowed.is_empty:
        raise InputError(f"--at-least {allowed.least} is more than --at-most {allowed.most}")
    if limits.is_empty:
        raise InputError(f"--min {limits.least} is more than --max {limits.most}")


def _refuse(options: Mapping[str, object], whose: str) -> None:
    """Refuse options that are for the other kind of cluster."""
    if given := [option for option, value in options.items() if value]:
        raise InputError(f"{whose}, {' and '.join(given)} is not for it", hint="leave it out")


def _require_one_size(pool: str, to: str, workers: str) -> None:
    if bool(workers) == bool(pool or to) or bool(pool) != bool(to):
        raise InputError(
            "specify either --workers, or --pool with --to, or --at-least or --at-most",
            hint="--workers SIZE sets the number of all workers, --pool POOL --to SIZE that of a pool",
        )


def prefetch(
    *,
    hosts: Annotated[
        list[str],
        typer.Argument(
            metavar="HOST...",
            help="Names in the inventory; all hosts on standby by default.",
            autocompletion=names.hosts,
        ),
    ] = [],  # noqa: B006 - never changed
    pool: Annotated[str, typer.Option(help="Only hosts of this pool.", autocompletion=names.pools)] = "",
    flags: BasicChangeFlags,
) -> None:
    """Copy binaries and images to hosts on standby.

    They join within seconds later.

    Exit code 0: all hosts have them. 2: some do. 4: no host could be reached.
    """
    with changing("prefetch", flags) as command:
        for attempt in command.attempts():
            cluster = command.read_cluster()
            chosen = prefetching.choose(cluster, hosts, pool or None)
            command.offer_host_keys(cluster, chosen)
            with attempt, command.locked(" ".join(["prefetch", *hosts]), cluster) as session:
                ready = prefetching.prepare(session, chosen, progress=command.report.say)
                run = command.perform(session, ready.plan)
                error = None if flags.plan else outcome.error(run, ready.refused)
                if error is not None and ready.plan.present:
                    # Some hosts have everything already.
                    error = PartialError(error.message, hint=error.hint)
                show = partial(outcome.show, run, verbose=flags.verbose)
                command.report.result(outcome.data(ready.plan, run, ready.refused), show, error)


def register(app: typer.Typer) -> None:
    """Add the commands."""
    app.command("add-node", epilog=_ADD_NODE, no_args_is_help=True)(add_node)
    app.command("remove-node", epilog=_REMOVE_NODE, no_args_is_help=True)(remove_node)
    app.command("scale", epilog=_SCALE, no_args_is_help=True)(scale)
    app.command("prefetch", epilog=_PREFETCH)(prefetch)
