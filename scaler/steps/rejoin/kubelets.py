"""Connect the kubelet that a host has already to its Node, and to the API endpoint of its role."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.facts import node_parts
from scaler.gateways.kube.watch import Watcher
from scaler.gateways.ssh import host_script
from scaler.gateways.timeouts import limit_text
from scaler.model.base import Value
from scaler.steps import units
from scaler.steps.base import FixedDescription, NoUndo, failures_on, must_run, without
from scaler.steps.workers.join_kubelets import JOIN_SECONDS
from scaler.steps.workers.readiness import watched_nodes

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext


class MoveKubelets(FixedDescription, NoUndo):
    """Ensure that the kubelet's kubeconfig has the right API endpoint; the installation then restarts the kubelet."""

    title = "Set the kubelet's API endpoint"
    description = ("Write the API endpoint into the kubelet's kubeconfig.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Edit the kubeconfigs in parallel."""
        settings = context.cluster.settings

        def move(host: Host) -> None:
            request = {"server": f"https://{settings.endpoint_for(host, master=context.is_master(host))}"}
            failed = "the kubelet's kubeconfig cannot be written"
            host_script.read(context.ssh, host, "node.rejoin.move_kubelet", request, Value, failed=failed)

        return failures_on(hosts, move)


class RestartKubelets(FixedDescription, NoUndo):
    """Ensure that the kubelet of another installer reports for its Node."""

    title = "Restart kubelets"
    description = ("Restart the kubelet and kube-proxy with the files that they have. Wait until the node is Ready.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Restart the units in parallel, and watch the Nodes."""

        def restart(host: Host) -> None:
            names = node_parts.inspect(context.ssh, host).units
            must_run(context, host, ["systemctl", "restart", *names], failed=f"{', '.join(names)} did not restart")
            units.start(context, host, *names)

        failures = failures_on(hosts, restart)
        names, watcher = [host.name for host in without(hosts, failures)], Watcher(context.kube, context.clock)

        def not_ready() -> list[str]:
            found = watched_nodes(watcher, names) if names else {}
            return [name for name in names if name not in found or not found[name].ready]

        for name in watcher.wait_while(not_ready, timeout=JOIN_SECONDS):
            log = units.log_excerpt(context, context.plan.host(name), "kubelet.service")
            failures[name] = f"not Ready after {limit_text(JOIN_SECONDS)}{log}"
        return failures


MOVE_KUBELETS = MoveKubelets()
RESTART_KUBELETS = RestartKubelets()
