"""Describe the finalizers that keep a Node from being deleted."""

from __future__ import annotations

import json
import shlex
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.state import Node


def describe_finalizers(node: Node) -> str:
    """Return the finalizers of ``node``, with the command that removes them; empty if it has none."""
    names = node.metadata.finalizers
    if not names:
        return ""
    patch = json.dumps({"metadata": {"$deleteFromPrimitiveList/finalizers": names}}, separators=(",", ":"))
    return (
        f"Node {node.name} is deleted only when its finalizers are removed: {', '.join(names)}; if their controller no "
        f"longer runs: scaler kubectl -- patch node {node.name} --patch {shlex.quote(patch)}"
    )
