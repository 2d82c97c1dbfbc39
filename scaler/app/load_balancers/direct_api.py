"""Reach the API through a master, for changes that must work while no load balancer answers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import UnreachableError
from scaler.gateways.parallel import run_each
from scaler.model.summaries import by_host

if TYPE_CHECKING:
    from scaler.app.session import Session

_SECONDS = 5.0


def connect(session: Session) -> dict[str, str]:
    """Return the masters that are not ready, with the reason; use a ready one if the endpoint does not answer."""
    cluster = session.cluster
    servers = {master.name: cluster.settings.endpoint_for(master, master=True) for master in cluster.masters}
    results = run_each(servers, lambda name: session.kube.at(servers[name]).within(_SECONDS).why_not_ready())
    not_ready = {name: f"its API server is not ready: {why}" for name, why in results.items() if why}
    if len(not_ready) == len(servers):
        reasons = by_host((name, f"{name}: {why}") for name, why in not_ready.items())
        raise UnreachableError("no master serves this machine:\n" + reasons, hint="find the cause: scaler status")
    if not session.has_api:
        session.server = next(server for name, server in servers.items() if name not in not_ready)
        session.begin_planning()
    return not_ready
