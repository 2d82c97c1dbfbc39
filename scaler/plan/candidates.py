"""Describe what the later runs of a command may do to hosts; the operator confirms only the first plan."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

if TYPE_CHECKING:
    from collections.abc import Iterator

Effect = Literal["reboot", "cut-power", "replace-unhealthy", "replace", "join", "edit-entries"]
Candidates = dict[str, tuple[Effect, ...]]

_TEXTS: dict[Effect, str] = {
    "reboot": "reboot without a drain",
    "cut-power": "cut the power if SSH does not answer (once replaced, the host is deleted from the inventory)",
    "replace-unhealthy": "replace if the node stays NotReady",
    "replace": "drain and replace",
    "join": "join from standby, if needed",
    "edit-entries": "update the names and routes of nodes that join or leave",
}


def describe(candidates: Candidates) -> Iterator[str]:
    """Yield a line for the hosts with the same effects; no name is left out."""
    groups = dict[tuple[Effect, ...], list[str]]()
    for name, effects in candidates.items():
        groups.setdefault(effects, []).append(name)
    for effects, names in groups.items():
        yield f"{', '.join(names)}: {'; '.join(_TEXTS[effect] for effect in effects)}"
