"""Move restored objects that name a former API endpoint, or a lost master, to the present endpoint."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import KubeError
from scaler.errors import StepError
from scaler.maintenance.endpoint.steps import objects
from scaler.maintenance.restore.steps.observe import planned_nodes
from scaler.model.findings import Finding
from scaler.model.plans.endpoint import find_owner
from scaler.model.plans.endpoint_change import EndpointChange
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


class MoveRestoredObjects(NoUndo):
    """Ensure that no object of the system leads its pods to an endpoint that the cluster has left."""

    name = "restored_objects_moved"
    title = "Update objects with a former API endpoint"
    phase = "Reconfigure"
    words = "replace former endpoints"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = (
        "Replace former endpoints and masters in the system's ConfigMaps and workloads, as set-endpoint does.",
        "Restart their pods one at a time.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change the objects, and report those that only the operator can decide."""
        del hosts
        cluster, settings = context.cluster, context.cluster.settings
        if find_owner(context.plan.leaving, settings.api_host, ()):
            # The result names set-endpoint, which moves the objects too.
            return {}
        change = EndpointChange(
            old=settings.api_endpoint,
            new=settings.api_endpoint,
            is_vip=bool(settings.vip),
            balancers=tuple(host.name for host in cluster.loadbalancers),
            on_masters=any(host in cluster.masters for host in cluster.loadbalancers),
        )
        former = set(planned_nodes(context).former_endpoints) - {change.new}
        try:
            objects.move_from(context, former, change)
        except (StepError, KubeError) as e:
            message, fix = f"pods may use a former one: {e.message}", f"to finish: {change.command}"
            context.warn(Finding.unmet("objects-not-moved", message, fix=fix, subject="api_endpoint"))
            return {}
        direct, _, _ = objects.find_objects(context.kube, cluster, change)
        for name in direct:
            message = f"it names a single master in place of {change.new}"
            context.warn(Finding.action("object-names-master", message, fix=change.command, subject=name))
        return {}


MOVE_RESTORED_OBJECTS = MoveRestoredObjects()
