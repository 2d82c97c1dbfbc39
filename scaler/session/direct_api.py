"""Reach the API through a master, for changes that must work while no load balancer answers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import nodes
from scaler.clients.parallel import run_each
from scaler.errors import UnreachableError
from scaler.model.summaries import by_host

if TYPE_CHECKING:
    from scaler.session.session import Session

_SECONDS = 5.0
_RETURN_SECONDS = 30.0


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
        session.use_server(next(server for name, server in servers.items() if name not in not_ready))
        session.begin_planning()
    return not_ready


def return_to_endpoint(session: Session) -> None:
    """Stop using the master that ``connect`` chose, if the endpoint answers again."""
    if not session.server or session.has_failed_over:
        return
    endpoint = session.kube.at("").within(_SECONDS)
    if wait_while(session.clock, endpoint.why_not_ready, timeout=_RETURN_SECONDS, every=1.0):
        return
    session.use_server("")

    def has_unready_nodes() -> bool:
        return not all(node.ready for node in nodes(session.kube))

    # The kubelets have lost the endpoint too, and the next plan must not take their nodes for broken ones.
    wait_while(session.clock, has_unready_nodes, timeout=_RETURN_SECONDS, every=2.0)
