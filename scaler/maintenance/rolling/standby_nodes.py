"""Name the nodes that were moved to standby in the inventory, and have not been removed from the cluster."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.state import Node


def find(cluster: Cluster, nodes: Iterable[Node]) -> list[str]:
    """Return the names of the ``nodes`` whose hosts are on standby."""
    names = {host.name for host in cluster.standby} - {host.name for host in (*cluster.masters, *cluster.workers)}
    return [node.name for node in nodes if node.name in names]


def warnings(names: Sequence[str]) -> list[Finding]:
    """Return the finding of a command that skips the nodes ``names``; none without any."""
    if not names:
        return []
    message = f"skipped, since on standby in the inventory, but still in the cluster: {host_list(names)}"
    fix = "move each host back to its group, or remove it: scaler apply --prune"
    return [Finding.action("node-on-standby", message, fix=fix)]
