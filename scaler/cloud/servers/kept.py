"""Decide which machines keep running when they leave the cluster: by default, those that the pool did not create.

A machine is terminated only if the cloud reports that its pool created it, or if the operator says so. If its origin
cannot be read, or the cloud may not keep it, its removal is refused.
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import ForbiddenError
from scaler.cloud.providers import AcceptsServers
from scaler.cloud.servers import record
from scaler.errors import CloudError, GuardError, ScalerError, StepError, UnreachableError
from scaler.model.findings import Finding, as_error, refuse
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.clients.kube import Kube
    from scaler.cloud.providers import Cloud
    from scaler.model.plans.pool_plan import PoolPlan, Wants
    from scaler.model.pools import Instance, Pool

_TERMINATE = "remove-node --terminate-instances"


class Origins(NamedTuple):
    """The IDs of the ``added`` servers among some machines, and the ``doubts`` that forbid to terminate others."""

    added: set[str]
    doubts: list[Finding]


def find_origins(cloud: Cloud, kube: Kube, instances: Sequence[Instance]) -> Origins:
    """Return which of ``instances`` were added as existing servers, by the cloud's data and by scaler's record."""
    if not instances or not isinstance(cloud, AcceptsServers):
        return Origins(added=set(), doubts=[_attached_to_group(each) for each in instances if each.foreign])
    recorded: set[str] = set()
    # The cloud knows these servers too.
    with suppress(ForbiddenError):
        recorded = record.read(kube).keys() & {each.id for each in instances}
    unrecorded = [each for each in instances if each.id not in recorded]
    try:
        return Origins(added=recorded | cloud.servers().added_by_hand(unrecorded), doubts=[])
    except ScalerError as e:
        return Origins(added=recorded, doubts=[_unknown_origin(each, e) for each in unrecorded])


def _attached_to_group(instance: Instance) -> Finding:
    return Finding.loss(
        "server-not-kept",
        "its pool did not create it, and scaler cannot keep a machine on this cloud",
        fix="drain its node, and detach it from its scaling group with the cloud's own tools",
        subject=instance.id,
        option=_TERMINATE,
    )


def _unknown_origin(instance: Instance, error: ScalerError) -> Finding:
    return Finding.loss(
        "origin-unknown",
        f"it may be a server that was added in the console, and its origin cannot be read: {error.message}",
        fix="see what is missing: scaler pool check; or keep it with remove-node --keep-instances",
        subject=instance.id,
        option=_TERMINATE,
    )


def with_kept_servers(
    cloud: Cloud, kube: Kube, plan: PoolPlan, pools: Iterable[Pool], *, keep: bool | None = None
) -> PoolPlan:
    """Return ``plan`` with the decision for each machine that leaves ``pools``; ``keep`` is the operator's for all.

    Raises GuardError if the cloud would refuse to terminate one of the others.
    """
    leaving_by_pool = [(pool, _leaving(cloud, plan, pool)) for pool in pools]
    leaving = list(chain.from_iterable(instances for _, instances in leaving_by_pool))
    if keep is not None:
        plan = plan.wanting(keep=keep, kept={each.id: keep or each.prepaid for each in leaving})
    else:
        origins = find_origins(cloud, kube, leaving)
        being_removed = _being_removed(plan.wants, leaving)
        plan = plan.with_warnings(*(doubt for doubt in origins.doubts if doubt.subject not in being_removed))
        if origins.added:
            plan = plan.wanting(kept={each.id: each.id in origins.added or each.prepaid for each in leaving})
    if isinstance(cloud, AcceptsServers):
        for pool, instances in leaving_by_pool:
            _must_be_terminable(cloud, plan, pool, instances)
            kept = [each for each in instances if plan.wants.kept.get(each.id)]
            plan = plan.with_warnings(*_not_surely_kept(cloud, pool, kept))
    return plan


def _leaving(cloud: Cloud, plan: PoolPlan, pool: Pool) -> list[Instance]:
    """Return the machines of ``pool`` that the plan names; all of them if it deletes the pool."""
    is_deleted = pool.id == plan.wants.pool and plan.has_step(Tag.DELETES_POOL)
    named = {machine.instance for machine in plan.wants.machines.values()}
    return [each for each in cloud.instances(pool) if is_deleted or each.id in named]


def _being_removed(wants: Wants, instances: Iterable[Instance]) -> set[str]:
    """Return the IDs of the machines whose removal has begun, so that nothing is left to decide."""
    by_earlier_runs = {machine.instance for machine in wants.machines.values() if machine.terminating}
    return by_earlier_runs | {each.id for each in instances if each.state == "leaving"}


def _not_surely_kept(cloud: AcceptsServers, pool: Pool, instances: Sequence[Instance]) -> Iterator[Finding]:
    for instance in sorted(cloud.servers().may_be_destroyed(pool, instances)):
        message = f"the cloud may destroy a machine of pool {pool.name}, also if it is asked to keep it"
        fix = "copy the data that you need from it"
        yield Finding.loss("server-not-kept", message, fix=fix, subject=instance, option=_TERMINATE)


def _must_be_terminable(cloud: AcceptsServers, plan: PoolPlan, pool: Pool, leaving: Sequence[Instance]) -> None:
    """Refuse before the drain what the cloud would refuse after it."""
    wants = plan.wants
    node_names = {machine.instance: name for name, machine in wants.machines.items() if not machine.terminating}
    to_terminate = [each for each in leaving if each.id in node_names and not wants.kept.get(each.id)]
    try:
        refused = cloud.servers().must_be_kept(pool, to_terminate)
    except CloudError, UnreachableError:
        # Nothing is lost without this: the cloud itself refuses the removal.
        return
    nodes = sorted(name for instance_id, name in node_names.items() if instance_id in refused)
    if nodes:
        raise GuardError(
            f"{', '.join(nodes)}: the cloud refuses to terminate a prepaid instance of pool {pool.name}",
            hint=f"remove the node, and keep its instance: scaler remove-node {shlex.join(nodes)} --keep-instances",
        )


def to_keep(cloud: Cloud, kube: Kube, wants: Wants, instances: Sequence[Instance]) -> set[str]:
    """Return the IDs of the ``instances`` that a run keeps; raises StepError if in doubt about one of the others.

    The plan decides for the machines that it names. Any other is kept if it is an added server.
    """
    kept_by_plan = {each.id for each in instances if wants.kept.get(each.id)}
    named_by_plan = {machine.instance for machine in wants.machines.values()} | wants.kept.keys()
    decided = named_by_plan | _being_removed(wants, instances)
    origins = find_origins(cloud, kube, [each for each in instances if each.id not in decided])
    if origins.doubts:
        raise as_error(origins.doubts, StepError)
    return kept_by_plan | origins.added


def must_have_none(cloud: Cloud, kube: Kube, pool: Pool, instances: Sequence[Instance]) -> None:
    """Refuse to let the cloud choose among ``instances`` if one of them is, or may be, an added server."""
    origins = find_origins(cloud, kube, instances)
    message = f"it is an added server, which the cloud could terminate with a smaller size of pool {pool.name}"
    loss = Finding.loss("server-not-kept", message, fix="leave out --provider-picks")
    refuse([*map(loss.about, sorted(origins.added)), *origins.doubts])
