"""Find the hosts that the further runs of a command may change."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine import history

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.model.state import ClusterState
    from scaler.plan.candidates import Candidates
    from scaler.plan.plan import Plan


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
    return _with_entries(session, state, found, old)


def next_spares(session: Session, state: ClusterState, spares: Sequence[Host]) -> Candidates:
    """Return the ``spares`` that no unfinished run holds, and the hosts that get entries for them."""
    known = history.History(history.runs(session.name))
    busy = {name for run in known.unfinished() for name in known.busy_hosts(run)}
    free = [host for host in spares if host.name not in busy]
    return _with_entries(session, state, {host.name: ("join",) for host in free}, free) if free else {}


def excluded_after(session: Session, done: Sequence[Plan]) -> set[str]:
    """Return the hosts that must not join after the plans ``done``: the first did not name them, or one tried them."""
    unnamed = {name for name in session.cluster.hosts() if done and not done[0].allows(name, "join")}
    return unnamed | {host.name for plan in done for host in plan.joining}


def _with_entries(session: Session, state: ClusterState, found: Candidates, nodes: Sequence[Host]) -> Candidates:
    if entries := session.installer.workers.entries_to_remove(session.cluster, state, nodes):
        # Any node may be Ready by then, and get a route.
        for name in (*entries.names_on, *(node.name for node in state.nodes if entries.route)):
            found.setdefault(name, ("edit-entries",))
    return found
