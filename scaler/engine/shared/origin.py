"""Identify the copy of the inventory that a run uses."""

from __future__ import annotations

import hashlib
import socket
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.gateways.inventory import definitions
from scaler.gateways.kube.journals import InventoryOrigin
from scaler.gateways.local.git import FileHistory

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster


def read_origin(cluster: Cluster) -> InventoryOrigin:
    """Return where the inventory of ``cluster`` comes from; shared journals get no path of this machine."""
    origin = InventoryOrigin(
        path_digest=_digest(str(cluster.hosts_file.resolve())),
        machine_digest=read_machine_digest(cluster),
        modified_ns=definitions.last_modified_ns(cluster),
    )
    history = FileHistory(cluster.hosts_file)
    head = history.head()
    if head is None:
        return origin
    moves = history.moves_of_head()
    from_git = {
        "commit": head.id,
        "committed_at": head.committed,
        "recent_ancestors": history.ancestors_since(head.committed),
        "is_as_committed": history.is_clean(),
        "reflog_digest": "" if moves is None else _digest(moves),
    }
    return origin.model_copy(update=from_git)


def read_machine_digest(cluster: Cluster) -> str:
    """Return a digest of this machine and the directory's inode: containers can share a name and a path."""
    parts = [socket.gethostname()]
    with suppress(OSError):
        parts.append(str(cluster.directory.stat().st_ino))
        parts.append(Path("/etc/machine-id").read_bytes().hex())
    return _digest(" ".join(parts))


def _digest(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogateescape")).hexdigest()[:16]
