"""Give a pool's copy its own name in the labels and tags that identify a pool."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.pools import Pool

EKSCTL_LABEL = "alpha.eksctl.io/nodegroup-name"
# Tools find a pool's nodes by these labels. Users' own labels are copied unchanged, since pods select them.
NAME_LABELS = (EKSCTL_LABEL, "eks.amazonaws.com/nodegroup", "agentpool", "kubernetes.azure.com/agentpool")
_NAME_TAGS = (*NAME_LABELS, "eksctl.io/v1alpha2/nodegroup-name", "eks:nodegroup-name")
_ABOUT_POOL = re.compile(r"^name$|pool|node.?group", re.IGNORECASE)
# These tags describe the nodes' labels and taints for the Cluster Autoscaler.
_NODE_TEMPLATE = re.compile(r"k8s\.io.cluster-autoscaler.node-template.[a-z-]+.")


def labels_for(name: str, labels: Mapping[str, str]) -> dict[str, str]:
    """Return the node labels for the copy ``name`` of a pool with ``labels``."""
    return {key: name if key in NAME_LABELS else value for key, value in labels.items()}


def tags_for(name: str, like: Pool, tags: Mapping[str, str]) -> dict[str, str]:
    """Return the tags for the copy ``name`` of ``like``; those with its ID are left out, as the new ID is unknown."""
    copied = {}
    for key, value in tags.items():
        is_pool_id = value == like.id and like.id != like.name
        if _names_pool(like, key, value):
            copied[key] = name
        elif not is_pool_id:
            copied[key] = value
    return copied


def tag_list_for(
    name: str, like: Pool, tags: Iterable[Mapping[str, str]], *, key: str, value: str
) -> list[dict[str, str]]:
    """Return ``tags_for`` of a list of tags with the fields ``key`` and ``value``."""
    copied = tags_for(name, like, {tag[key]: tag.get(value, "") for tag in tags})
    return [{key: tag_key, value: tag_value} for tag_key, tag_value in copied.items()]


def _names_pool(like: Pool, key: str, value: str) -> bool:
    if prefix := _NODE_TEMPLATE.match(key):
        return key[prefix.end() :] in NAME_LABELS
    return key in _NAME_TAGS or (value == like.name and bool(_ABOUT_POOL.search(key)))
