"""Describe the effects that a command's later runs may have on hosts; the operator confirms only the first plan."""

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
    """Yield one line for each group of hosts with the same effects; the list of hosts is never shortened."""
    groups = dict[tuple[Effect, ...], list[str]]()
    for name, effects in candidates.items():
        groups.setdefault(effects, []).append(name)
    for effects, names in groups.items():
        yield f"{', '.join(names)}: {'; '.join(_TEXTS[effect] for effect in effects)}"
