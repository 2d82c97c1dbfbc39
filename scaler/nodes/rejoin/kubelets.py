"""Connect the kubelet that a host has already to its Node, and to the API endpoint of its role."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube.watch import Watcher
from scaler.clients.probes import node_parts
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import limit_text
from scaler.engine.host_context import failures_on, hosts_except
from scaler.errors import StepError
from scaler.model.base import Value
from scaler.model.plans.step import NoUndo
from scaler.nodes.join.steps.join_kubelets import JOIN_SECONDS
from scaler.nodes.join.steps.readiness import watched_nodes
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


class MoveKubelets(NoUndo):
    """Ensure that the kubelet's kubeconfig has the right API endpoint; the installation then restarts the kubelet."""

    name = "kubelet_moved"
    title = "Set the kubelet's API endpoint"
    phase = "Join the node"
    words = "set the API endpoint"
    description = ("Write the API endpoint into the kubelet's kubeconfig.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Edit the kubeconfigs in parallel."""
        settings = context.cluster.settings

        def move(host: Host) -> None:
            endpoint = settings.endpoint_for(host, master=context.is_master(host))
            request = {"server": f"https://{endpoint}"}
            failed = "the kubelet's kubeconfig cannot be written"
            host_script.change(context.ssh, host, "node.rejoin.move_kubelet", request, Value, failed=failed)

        return failures_on(hosts, move)


class RestartKubelets(NoUndo):
    """Ensure that the kubelet of another installer reports for its Node."""

    name = "kubelet_restarted"
    title = "Restart kubelets"
    phase = "Join the node"
    words = "restart the kubelet"
    description = ("Restart the kubelet and kube-proxy with the files that they have. Wait until the node is Ready.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Restart the units in parallel, and watch the Nodes."""
        failures = failures_on(hosts, lambda host: _restart_node_units(context, host))
        restarted = [host.name for host in hosts_except(hosts, failures)]
        watcher = Watcher(context.kube, context.clock)

        def not_ready() -> list[str]:
            nodes = watched_nodes(watcher, restarted) if restarted else {}
            return [name for name in restarted if name not in nodes or not nodes[name].ready]

        for name in watcher.wait_while(not_ready, timeout=JOIN_SECONDS):
            log = units.log_excerpt(context, context.plan.host(name), "kubelet.service")
            failures[name] = f"not Ready after {limit_text(JOIN_SECONDS)}{log}"
        return failures


def _restart_node_units(context: StepContext, host: Host) -> None:
    """Restart and enable the units of the kubelet and kube-proxy, whatever their installer has called them."""
    node_units = node_parts.inspect(context.ssh, host).units
    for unit in node_units:
        if error := units.restart(context, host, unit.removesuffix(".service"), unit):
            raise StepError(f"{unit} did not restart: {error}")
    units.start(context, host, *node_units)


MOVE_KUBELETS = MoveKubelets()
RESTART_KUBELETS = RestartKubelets()
