"""Let a master's node use another API server until its own may start.

An API server must not run before its host reaches pods and Services: it could not call webhooks, and would mark
aggregated APIs as unavailable for all. But the kubelet and kube-proxy, which set up that network, often use it.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.parallel import catch_error
from scaler.clients.probes import running
from scaler.clients.ssh import host_script
from scaler.clients.timeouts import limit_text
from scaler.control_plane.steps.api_servers import other_ready_masters
from scaler.engine.host_context import failures_on
from scaler.errors import StepError
from scaler.install.reference.master import host_pattern
from scaler.model.plans.step import NoUndo, Step
from scaler.network.frontends import ANY_IPV4, ANY_IPV6
from scaler.session.units.control import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

_KUBELET_SECONDS = 60.0
_LOOPBACK = ("127.0.0.1", "localhost", "[::1]")


def begin(context: StepContext, host: Host) -> None:
    """Point the services of the node on ``host`` at another master; without a ready one, change nothing."""
    others = other_ready_masters(context, host)
    if not others:
        return
    settings = context.cluster.settings
    flags = running.read_flags(context.ssh, others[0]).components.get(running.APISERVER, {})
    # Otherwise the port on loopback may belong to a local load balancer.
    has_loopback = flags.get("bind-address", ANY_IPV4) in {ANY_IPV4, ANY_IPV6}
    names = [host_pattern(host), *(map(re.escape, _LOOPBACK) if has_loopback else ())]
    request = {
        "own_server": f"(?:{'|'.join(names)}):{settings.api_server_port}",
        "other_server": settings.endpoint_for(others[0], master=True),
        "loopback": f"127.0.0.1:{settings.api_server_port}" if has_loopback else "",
    }
    failed = f"{host.name}: its node cannot use the API server of {others[0].name}"
    host_script.must_change(context.ssh, host, "node.detour.begin", request, failed=failed, timeout=120)


def end(context: StepContext, host: Host) -> None:
    """Point the services of the node on ``host`` at their own API server again."""
    failed = f"{host.name}: its node cannot return to its own API server"
    host_script.must_change(context.ssh, host, "node.detour.end", {}, failed=failed, timeout=120)


def wait_for_kubelet(context: StepContext, host: Host) -> None:
    """Wait until the kubelet answers after its restart, for which it must reach its API server."""

    def probe() -> str:
        error = catch_error(lambda: context.kube.probe_kubelet(host.name))
        return error.message if error else ""

    if why := wait_while(context.clock, probe, timeout=_KUBELET_SECONDS, every=0.5):
        log = log_excerpt(context, host, "kubelet.service")
        raise StepError(f"{host.name}: its kubelet does not answer after {limit_text(_KUBELET_SECONDS)}: {why}{log}")


class BeginDetour(Step):
    """Ensure that the node needs no API server on its own host."""

    name = "detour_begun"
    title = "Connect the node to a running master"
    phase = "Join the node"
    words = "use a running master"
    description = ("If the kubelet or kube-proxy uses the host's own API server, point it at a running master.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Edit the kubeconfigs in parallel."""
        return failures_on(hosts, lambda host: begin(context, host))

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the kubeconfigs."""
        end(context, host)


class EndDetour(NoUndo):
    """Ensure that the node uses the API server that its files named."""

    name = "detour_ended"
    title = "Connect the node to its own API server"
    phase = "Serve"
    words = "let the node use its own API server"
    description = ("Restore the kubeconfigs of the kubelet and kube-proxy, and restart them.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Restore the kubeconfigs in parallel."""

        def restore(host: Host) -> None:
            end(context, host)
            wait_for_kubelet(context, host)

        return failures_on(hosts, restore)


BEGIN_DETOUR = BeginDetour()
END_DETOUR = EndDetour()
