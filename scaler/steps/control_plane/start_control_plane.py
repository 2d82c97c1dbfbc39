"""Start the new master's control plane: the API server with the local etcd member first, then the controllers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.gateways.clock import wait_while
from scaler.gateways.ssh import https
from scaler.install.masters import COMPONENTS
from scaler.steps.base import Irreversible
from scaler.steps.control_plane import inherited
from scaler.steps.control_plane.api_servers import must_be_ready
from scaler.steps.control_plane.place_files import APISERVER, CONTROLLERS, ETCD_UNIT, install_host
from scaler.steps.etcd.health import client_urls
from scaler.steps.load_balancers.backends import disable, enable
from scaler.steps.units import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

HEALTHY_SECONDS = 60.0


class ControlPlaneStarted(Irreversible):
    """Ensure that the API server is ready, with the local etcd member first, and the controllers on it are healthy."""

    title = "Start the control plane"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return [
            "Start the API server with the local member first in --etcd-servers, and wait until it is ready.",
            "Start the controller manager and the scheduler, and wait until they are healthy.",
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start the units that do not run, and wait for them; an API server that runs correctly is not restarted."""
        for host in hosts:
            members = context.etcd.members()
            own = [ETCD_UNIT] if context.own_etcd else []
            urls = client_urls(members, host)
            # After an earlier run, the host may already be a load balancer backend when its API server needs a restart.
            aside = disable(context, host)
            context.installer.masters.prepare_restart(context.ssh, host, urls)
            install_host(context, host, [*own, APISERVER, *CONTROLLERS], etcd_servers=urls)
            must_be_ready(context, host)
            enable(context, aside, host)
            for unit in CONTROLLERS:
                _must_be_healthy(context, host, unit)
            if host.name not in {master.name for master in context.masters}:
                inherited.must_equal_the_others(context, host, COMPONENTS)
                context.masters.append(host)
        return {}


def _must_be_healthy(context: StepContext, host: Host, unit: str) -> None:
    address, port = context.installer.masters.health_endpoint(host, unit.removesuffix(".service"))
    request = https.Request(address=address, port=port, path="/healthz")
    if why := wait_while(
        context.clock, lambda: https.send(context.ssh, host, [request])[0].error, timeout=HEALTHY_SECONDS, every=0.5
    ):
        raise StepError(f"{host.name}: {unit} is not healthy: {why}" + log_excerpt(context, host, unit))


START_CONTROL_PLANE = ControlPlaneStarted()
