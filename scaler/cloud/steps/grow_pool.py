"""Add the nodes that replace others, test them, and remove those that are not needed."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.cloud import zones
from scaler.cloud.machines import nodes_of
from scaler.cloud.steps import base, sending
from scaler.cloud.steps.discard import discard
from scaler.cloud.steps.pools import CREATE_POOL
from scaler.cloud.steps.replacement import find, growing_pool, parts_of
from scaler.cloud.steps.resize_pool import RESIZE_POOL
from scaler.cloud.steps.verify_nodes import VERIFY_NODES
from scaler.cloud.steps.wait_for_nodes import WAIT_FOR_NODES
from scaler.model.plans.pool_plan import NodesToVerify
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.clouds import ManagedCluster
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures
    from scaler.model.pools import Instance


def _for_growing_pool(context: CloudContext, **wants: object) -> CloudContext:
    """Return a context in which the steps of ``scale`` and ``pool create`` act on the pool that grows."""
    plan = context.plan.wanting(**wants).model_copy(update={"hosts": (parts_of(context.plan).growth.pool,)})
    return replace(context, plan=plan)


class PoolGrown(NoUndo):
    """Ensure that the pool exists, has the size of this round or more, and that its new nodes are Ready."""

    name = "pool_grown"
    title = "Add nodes"
    phase = "Add nodes"
    words = "request them, wait until they are Ready"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        replacement, growth = parts_of(plan)
        creates = [] if growth.pool.id else [f"Create pool {growth.pool.name} like pool {replacement.pool.name}."]
        sizes = ", then ".join(map(str, growth.sizes.values()))
        return [*creates, f"Grow pool {growth.pool.name} to {sizes} nodes, and wait until the new ones are Ready."]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Create or resize the pool; machines from before the replacement may be broken, and are not waited for."""
        replacement, growth = parts_of(context.plan)
        size = growth.sizes[hosts[0].name]
        pool = find(context, growth.pool)
        if pool is None and replacement.new and not growth.pool.id:
            spec = replacement.new.model_copy(update={"size": size})
            pool_context = _for_growing_pool(context, pool=replacement.pool.id, spec=spec, size=size, before=size)
            CREATE_POOL.apply(pool_context, [growth.pool])
            WAIT_FOR_NODES.apply(pool_context, [growth.pool])
            return {}
        pool = pool or growing_pool(context)
        present = base.staying_instances(context, pool)
        if size > pool.target:
            size = zones.room_for(pool, size, [each.zone for each in present])
        size = max(size, pool.target)
        new_count = size - sum(each.id in replacement.machines for each in present)
        if new_count > 0:
            pool_context = _for_growing_pool(context, pool=pool.id, size=size, before=pool.target)
            RESIZE_POOL.apply(pool_context, [growth.pool])
            # With ``before`` at the size, too few nodes are an error of the cloud, and no partial success.
            pool_context.plan = pool_context.plan.wanting(size=new_count, before=new_count)
            WAIT_FOR_NODES.apply(pool_context, [growth.pool])
        return {}


GROW_POOL = PoolGrown()


class ReplacementsVerified(NoUndo):
    """Ensure that a pod passes every check on each new node, before an old one is drained."""

    name = "replacements_verified"
    title = "Run smoke tests"
    phase = "Add nodes"
    words = "smoke test"
    tags = (Tag.SMOKE_TESTS,)

    def describe(self, plan: PoolPlan, settings: ManagedCluster) -> Sequence[str]:
        """Describe what the step will do."""
        return VERIFY_NODES.describe(plan, settings)

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Test the new nodes that this run has not tested yet."""
        del hosts
        replacement, growth = parts_of(context.plan)
        pool = growing_pool(context)
        nodes = nodes_of(base.staying_instances(context, pool), base.pool_nodes(context, pool))
        old = [node.metadata.uid for instance, node in nodes.items() if instance in replacement.machines]
        verify = NodesToVerify(which="new", before=(*old, *context.measures.get("verified", ())))
        VERIFY_NODES.apply(_for_growing_pool(context, pool=pool.id, verify=verify), [growth.pool])
        context.measures["verified"] = [node.metadata.uid for node in nodes.values()]
        return {}


VERIFY_REPLACEMENTS = ReplacementsVerified()


class PoolTrimmed(NoUndo):
    """Ensure that the pool has only as many new machines as it needs for its size before the replacement."""

    name = "pool_trimmed"
    title = "Remove surplus nodes"
    phase = "Add nodes"
    words = "remove those that are not needed"
    tags = (Tag.ENDS_UNDRAINED,)

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        replacement = parts_of(plan).replacement
        if plan.rolls_back:
            return [f"Drain and terminate the machines that were added. The pool then has {replacement.size} nodes."]
        return [f"Keep one new node, if possible in the zone of {replacement.node}. Drain and terminate the others."]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Remove the new machines that are least useful, and withdraw the request for those that never started."""
        del hosts
        replacement, _ = parts_of(context.plan)
        pool = growing_pool(context)
        present = base.staying_instances(context, pool)
        leaving = {machine.instance for machine in context.plan.wants.machines.values()}
        size = replacement.size + sum(each.id in leaving for each in present)
        staying_zones = [each.zone for each in present if each.id in replacement.machines and each.id not in leaving]
        wanted_zones = {each.zone for each in present if each.id in leaving}
        nodes = nodes_of(present, base.pool_nodes(context, pool))

        def usefulness(each: Instance) -> tuple[bool, bool, int]:
            """Prefer a machine that takes pods, then one in the zone of the old node, then in the emptiest zone."""
            node = nodes.get(each.id)
            usable = each.state == "running" and node is not None and node.ready and not node.spec.unschedulable
            return usable, each.zone in wanted_zones, -staying_zones.count(each.zone)

        new = [each for each in present if each.id not in replacement.machines]
        surplus = sorted(new, key=usefulness)[: max(len(present) - size, 0)]
        discard(context, pool, {each.id: nodes.get(each.id) for each in surplus})

        pool = growing_pool(context)
        size = zones.room_for(pool, size, [each.zone for each in base.active_instances(context, pool)])
        if size < pool.target:
            sending.resize(context, pool, size)
        return {}


TRIM_POOL = PoolTrimmed()
