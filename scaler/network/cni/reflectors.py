"""Check networks with BGP: for the last route reflectors, and for large full meshes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler import assets
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.state import Node

# A mesh of N nodes has N*(N-1)/2 sessions.
MESH_LIMIT = 100


def last_reflectors_error(reflectors: Sequence[str], names: Sequence[str], nodes: Sequence[Node]) -> str:
    """Return an error if the last Ready ``reflectors`` would be removed while other nodes need them; else empty."""
    going = sorted(set(reflectors) & set(names))
    left = [node.name for node in nodes if node.name in reflectors and node.name not in names and node.ready]
    others = [node.name for node in nodes if node.name not in names]
    if not going or left or not others:
        return ""
    last = "is the last route reflector" if len(going) == 1 else "are the last route reflectors"
    return f"{', '.join(going)} {last}: {len(others)} other nodes would get no routes any more"


def mesh_warning(count: int) -> tuple[Finding, ...]:
    """Return an action if ``count`` nodes are too many for a full mesh."""
    if count <= MESH_LIMIT:
        return ()
    sessions = count * (count - 1) // 2
    page = assets.page("reference/inventory.md")
    message = f"{count} nodes in a full mesh keep {sessions} BGP sessions"
    return (Finding.action("bgp-mesh-too-large", message, fix=f"see {page} for route reflectors"),)
