"""Let a cloud add masters to a cluster whose masters are the customer's own machines."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps import base
from scaler.errors import StillGoingError
from scaler.gateways.clock import wait_until
from scaler.gateways.kube import nodes
from scaler.model.pools import Operation
from scaler.steps.context import Irreversible

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.plan.pool_plan import PoolPlan, Unit
    from scaler.steps.context import Failures


class CloudMastersAdded(Irreversible):
    """Ensure that the requested number of masters run, each with a Node that is Ready."""

    title = "Add masters"
    commits = "the new masters were requested from the cloud, which cannot be cancelled"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"request them once; wait until {plan.wants.masters} masters run and their nodes are Ready"]

    def apply(self, context: CloudContext, hosts: Sequence[Unit]) -> Failures:
        """Request the machines that are not masters yet; a request for a relative number is never repeated."""
        total = context.plan.wants.masters or 0
        there = {each.id for each in context.cloud.masters()}
        operation = Operation(change="add-masters", target=total, started=context.clock.now())
        missing = [host.name for host in hosts if host.name not in there]
        if missing:
            base.intend(context, f"add-masters {' '.join(missing)}")
            operation = context.cloud.add_masters(missing)
        base.must_succeed(base.watched(context, base.requested(context, operation), "masters"), operation, "masters")

        def ready() -> bool:
            items = [node for node in nodes(context.kube) if node.ready]
            masters = [each for each in context.cloud.masters() if each.state == "running"]
            found = [m for m in masters if any(m.is_node(node.name, node.spec.provider_id) for node in items)]
            context.say(f"{len(found)} of {total} masters Ready")
            return len(found) >= total

        if not wait_until(context.clock, ready, timeout=context.wait_seconds, every=context.poll_seconds):
            raise StillGoingError(
                f"not all {total} masters are Ready after {context.wait_seconds:g} s", hint=base.RESUME
            )
        return {}


ADD_MASTERS = CloudMastersAdded()
