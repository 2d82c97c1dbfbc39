"""Bring up a master's network before its API server starts again, in a rollback or a restore."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.steps import abilities, detour
from scaler.errors import ScalerError
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host


def bring_up_network(context: StepContext, host: Host) -> None:
    """Let ``host`` reach the pods and Services that the other masters reach.

    A failure does not stop the run, which repairs the cluster: later steps may need this API server for the network.
    """
    try:
        if abilities.why_network_differs(context, host):
            detour.begin(context, host)
            abilities.must_reach_network(context, host)
    except ScalerError as error:
        message = f"its API server started before its network, so calls of webhooks may fail: {error.message}"
        context.warn(Finding.unmet("api-server-before-network", message, fix="scaler status", subject=host.name))
    # The kernel keeps the routes and the rules until the node reaches its own API server.
    detour.end(context, host)
