"""Set up the load balancers of the new endpoint."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.load_balancers.steps import keepalived
from scaler.control_plane.load_balancers.steps.install import install_balancers, undo_install
from scaler.engine.host_context import hosts_except
from scaler.maintenance.endpoint.steps.edits import change_in, is_final
from scaler.maintenance.endpoint.steps.kubeconfigs import move_all_back
from scaler.model.plans.step import Step, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


class SetUpBalancers(Step):
    """Ensure that the load balancers of the new endpoint serve all masters that answer."""

    name = "endpoint_balancers_installed"
    title = "Set up the load balancers"
    phase = "Load balancers"
    words = "configure, start"
    tags = (Tag.STARTS_BALANCER,)
    description = ("Configure and start the load balancer, and Keepalived for a VIP; wait until its backends are up.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Install the load balancers."""
        change = change_in(context.plan)
        target = change.applied_to(context.cluster, hosts)
        install_balancers(context, target, hosts_except(context.masters, change.away))
        keepalived.must_pass(context, target, hosts)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the host's previous state, once no client uses the new endpoint."""
        if not is_final(context):
            move_all_back(context)
            undo_install(context, change_in(context.plan).applied_to(context.cluster, context.plan.hosts), host)


SET_UP_BALANCERS = SetUpBalancers()
