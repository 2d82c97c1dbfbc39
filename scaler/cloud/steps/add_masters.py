"""Let a cloud add masters to a cluster whose masters are the customer's own machines."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, cast

from scaler.clients.kube import nodes
from scaler.cloud.machines import ready_nodes_of
from scaler.cloud.servers import record
from scaler.cloud.steps import base
from scaler.cloud.steps.add_servers import RESEND
from scaler.errors import AmbiguousError, StillGoingError
from scaler.model.plans.step import NoUndo
from scaler.model.pools import Operation
from scaler.model.servers import ServerRequest

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.providers import OwnMasters
    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures


class CloudMastersAdded(NoUndo):
    """Ensure that the requested number of masters run, each with a Node that is Ready."""

    name = "cloud_masters_added"
    title = "Add masters"
    phase = "Create"
    words = "the masters"
    commits = "the new masters were requested from the cloud, which cannot be cancelled"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"Request the new masters, and wait until {plan.wants.masters} masters run and their nodes are Ready."]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Request the machines that are not masters yet; a request for a relative number is never repeated."""
        cloud = cast("OwnMasters", context.cloud)
        total = context.plan.wants.masters or 0
        existing = {each.id for each in cloud.masters()}
        operation = Operation(change="add-masters", target=total, started=context.clock.now())
        request = context.plan.wants.servers or ServerRequest()
        missing = [name for name in request.reinstalls if name not in existing]
        try:
            if missing:
                base.note_intent(context, f"add-masters {' '.join(missing)}")
                send = partial(cloud.add_masters, missing, request.setup)
                operation = record.send_once(context.kube, missing, send)
            progress = base.wait_for_end(context, operation, "masters")
        except (AmbiguousError, StillGoingError) as e:
            e.hint = RESEND
            raise
        listed = {each.id for each in cloud.masters()}
        record.settle(context.kube, (host.name for host in hosts if host.name in listed))
        base.must_succeed(progress, operation, "masters")

        def poll() -> None:
            running = [each for each in cloud.masters() if each.state == "running"]
            count = len(ready_nodes_of(running, nodes(context.kube)))
            context.say(f"{count} of {total} masters Ready")
            if count < total:
                message = f"not all {total} masters are Ready after {context.wait_seconds:g} s"
                raise StillGoingError(message, hint=base.RESUME)

        base.wait(context, poll, "masters")
        return {}


ADD_MASTERS = CloudMastersAdded()
