"""Query a single API server directly, not through a load balancer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.ssh import on_each
from scaler.clients.timeouts import limit_text
from scaler.errors import ScalerError, StepError
from scaler.session.units.control import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.kube import Kube
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

READY_SECONDS = 60.0
READY_TIMES = 3
_POLL_SECONDS = 0.25
_PROBE_TIMEOUT_SECONDS = 10


def client_for(context: StepContext, host: Host) -> Kube:
    """Return a client for ``host``'s own API server."""
    # With master=True, the endpoint is the host's own address, not the load balancer's.
    own_endpoint = context.cluster.settings.endpoint_for(host, master=True)
    return context.kube.at(own_endpoint, is_only=[master.name for master in context.masters] == [host.name])


def why_not_ready(context: StepContext, host: Host) -> str:
    """Query /readyz of ``host``'s API server once; return why it is not ok, or an empty string."""
    client_with_timeout = client_for(context, host).within(_PROBE_TIMEOUT_SECONDS)
    return client_with_timeout.why_not_ready()


def is_ready(context: StepContext, host: Host) -> bool:
    """Query /readyz of ``host``'s API server once; return whether it is ok."""
    return not why_not_ready(context, host)


def probe_each(context: StepContext, masters: Iterable[Host]) -> dict[str, str]:
    """Query /readyz of all ``masters`` in parallel; return ``why_not_ready`` by name."""
    reasons = {}
    for name, result in on_each(masters, lambda master: why_not_ready(context, master)).items():
        if isinstance(result, ScalerError):
            raise result
        reasons[name] = result
    return reasons


def other_ready_masters(context: StepContext, host: Host) -> list[Host]:
    """Return the masters in service, except ``host``, whose API server is ready."""
    others = [master for master in context.masters if master.name != host.name]
    reasons = probe_each(context, others)
    return [master for master in others if not reasons[master.name]]


def must_be_ready(context: StepContext, host: Host, *, timeout: float = READY_SECONDS) -> None:
    """Wait until /readyz of ``host``'s API server is ok three times, a second apart; raises StepError with its log."""
    successes_in_a_row = 0
    last_failure = "no answer yet"

    def why_not_stable() -> str:
        """Probe once; return the last failure until enough probes in a row have succeeded."""
        nonlocal successes_in_a_row, last_failure
        if successes_in_a_row:
            # After a success, extend the short pause of wait_while to a full second.
            context.clock.sleep(1.0 - _POLL_SECONDS)
        failure = why_not_ready(context, host)
        if failure:
            successes_in_a_row = 0
            last_failure = failure
        else:
            successes_in_a_row += 1
        return "" if successes_in_a_row >= READY_TIMES else last_failure

    if why := wait_while(context.clock, why_not_stable, timeout=timeout, every=_POLL_SECONDS):
        log = log_excerpt(context, host, "kube-apiserver.service")
        raise StepError(f"{host.name}: its API server is not ready after {limit_text(timeout)}: {why}{log}")
