"""Refuse a command in ``refused_commands``; on an adopted cluster, only while the cause exists."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import PreflightError, UnreachableError
from scaler.session import refused_commands

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster
    from scaler.session.session import Session


def must_be_possible(session: Session, command: str, *, dead: bool = False) -> None:
    """Raise PreflightError if ``command`` is ruled out. With ``dead``, it removes hosts that the session lacks."""
    cluster = session.cluster
    if command not in cluster.settings.refused_commands:
        return
    refuse(cluster, command, obstacles_of(session, command, dead=dead))
    if command in refused_commands.CONTROL_PLANE and not session.planning.earlier_rounds.moves_etcd:
        refused_commands.must_have_etcd_tls(cluster, command)


def obstacles_of(session: Session, command: str, *, dead: bool = False) -> Sequence[Finding]:
    """Return what rules ``command`` out now; raises PreflightError if only the inventory can say that."""
    cluster = session.cluster
    if command not in cluster.settings.refused_commands:
        return ()
    obstacles = None
    if cluster.settings.masters_from_reference and session.current_obstacles:
        try:
            obstacles = session.current_obstacles(session, command, dead=dead)
        except UnreachableError:
            if not dead:
                raise
            # Without the API, the removal changes only etcd's list of members.
            obstacles = ()
    if obstacles is None:
        refused_commands.must_be_possible(cluster, command)
    return obstacles or ()


def refuse(cluster: Cluster, command: str, obstacles: Sequence[Finding]) -> None:
    """Raise PreflightError if ``command`` has ``obstacles``."""
    if obstacles:
        why = refused_commands.as_lines(obstacles)
        raise PreflightError(refused_commands.message(cluster, command, why), hint="nothing was changed")
