"""Find out who has cordoned a Node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.model.rejoin import BEFORE_ANNOTATION, CORDONED, RUN_ANNOTATION

if TYPE_CHECKING:
    from scaler.model.state import Node


def cordoning_run(node: Node) -> str:
    """Return the run that has cordoned ``node``; empty if none has."""
    annotations = node.metadata.annotations
    return annotations.get(RUN_ANNOTATION) or annotations.get(LEAVING_ANNOTATION, "")


def was_cordoned(node: Node) -> bool:
    """Return whether people have cordoned ``node``."""
    annotations = node.metadata.annotations
    if BEFORE_ANNOTATION in annotations:
        return annotations[BEFORE_ANNOTATION] == CORDONED
    return node.spec.unschedulable and not cordoning_run(node)
