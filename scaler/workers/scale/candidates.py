"""Find the hosts that the further runs of a command may change."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine import history

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Host
    from scaler.model.plans.candidates import Candidates
    from scaler.model.plans.plan import Plan
    from scaler.model.state import ClusterState
    from scaler.session.session import Session


def with_replacements(
    session: Session, state: ClusterState, workers: Candidates, excluded: Collection[str] = ()
) -> Candidates:
    """Return ``workers``, the hosts on standby that can replace them, and the hosts that have entries for nodes."""
    old_workers = [host for host in session.cluster.workers if host.name in workers]
    places = {(host.pool, host.failure_domain) for host in old_workers}
    candidates = dict(workers)
    for spare in session.cluster.waiting():
        if (spare.pool, spare.failure_domain) in places and spare.name not in excluded:
            candidates[spare.name] = ("join",)
    return _with_entries(session, state, candidates, old_workers)


def next_spares(session: Session, state: ClusterState, spares: Sequence[Host]) -> Candidates:
    """Return the ``spares`` that no unfinished run holds, and the hosts that get entries for them."""
    runs = history.History(history.runs(session.name))
    busy: set[str] = set()
    for run in runs.unfinished():
        busy.update(runs.busy_hosts(run))
    free_spares = [host for host in spares if host.name not in busy]
    if not free_spares:
        return {}
    candidates: Candidates = {host.name: ("join",) for host in free_spares}
    return _with_entries(session, state, candidates, free_spares)


def excluded_after(session: Session, done: Sequence[Plan]) -> set[str]:
    """Return the hosts that must not join after the plans ``done``: the first did not name them, or one tried them."""
    if not done:
        return set()
    confirmed = done[0]
    excluded = {name for name in session.cluster.hosts() if not confirmed.allows(name, "join")}
    for plan in done:
        excluded.update(host.name for host in plan.joining)
    return excluded


def _with_entries(session: Session, state: ClusterState, candidates: Candidates, nodes: Sequence[Host]) -> Candidates:
    """Add the hosts whose routes or /etc/hosts change with ``nodes`` to ``candidates``, and return them."""
    entries = session.installer.workers.entries_to_remove(session.cluster, state, nodes)
    if not entries:
        return candidates
    names = [*entries.names_on, *entries.without_node]
    if entries.route:
        # Any node may be Ready by then, and get a route.
        names += [node.name for node in state.nodes]
    for name in names:
        candidates.setdefault(name, ("edit-entries",))
    return candidates
