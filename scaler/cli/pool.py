"""``scaler pool``: the node pools of a managed cluster, or those of a self-managed one."""

from __future__ import annotations

from contextlib import suppress
from itertools import chain
from typing import Annotated
lazy from collections.abc import Sequence

import typer

from scaler.cli import names
from scaler.cli.flag_groups import Without
from scaler.cli.help_page import Heading
from scaler.cli.options import (
    BasicChangeFlags,
    ChangeFlags,
    ClusterFlags,
    DrainFlags,
    KeepAutoscaler,
    MaxUnavailable,
    Verify,
    VerifyFirst,
    command_group,
)
from scaler.cli.output.report import reporting
from scaler.cli.run_change import changing, require_managed
from scaler.errors import InputError, ScalerError
from scaler.model.findings import Finding
lazy from scaler.cli.output import machine_pools_view, pool_check_view, pool_outcome
lazy from scaler.cli.output.report import Report
lazy from scaler.cloud import check as cloud_check
lazy from scaler.cloud import cluster_autoscaler
lazy from scaler.cloud import pools as cloud_pools
lazy from scaler.cloud import session as cloud_sessions
lazy from scaler.cloud.pools import spec_of
lazy from scaler.cloud.replace import runs as replacements
lazy from scaler.cloud.replace.recipe import ReplaceOptions
lazy from scaler.cloud.session import CloudSession
lazy from scaler.jobs import config_file, pool_check
lazy from scaler.jobs.actions import Scale
lazy from scaler.model.clouds import CloudCluster
lazy from scaler.model.machine_pools import PoolStatus
lazy from scaler.model.plans.pool_plan import PoolPlan
lazy from scaler.model.pools import Pool as CloudPool
lazy from scaler.session import inventories
lazy from scaler.session import session as sessions
lazy from scaler.status import pools

Pool = Annotated[str, typer.Argument(metavar="POOL", help="The pool: its name or ID.", autocompletion=names.pools)]
Machine = Annotated[str, typer.Option(metavar="TYPE", help="Another machine type, as the cloud names it.")]
Version = Annotated[str, typer.Option("--version", metavar="VERSION", help="Another version of Kubernetes.")]
Image = Annotated[str, typer.Option("--image", metavar="IMAGE", help="Another node image, as the cloud names it.")]

_REPLACE = """Examples:

scaler pool replace web web2 --machine m6i.2xlarge --cluster prod-eks --plan

scaler pool replace web web2 --version 1.33.2 --verify --cluster prod-aks"""

commands = command_group("pool", "Manage the node pools of a cluster.")


@commands.command("list", epilog="Example: scaler pool list --cluster prod-tke")
def list_pools(flags: ClusterFlags) -> None:
    """List the node pools of a cluster.

    Those of a managed cluster are as the cloud reports them, others are as in the inventory.
    """
    with reporting("pool list", flags.output) as report:
        known = inventories.read_managed(flags.cluster)
        if known is None:
            own = _own_pools(report, flags.cluster)
            report.result({"pools": list(map(machine_pools_view.row, own))}, lambda: machine_pools_view.show_pools(own))
            return
        session = cloud_sessions.CloudSession(known)
        pools = _with_cluster_autoscaler(report, session, session.cloud.pools())
        data = {"pools": [pool_outcome.row(pool) for pool in pools]}
        report.result(data, lambda: pool_outcome.show_pools(pools))


@commands.command(epilog="Example: scaler pool show web --cluster prod-tke")
def show(*, pool: Pool, flags: ClusterFlags) -> None:
    """Show a pool and its machines.

    That includes machines that never became nodes, with the reason, and those on standby.
    """
    with reporting("pool show", flags.output) as report:
        known = inventories.read_managed(flags.cluster)
        if known is None:
            (own,) = _own_pools(report, flags.cluster, pool)
            report.result(machine_pools_view.details(own), lambda: machine_pools_view.show_pool(own))
            return
        session = cloud_sessions.CloudSession(known)
        found = session.find(pool)
        machines = session.cloud.instances(found)
        try:
            machines = cloud_pools.with_node_names(session, found, machines)
        except ScalerError as e:
            message = f"cannot read the names of the Nodes: {e.message}"
            report.warn(Finding.action("nodes-unread", message, fix="scaler pool check"))
        (found,) = _with_cluster_autoscaler(report, session, [found])
        data = {**pool_outcome.row(found), "instances": [each.model_dump(mode="json") for each in machines]}
        report.result(data, lambda: pool_outcome.show_pool(found, machines))


