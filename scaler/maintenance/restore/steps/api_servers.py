"""Start the API servers before the controllers, which must not act on data that contradicts the hosts."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.steps import detour
from scaler.control_plane.steps.api_servers import must_be_ready
from scaler.control_plane.steps.place_files import APISERVER
from scaler.engine.host_context import failures_on
from scaler.errors import StepError
from scaler.maintenance.restore.steps.unverified_settings import start_or_revert
from scaler.model.plans.step import NoUndo
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


def start_api_server(context: StepContext, host: Host) -> None:
    """Start the API server unless it runs, and wait until it is ready."""
    start_or_revert(context, host, "apiserver", lambda: _start(context, host))


def _start(context: StepContext, host: Host) -> None:
    try:
        units.start(context, host, APISERVER)
    except StepError as e:
        raise StepError(e.message + units.log_excerpt(context, host, APISERVER)) from e
    must_be_ready(context, host)


class StartApiServers(NoUndo):
    """Ensure that the API servers are ready."""

    name = "api_servers_started"
    title = "Start the API servers"
    phase = "Start"
    words = "API servers"
    description = ("Start each API server, and wait until it is ready.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start all API servers at once."""

        def start(host: Host) -> None:
            # An interrupted run may have left a relay on the API server's port.
            detour.end(context, host)
            start_api_server(context, host)

        context.masters[:] = hosts
        return failures_on(hosts, start)


START_API_SERVERS = StartApiServers()
