"""Find the hosts that a series of replacements may change."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.app.session import Session
    from scaler.model.state import ClusterState
    from scaler.plan.candidates import Candidates


def with_replacements(
    session: Session, state: ClusterState, workers: Candidates, excluded: Collection[str] = ()
) -> Candidates:
    """Return ``workers``, the hosts on standby that can replace them, and the hosts that have entries for nodes."""
    cluster = session.cluster
    old = [host for host in cluster.workers if host.name in workers]
    places = {(host.pool, host.failure_domain) for host in old}
    spares = [h.name for h in cluster.waiting() if (h.pool, h.failure_domain) in places and h.name not in excluded]
    found = dict(workers)
    for name in spares:
        found[name] = ("join",)
    if entries := session.installer.workers.entries_to_remove(cluster, state, old):
        # Any node may be Ready by then, and get a route.
        for name in (*entries.names_on, *(node.name for node in state.nodes if entries.route)):
            found.setdefault(name, ("edit-entries",))
    return found
