"""The commands for workers."""

from __future__ import annotations

import shlex
from functools import partial
from typing import Annotated
lazy from collections.abc import Mapping, Sequence

import typer

from scaler.cli import names
from scaler.cli.help_page import Heading
from scaler.cli.options import (
    Autoscaler,
    BasicChangeFlags,
    ChangeFlags,
    Dead,
    DrainFlags,
    Hosts,
    InventoryChangeFlags,
    MaxUnavailable,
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

scaler add-node n2 n3 --cluster prod --plan

scaler add-node n4=10.0.0.4 n5=10.0.0.5 --user ops --pool web --cluster prod"""
_REMOVE_NODE = """Examples:

scaler remove-node n2 n3 --cluster prod --plan

scaler remove-node n2 n3 --timeout 10m --max-unavailable 2 --cluster prod

scaler remove-node n4 --dead --cluster prod"""
_SCALE = """Examples:

scaler scale --workers 10 --cluster prod --plan

scaler scale --pool web --to +2 --cluster prod"""
_PREFETCH = """Examples:

scaler prefetch --cluster prod

scaler prefetch --pool web --cluster prod --plan

scaler prefetch n2 n3 --cluster prod --yes"""


def add_node(
    *,
    hosts: Hosts = [],  # noqa: B006 - never changed
    host_flags: NewHostFlags,
    keep_going: Annotated[
        bool, typer.Option("--keep-going", help="Continue with the hosts that pass preflight.")
    ] = False,
    pool: Annotated[str, typer.Option(help="The pool to add the nodes to.", autocompletion=names.pools)] = "",
    label: Annotated[
        list[str], typer.Option(metavar="KEY=VALUE", help="A label for the Nodes; it is written to node_labels.")
    ] = [],  # noqa: B006 - never changed
    taint: Annotated[
        list[str], typer.Option(metavar="KEY=VALUE:EFFECT", help="A taint for the Nodes; it is written to node_taints.")
    ] = [],  # noqa: B006 - never changed
    verify: Verify = False,
    server_flags: ServerFlags,
    flags: ChangeFlags,
) -> None:
    """Add workers to a cluster.

    scaler checks the hosts, joins them in parallel, runs smoke tests on the new nodes, and writes them into the
    inventory. A host of the inventory must be in the group standby or workers.

    Managed clusters:
    To add new machines, use scaler scale. On ACK and TKE, this command adds existing servers to --pool. HOST is then
    the ID of a server, and its system disk is erased.

    Exit code 0: all nodes joined. 2: only some joined, or a part is not done or not verified. 4: a host or the cluster
    failed preflight, and nothing was changed. 9: no node joined.
    """
    with changing("add-node", flags) as command:
        managed = inventories.read_managed(flags.cluster)
        if not hosts:
            raise _no_hosts_error(pool or ("POOL" if managed else ""))
        if managed is None:
            server_flags.must_be_unset()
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
        else:
            how = server_flags.to_options(hosts)._replace(keep_going=keep_going, verify=verify)
            doing = f"add-node {' '.join(hosts)} --pool {pool}"
            for attempt in command.attempts():
                with attempt, command.locked_managed(doing, managed) as session:
                    plan = add_workers(session, pool, hosts, how)
                    command.carry_out_managed(session, plan)


def _no_hosts_error(pool: str) -> InputError:
    """Return the error of add-node without hosts, with the command that chooses a machine itself."""
    command = f"scaler scale --pool {shlex.quote(pool)} --to +1" if pool else "scaler scale --workers +1"
    return InputError(
        "name the hosts that become workers", hint=f"scaler add-node HOST; or to add any machine: {command}"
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
    max_unavailable: MaxUnavailable = 1,
    dead: Dead = False,
    to_standby: Annotated[
        bool,
        typer.Option(
            "--keep-binaries",
            help="Keep binaries and images, so that the host joins again quickly.",
        ),
    ] = False,
    keep: Annotated[
        bool | None,
        Heading.CLOUDS.option(
            "--keep-instances/--terminate-instances",
            help="ACK, TKE: keep the instances running, or not. Default: keep those added as existing servers.",
        ),
    ] = None,
    autoscaler: Autoscaler = None,
    flags: InventoryChangeFlags,
) -> None:
    """Remove workers from a cluster.

    scaler drains the nodes, deletes them from the cluster, resets the hosts, and moves them to the group standby.

    Managed clusters:
    After the drain, the machines are terminated and the pool's size is reduced. A server that was added by its ID is
    kept. --dead and --keep-binaries are refused.

    Exit code 0: all nodes are removed, now or by an earlier run. 2: only some are removed, or a part is not done. 3: a
    name is unknown, or is a master. 4: a pod needs a drain option, or a host does not answer; nothing was changed. 9:
    no node was removed.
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
    pool: Annotated[str, typer.Option(help="The pool to scale.", autocompletion=names.pools)] = "",
    to: Annotated[
        str, typer.Option(metavar="SIZE", help="The size of --pool, like 10, or a change, like +3 or -2.")
    ] = "",
    workers: Annotated[str, typer.Option(metavar="SIZE", help="Like --to, but for all workers, without --pool.")] = "",
    at_least: Annotated[
        int | None,
        Heading.SCRIPTS.option(min=0, help="Add nodes if the pool has fewer; without --pool, count all workers."),
    ] = None,
    at_most: Annotated[
        int | None,
        Heading.SCRIPTS.option(min=0, help="Remove nodes if the pool has more; without --pool, count all workers."),
    ] = None,
    least: Annotated[
        int | None, Heading.CLOUDS.option("--min", min=0, help="Set the autoscaler's minimum, and grow to it.")
    ] = None,
    most: Annotated[
        int | None,
        Heading.CLOUDS.option("--max", min=1, help="Set the autoscaler's maximum, and shrink to it."),
    ] = None,
    partially: Annotated[
        bool,
        Heading.SCRIPTS.option(
            "--partial",
            help="Continue if too few hosts can be added; includes --partial-shrink.",
        ),
    ] = False,
    partial_shrink: Annotated[
        bool,
        Heading.SCRIPTS.option("--partial-shrink", help="Remove as many nodes as is safe if not all can be removed."),
    ] = False,
    autoscaler: Autoscaler = None,
    rollback: Rollback = False,
    verify: Verify = False,
    provider_picks: Annotated[
        bool,
        Heading.CLOUDS.option(
            "--provider-picks", help="Let the cloud choose the machines; scaler does not drain them."
        ),
    ] = False,
    drain_flags: DrainFlags,
    max_unavailable: MaxUnavailable = 1,
    flags: ChangeFlags,
) -> None:
    """Set the number of workers, or of nodes in a pool.

    scaler takes hosts from the group standby, and returns them there after a drain and a reset. It removes unhealthy
    nodes first, then those that are cheapest to drain, and keeps the zones balanced. Hosts with power settings are
    powered on, and with standby_power: off they are shut down again.

    Managed clusters:
    The cloud creates and terminates the machines of --pool, which is a name or an ID. --workers and --partial are
    refused. If no node is new, --verify tests all nodes of the pool.

    Exit code 0: the size is reached. 2: the size is only partly reached, or some nodes failed the smoke tests. 4: too
    few hosts pass preflight, or too few nodes can be drained. 5: the size is outside the limits, or the pool is
    autoscaled. 9: a step failed. 13 to 21: the cloud returned an error.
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

    A later join then has nothing to copy. Hosts that do not answer are left out.

    Exit code 0: all hosts have the files. 2: only some have them. 4: no host could be reached. 9: the copy failed on
    all hosts.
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
