"""Query a single API server directly, not through a load balancer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.clock import wait_until
from scaler.model.endpoints import join_host_port
from scaler.steps.units import log

if TYPE_CHECKING:
    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext

READY_SECONDS = 60.0
READY_TIMES = 3


def direct(context: StepContext, host: Host) -> Kube:
    """Return a client for ``host``'s own API server."""
    return context.kube.at(join_host_port(host.address, 6443))


def is_ready(context: StepContext, host: Host) -> bool:
    """Query /readyz of ``host``'s API server once; return whether it is ok."""
    try:
        return direct(context, host).call(["get", "--raw", "/readyz"], timeout=10).strip() == "ok"
    except ScalerError:
        return False


def must_be_ready(context: StepContext, host: Host) -> None:
    """Wait until /readyz of ``host``'s API server is ok three times, a second apart; raises StepError with its log."""
    kube, times, text = direct(context, host), 0, ""

    def ready() -> bool:
        nonlocal times, text
        try:
            text = kube.call(["get", "--raw", "/readyz?verbose"], timeout=10)
        except ScalerError as e:
            times, text = 0, e.message
            return False
        times += 1
        return times >= READY_TIMES

    if not wait_until(context.clock, ready, timeout=READY_SECONDS, every=1.0):
        raise StepError(
            f"{host.name}: its API server is not ready after {READY_SECONDS:g} s: {text.strip()}"
            + log(context, host, "kube-apiserver.service")
        )
