"""Plan what a restore does to the nodes."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Collection

    from scaler.app.session import Session
    from scaler.plan.plan import Plan


def with_nodes(session: Session, plan: Plan, data_nodes: Collection[str] = ()) -> Plan:
    """Return ``plan`` with its effects on the nodes."""
    del session, data_nodes
    return plan
