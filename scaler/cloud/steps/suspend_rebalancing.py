"""Suspend a cloud's zone rebalancing: between two removals it would terminate other machines, without a drain."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.cloud import losses
from scaler.cloud.machines import nodes_of
from scaler.cloud.providers import Rebalancing
from scaler.cloud.steps import base
from scaler.errors import CredentialsError, ScalerError, StepError
from scaler.model.findings import Finding, as_error
from scaler.model.journal_facts import RebalancingChanged
from scaler.model.plans.step import NoUndo, Tag
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures


class PoolRebalancingSuspended(NoUndo):
    """Ensure that the pools which lose machines are not rebalanced during the run.

    It has no ``undo``, since the other hosts of a run continue after one is rolled back: rebalancing is
    resumed when the run ends.
    """

    name = "pool_rebalancing_suspended"
    title = "Suspend zone rebalancing"
    phase = "Prepare"
    words = "suspend zone rebalancing until the run ends"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"Suspend zone rebalancing of pool {pool} until the run ends, if it is on." for pool in _pool_ids(plan)]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Suspend rebalancing where it is on; without the permissions, continue if no data is at risk."""
        del hosts
        cloud = context.cloud
        if isinstance(cloud, Rebalancing):
            for pool in _pool_ids(context.plan):
                try:
                    for group in cloud.rebalancing_groups(pool):
                        _suspend(context, cloud, group)
                except CredentialsError as e:
                    _continue_unsuspended(context, pool, e)
        return {}


def _continue_unsuspended(context: CloudContext, pool_id: str, denial: CredentialsError) -> None:
    """Raise StepError if one of the nodes that stay in the pool has something to lose."""
    pool = base.must_find(context, pool_id)
    nodes = nodes_of(context.cloud.instances(pool), kube.nodes(context.kube))
    staying = {node.name for node in nodes.values()} - context.plan.wants.machines.keys()
    message = (
        f"cannot suspend zone rebalancing of pool {pool.name}, so the cloud may terminate other nodes "
        f"meanwhile: {denial.message}"
    )
    fix = "grant the permissions that this lists: scaler pool check"
    risk = Finding.loss("rebalancing-not-suspended", message, fix=fix)
    if at_risk := losses.if_cloud_chooses(context.kube, staying, context.plan.drain, risk):
        raise as_error(at_risk, StepError)
    context.warn(Finding.action("rebalancing-not-suspended", message, fix=fix))


def _pool_ids(plan: PoolPlan) -> list[str]:
    return list(dict.fromkeys(machine.pool for machine in plan.wants.machines.values()))


def _suspend(context: CloudContext, cloud: Rebalancing, group: str) -> None:
    # This changes nothing, and fails if scaler could suspend rebalancing but not resume it.
    cloud.set_rebalancing(group, on=True)
    before = context[SUSPENDED_GROUPS]
    _record(context, [*before, group])
    try:
        cloud.set_rebalancing(group, on=False)
    except CredentialsError:
        _record(context, before)
        raise


def _record(context: CloudContext, groups: Sequence[str]) -> None:
    """Write to the journal in which ``groups`` the next run must resume rebalancing if this one is killed."""
    names = list(dict.fromkeys(groups))
    resumed = [group for group in context[SUSPENDED_GROUPS] if group not in names]
    context.note(RebalancingChanged(suspended_rebalancing=names, resumed_rebalancing=resumed))
    context[SUSPENDED_GROUPS] = names


def _resume(context: CloudContext) -> None:
    """Resume zone rebalancing; if that fails, report it and leave it to the next run."""
    if not (context[SUSPENDED_GROUPS] and isinstance(context.cloud, Rebalancing)):
        return
    still_suspended = []
    for group in context[SUSPENDED_GROUPS]:
        try:
            context.cloud.set_rebalancing(group, on=True)
        except ScalerError as e:
            still_suspended.append(group)
            message = f"its zone rebalancing stays suspended: {e.message}"
            fix = f"resume it: {context.cloud.resume_command(group)}"
            context.warn(Finding.action("rebalancing-suspended", message, fix=fix, subject=group))
    _record(context, still_suspended)


# The groups in which rebalancing may be suspended. The session sets the groups that earlier runs left, for any plan.
SUSPENDED_GROUPS = RunState[list[str]](lambda _: [], finish=_resume)
SUSPEND_REBALANCING = PoolRebalancingSuspended()
