"""Stop and disable the kubelets before their Nodes are deleted: a running kubelet would register its Node again."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.probes import node_parts
from scaler.clients.ssh import on_each
from scaler.engine.host_identity import is_detached
from scaler.model.plans.step import Step, Tag
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

UNITS = ("kubelet.service", "kube-proxy.service")


class StopKubelets(Step):
    """Ensure that kubelet and kube-proxy are stopped, and do not start after a reboot."""

    name = "kubelet_stopped"
    title = "Stop the kubelets"
    phase = "Stop"
    words = "kubelet"
    tags = (Tag.NEEDS_DRAIN, Tag.SKIPS_LOST_HOSTS)
    description = ("Stop and disable kubelet and kube-proxy, so that the node does not register itself again.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Stop the units on all hosts in parallel, except permanently lost ones."""
        hosts = context.plan.reachable(hosts)
        if not hosts:
            context.step_result = "Kubelets not stopped (permanently lost)"
        errors = on_each(hosts, lambda host: units.stop(context, host, *units_of(context, host)))
        return {name: error.message for name, error in errors.items() if error}

    def undo(self, context: StepContext, host: Host) -> None:
        """Start the units that this run stopped; both, if an earlier run may have stopped them."""
        if host.name in context.plan.dead:
            return
        names = units_of(context, host)
        known = names if context.earlier.get(host.name) else context[units.STOPPED_UNITS].get(host.name, names)
        if stopped := [unit for unit in known if unit in names]:
            units.start(context, host, *stopped)


def units_of(context: StepContext, host: Host) -> tuple[str, ...]:
    """Return the units of kubelet and kube-proxy, which may have other names if another installer set up the host."""
    foreign = is_detached(context.installer.workers, context.plan, host.name)
    return (node_parts.inspect(context.ssh, host).units if foreign else ()) or UNITS


STOP_KUBELETS = StopKubelets()
