"""Bring the worker model of an earlier release into today's form, in memory; adopt --refresh stores that form."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.endpoints import first_ipv6
from scaler.model.worker_model import placeholder

if TYPE_CHECKING:
    from scaler.model.state import ClusterState
    from scaler.model.worker_model import WorkerModel


def migrate(model: WorkerModel, state: ClusterState) -> WorkerModel:
    """Replace the reference's IPv6 pod CIDR by a placeholder: with the literal value, a new node would get it too."""
    node = state.node(model.reference)
    if not (cidr := first_ipv6(node.spec.pod_cidrs[1:]) if node else ""):
        return model
    texts = {path: text.replace(cidr, placeholder("pod_cidr6")) for path, text in model.texts.items()}
    return model.model_copy(update={"texts": texts})
