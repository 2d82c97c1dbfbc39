"""The labels and taints of a master's or a worker's Node, for a host that is installed already."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.install.reference import stored
from scaler.model import node_marks
from scaler.model.node_marks import Marks

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.inventory import Settings
    from scaler.model.state import Node


def masters_have_role(settings: Settings, nodes: Iterable[Node]) -> bool:
    """Return whether a master's Node needs a role label; not every installer sets one."""
    return not settings.masters_from_reference or any(node.is_master for node in nodes)


def of_other_masters(settings: Settings, masters: Sequence[Node]) -> Marks | None:
    """Return what the Nodes of adopted ``masters`` share; None if a master gets scaler's own labels and taints."""
    return node_marks.shared(masters) if settings.masters_from_reference and masters else None


def of_worker(settings: Settings) -> Marks:
    """Return what the worker model gives to each worker."""
    if settings.worker_model is None:
        return Marks()
    model = stored.read(settings.worker_model)
    return Marks(labels=model.labels, taints=model.taints, annotations=model.annotations)