def _with_cluster_autoscaler(report: Report, session: CloudSession, pools: Sequence[CloudPool]) -> list[CloudPool]:
    """Return ``pools`` to be shown: those of a Cluster Autoscaler are autoscaled too."""
    managed, unknown = cluster_autoscaler.managed_pools(session, pools)
    if unknown:
        report.warn(unknown)
    return [pool.model_copy(update={"autoscaled": True}) if pool.id in managed else pool for pool in pools]


def _own_pools(report: Report, cluster: str, name: str | None = None) -> tuple[PoolStatus, ...]:
    """Return the pools of a self-managed cluster: all, or the one called ``name``."""
    with sessions.opened_with_failover(sessions.read_cluster(cluster)) as session:
        found = pools.inspect(session) if name is None else (pools.find(session, name),)
    for machine in chain.from_iterable(pool.machines for pool in found):
        if (power := machine.power) and power.why:
            report.warn(Finding.action("power-unknown", power.why, fix=power.next, subject=machine.name))
    return found


@commands.command(epilog="Example: scaler pool create batch --like web --size 3 --cluster prod-tke")
def create(
    *,
    name: Annotated[str, typer.Argument(metavar="NAME", help="The new pool's name.")],
    like: Annotated[
        str, typer.Option(metavar="POOL", help="The pool to copy all other settings from.", autocompletion=names.pools)
    ],
    size: Annotated[int, typer.Option(min=0, help="Nodes of the whole pool.")],
    machine: Machine = "",
    version: Version = "",
    image: Image = "",
    verify: Verify = False,
    flags: Annotated[ChangeFlags, Without("prepare", "commit")],
) -> None:
    """Create a pool in a cloud, with the settings of another one.

    The command waits until its machines run and their nodes are Ready.

    Exit code 0: the pool is created. 2: some nodes are missing, or failed the smoke tests and stay in the pool. 13 to
    21: the cloud returned an error.
    """
    with changing("pool create", flags) as command:
        spec = cloud_pools.spec_of(name, size, machine=machine, version=version, image=image)
        known = require_managed(flags.cluster)
        for attempt in command.attempts():
            with attempt, command.locked_managed(f"pool create {name}", known) as session:
                plan = cloud_pools.create(session, spec, like=like, verify=verify)
                command.carry_out_managed(session, plan)


@commands.command(epilog=_REPLACE)
def replace(
    *,
    old: Annotated[str, typer.Argument(metavar="OLD", help="The pool: its name or ID.", autocompletion=names.pools)],
    new: Annotated[str, typer.Argument(metavar="NEW", help="The new pool's name.")],
    machine: Machine = "",
    version: Version = "",
    image: Image = "",
    size: Annotated[
        int | None, Heading.MORE.option(min=0, help="Nodes of the new pool, if it needs more than the old one has.")
    ] = None,
    max_surge: Annotated[
        int | None, Heading.MORE.option(min=1, help="Nodes to add at a time; by default one in each zone.")
    ] = None,
    max_unavailable: MaxUnavailable = 1,
    verify: VerifyFirst = False,
    autoscaler: KeepAutoscaler = None,
    drain_flags: Annotated[DrainFlags, Without("keep_cordon")],
    flags: Annotated[ChangeFlags, Without("prepare", "commit")],
) -> None:
    """Replace a pool in a cloud by one with another machine type, version or image.

    The new pool grows while the old one is drained node by node, so the number of nodes never falls below the old size.
    It gets the zones, labels, taints and autoscaling of the old pool, which is deleted at the end. Until then, scaler
    runs rollback moves everything back.

    Exit code 0: the pool is replaced. 2: a new node failed the smoke tests. 3: NEW exists already. 4: a pod needs a
    drain option or would not run on the new nodes; nothing was changed. 5: --size is too small, or the old pool cannot
    be replaced. 9: the pods do not fit, or a node could not be drained. 13 to 21: the cloud returned an error.
    """
    with changing("pool replace", flags) as command:
        known, spec = require_managed(flags.cluster), spec_of(new, 0, machine=machine, version=version, image=image)
        drain = drain_flags.to_drain()
        how = ReplaceOptions(drain, max_surge, max_unavailable, verify, autoscaler or "")
        for attempt in command.attempts():
            with attempt, command.locked_managed(f"pool replace {old} {new}", known) as session:
                plan = replacements.replace_pool(session, old, spec, size, how)
                command.carry_out_managed(session, _with_job_warnings(known, plan))


