"""Decide which machines keep running when they leave the cluster: by default, those that the pool did not create."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud.providers import AcceptsServers
from scaler.cloud.servers import record
from scaler.errors import CloudError, CredentialsError, GuardError, UnreachableError
from scaler.gateways.kube import ForbiddenError

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.cloud.providers import Cloud
    from scaler.gateways.kube import Kube
    from scaler.model.pools import Instance, Pool
    from scaler.plan.pool_plan import PoolPlan, Wants


class AddedServers(NamedTuple):
    """The IDs of added servers; with ``warnings``, there may be more."""

    ids: frozenset[str] = frozenset()
    warnings: tuple[str, ...] = ()


def find_added(cloud: Cloud, kube: Kube, instances: Sequence[Instance]) -> AddedServers:
    """Return which of ``instances`` were added as existing servers, by the cloud's data and by scaler's record."""
    if not instances or not isinstance(cloud, AcceptsServers):
        return AddedServers()
    added: set[str] = set()
    warnings = []
    try:
        added |= cloud.servers().added_by_hand(instances)
    except (CredentialsError, UnreachableError) as e:
        warnings.append(f"a server that was added in the console cannot be recognized, and is terminated: {e.message}")
    try:
        added |= record.read(kube).keys() & {each.id for each in instances}
    except ForbiddenError as e:
        if warnings:
            raise GuardError(
                f"neither the cloud nor the cluster reports which servers must be kept: {e.message}",
                hint=f"allow the kubeconfig to get the ConfigMap {record.NAMESPACE}/{record.NAME}",
            ) from e
    return AddedServers(frozenset(added), tuple(warnings))


def with_kept_servers(
    cloud: Cloud, kube: Kube, plan: PoolPlan, pools: Iterable[Pool], *, keep: bool | None = None
) -> PoolPlan:
    """Return ``plan`` with the decision for each machine that leaves ``pools``; ``keep`` is the operator's for all.

    Raises GuardError if the cloud would refuse to terminate one of the others.
    """
    if not isinstance(cloud, AcceptsServers):
        return plan
    leaving_by_pool = [(pool, _leaving(cloud, plan, pool)) for pool in pools]
    leaving = [each for _, instances in leaving_by_pool for each in instances]
    if keep is not None:
        plan = plan.wanting(keep=keep, kept={each.id: keep or each.prepaid for each in leaving})
    else:
        added = find_added(cloud, kube, leaving)
        plan = plan.with_warnings(*added.warnings)
        if added.ids:
            plan = plan.wanting(kept={each.id: each.id in added.ids or each.prepaid for each in leaving})
    for pool, instances in leaving_by_pool:
        _must_be_terminable(cloud, plan, pool, instances)
    return plan


def _leaving(cloud: Cloud, plan: PoolPlan, pool: Pool) -> list[Instance]:
    """Return the machines of ``pool`` that the plan names; all of them if it deletes the pool."""
    is_deleted = pool.id == plan.wants.pool and plan.has_step("deletes-pool")
    named = {machine.instance for machine in plan.wants.machines.values()}
    return [each for each in cloud.instances(pool) if is_deleted or each.id in named]


def _must_be_terminable(cloud: AcceptsServers, plan: PoolPlan, pool: Pool, leaving: Sequence[Instance]) -> None:
    """Refuse before the drain what the cloud would refuse after it."""
    wants = plan.wants
    names = {machine.instance: name for name, machine in wants.machines.items() if not machine.terminating}
    to_terminate = [each for each in leaving if each.id in names and not wants.kept.get(each.id)]
    try:
        refused = cloud.servers().must_be_kept(pool, to_terminate)
    except (CloudError, UnreachableError):
        # The permission for this is optional, and the removal itself is checked by the cloud.
        return
    if nodes := sorted(names[instance] for instance in refused & names.keys()):
        raise GuardError(
            f"{', '.join(nodes)}: the cloud refuses to terminate a prepaid instance of pool {pool.name}",
            hint=f"remove the node, and keep its instance: scaler remove-node {shlex.join(nodes)} --keep-instances",
        )


def to_keep(cloud: Cloud, kube: Kube, wants: Wants, instances: Sequence[Instance]) -> set[str]:
    """Return the IDs of the ``instances`` that a run keeps; it may remove machines that its plan could not name."""
    named = {machine.instance for machine in wants.machines.values()} | wants.kept.keys()
    unplanned = [each for each in instances if each.id not in named]
    planned = {each.id for each in instances if wants.kept.get(each.id)}
    return planned | find_added(cloud, kube, unplanned).ids


def must_have_none(cloud: Cloud, kube: Kube, pool: Pool, instances: Sequence[Instance]) -> None:
    """Refuse to let the cloud choose among ``instances`` if one of them is an added server."""
    if added := find_added(cloud, kube, instances).ids:
        raise GuardError(
            f"the cloud could terminate the added servers of pool {pool.name}: {', '.join(sorted(added))}",
            hint="leave out --provider-picks",
        )
