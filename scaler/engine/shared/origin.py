"""Identify the copy of the inventory that a run uses."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

from scaler.gateways.kube.journals import InventoryOrigin
from scaler.gateways.local.git import FileHistory

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster


def path_digest(cluster: Cluster) -> str:
    """Return a digest of the hosts file's path, since shared journals have no paths of this machine."""
    return hashlib.sha256(bytes(cluster.hosts_file.resolve())).hexdigest()[:16]


def read_origin(cluster: Cluster) -> InventoryOrigin:
    """Return where the inventory of ``cluster`` comes from."""
    history = FileHistory(cluster.hosts_file)
    head = history.head()
    if head is None:
        return InventoryOrigin(path_digest=path_digest(cluster))
    return InventoryOrigin(
        path_digest=path_digest(cluster),
        commit=head.id,
        committed_at=head.committed,
        is_as_committed=history.is_clean(),
    )