def _pools_of_jobs(cluster: CloudCluster, *, only_enabled: bool) -> dict[str, str]:
    """Return the pool of each job that scales one."""
    if not config_file.find(cluster.directory):
        return {}
    pools = {}
    for name, job in config_file.read(cluster.directory, cluster.name, cluster.settings.kind).jobs.items():
        if isinstance(job.action, Scale) and job.action.pool and (job.enabled or not only_enabled):
            pools[name] = job.action.pool
    return pools


def _with_job_warnings(cluster: CloudCluster, plan: PoolPlan) -> PoolPlan:
    """Return ``plan`` with an action for each job that scales the pool which the plan deletes."""
    names = {name for host in plan.hosts if host.id == plan.wants.pool for name in (host.name, host.id)}
    fix = f"edit {config_file.find(cluster.directory)}"
    try:
        pools_of_jobs = _pools_of_jobs(cluster, only_enabled=False)
    except InputError as e:
        message = f"cannot check whether a job scales the pool: {e.message}"
        return plan.with_warnings(Finding.action("jobs-unread", message, fix=fix))
    for job, pool in pools_of_jobs.items():
        if pool in names:
            message = f"job {job} scales pool {pool}, and fails once that is deleted"
            plan = plan.with_warnings(Finding.action("job-needs-pool", message, fix=fix))
    return plan


@commands.command(epilog="Example: scaler pool check --cluster prod-eks")
def check(flags: ClusterFlags) -> None:
    """Check the access to a managed cluster, and show what each command still needs.

    It only reads. It tries the credentials, the permissions that the cloud can test, the kubeconfig and its RBAC
    rights, whether each machine has a Node, and the pools, sizes and timers of the jobs.

    A permission is untested if the cloud cannot test it without a change. Quotas, the capacity of zones and admission
    policies are not checked.

    Exit code 0: nothing is known to be missing. 4: something is missing. 7: the cloud or the cluster does not answer.
    14: the credentials are not accepted.
    """
    with reporting("pool check", flags.output) as report:
        known, pools_of_jobs = require_managed(flags.cluster), {}
        # The check of the jobs reports a broken file.
        with suppress(InputError):
            pools_of_jobs = _pools_of_jobs(known, only_enabled=True)
        session = cloud_sessions.CloudSession(known)
        found = cloud_check.collect(session, pools_of_jobs, pool_check.check_jobs(session))
        report.result(pool_check_view.data(found), lambda: pool_check_view.show(found), found.error)


@commands.command(epilog="Example: scaler pool delete batch --cluster prod-tke --plan")
def delete(*, pool: Pool, drain_flags: DrainFlags, flags: BasicChangeFlags) -> None:
    """Delete a pool in a cloud, with its machines.

    All its nodes are cordoned and drained first. The plan warns of jobs that scale the pool.

    Exit code 0: the pool is deleted. 4: a pod needs a drain option. 5: the pool is protected from deletion, or it is
    the last one and no other node takes pods. 9: a node could not be drained.
    """
    with changing("pool delete", flags) as command:
        known = require_managed(flags.cluster)
        drain = drain_flags.to_drain()
        for attempt in command.attempts():
            with attempt, command.locked_managed(f"pool delete {pool}", known) as session:
                plan = cloud_pools.delete(session, pool, drain)
                command.carry_out_managed(session, _with_job_warnings(known, plan))


@commands.command(epilog="Example: scaler pool autoscale web --min 2 --max 20 --cluster prod-tke")
def autoscale(
    *,
    pool: Pool,
    least: Annotated[int | None, typer.Option("--min", min=0, help="Minimum size.")] = None,
    most: Annotated[int | None, typer.Option("--max", min=0, help="Maximum size.")] = None,
    off: Annotated[
        bool, typer.Option("--off", help="Disable autoscaling for the pool; many clouds forget its limits then.")
    ] = False,
    flags: BasicChangeFlags,
) -> None:
    """Enable the cloud's autoscaler for a pool and set its limits, or disable it.

    A limit that you omit stays as it is. Limits that would change the size now are refused: set those with scaler scale
    --min and --max, which does not enable the autoscaler.

    Exit code 0: the limits are set. 5: the size is outside the limits. 20: the cloud does not support --off, like EKS.
    """
    with changing("pool autoscale", flags) as command:
        known = require_managed(flags.cluster)
        for attempt in command.attempts():
            with attempt, command.locked_managed(f"pool autoscale {pool}", known) as session:
                plan = cloud_pools.autoscale(session, pool, low=least, high=most, off=off)
                command.carry_out_managed(session, plan)
