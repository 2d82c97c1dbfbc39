"""Count the Nodes that joined or left a pool since the change began, for the result and for a resumed run."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.machines import has_machine, not_leaving
from scaler.model.journal_facts import NodesReported

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.pools import Instance
    from scaler.model.state import Node


def current_uids(instances: Iterable[Instance], nodes: Iterable[Node]) -> dict[str, str]:
    """Return the UIDs, by name, of the Nodes that run on ``instances``, without machines that are leaving."""
    return uids(not_leaving(instances), nodes)


def uids(instances: Sequence[Instance], nodes: Iterable[Node]) -> dict[str, str]:
    """Return the UIDs, by name, of the Nodes that run on ``instances``."""
    return {node.name: node.metadata.uid for node in nodes if has_machine(node, instances)}


def report_changes(context: CloudContext, ready: Mapping[str, str], present: Mapping[str, str]) -> None:
    """Report which ``ready`` Nodes are new, and which earlier Nodes are not ``present`` any more."""
    earlier = context.plan.wants.original_nodes or {}
    added = {name: uid for name, uid in ready.items() if earlier.get(name) != uid}
    _report(context, added, [name for name, uid in earlier.items() if present.get(name) != uid])


def report_terminated(context: CloudContext, names: Collection[str]) -> None:
    """Remove ``names`` from the reported new Nodes: their machines are terminated again."""
    if "added" in context.measures:
        added = {name: uid for name, uid in context.measures["added"].items() if name not in names}
        _report(context, added, context.measures["removed"])


def _report(context: CloudContext, added: Mapping[str, str], removed: Sequence[str]) -> None:
    context.measures |= {"added": dict(added), "removed": list(removed)}
    earlier = context.plan.wants.original_nodes or {}
    # A run that resumes this one must not report the same Nodes again.
    remaining = {name: uid for name, uid in earlier.items() if name not in removed}
    context.note(NodesReported(there=remaining | dict(added)))
