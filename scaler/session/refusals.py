"""Refuse a command in ``refused_commands``; on an adopted cluster, only while the cause exists."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import PreflightError, UnreachableError
from scaler.session import refused_commands

if TYPE_CHECKING:
    from scaler.session.session import Session


def must_be_possible(session: Session, command: str, *, dead: bool = False) -> None:
    """Raise PreflightError if ``command`` is ruled out. With ``dead``, it removes hosts that the session lacks."""
    cluster = session.cluster
    if command not in cluster.settings.refused_commands:
        return
    why = None
    if cluster.settings.masters_from_reference and session.current_refusal:
        try:
            why = session.current_refusal(session, command, dead=dead)
        except UnreachableError:
            if not dead:
                raise
            # Without the API, the removal changes only etcd's list of members.
            why = ""
    if why is None:
        refused_commands.must_be_possible(cluster, command)
    elif why:
        raise PreflightError(refused_commands.message(cluster, command, why), hint="nothing was changed")
    elif command in refused_commands.CONTROL_PLANE:
        refused_commands.must_have_etcd_tls(cluster, command)
