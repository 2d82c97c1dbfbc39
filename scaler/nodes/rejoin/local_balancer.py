"""Stop the local load balancer of a worker that becomes a master: its API server needs the port."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.host_context import failures_on, hosts_except
from scaler.install.etcd_servers import UNIT as API_SERVER
from scaler.model.plans.step import Step, Tag
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

_UNIT = "kube-lb.service"


class StopLocalBalancer(Step):
    """Ensure that the local load balancer is stopped and disabled."""

    name = "local_balancer_stopped"
    title = "Stop the local load balancer"
    phase = "Prepare"
    words = "stop the local load balancer"
    tags = (Tag.NEEDS_DRAIN,)
    description = ("Stop the local load balancer. The drained node has no API until its own API server runs.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Stop the unit; later steps do not count the hosts among the load balancers."""
        workers = hosts_except(context.cluster.workers, {host.name for host in hosts})
        context.cluster = context.cluster.model_copy(update={"workers": tuple(workers)})
        return failures_on(hosts, lambda host: units.stop(context, host, _UNIT))

    def undo(self, context: StepContext, host: Host) -> None:
        """Give the port back to the load balancer, and count the host as a worker again."""
        units.stop(context, host, API_SERVER)
        units.start(context, host, _UNIT)
        workers = hosts_except(context.cluster.workers, {host.name})
        context.cluster = context.cluster.model_copy(update={"workers": (*workers, host)})


STOP_LOCAL_BALANCER = StopLocalBalancer()
