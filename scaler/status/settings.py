"""Report the nodes whose settings, labels or taints differ from the inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.install import settings_record
from scaler.nodes import marks
from scaler.nodes.join import outdated_settings

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.state import Node
    from scaler.model.status import NodeSettings

_RECORDS = frozenset({settings_record.ANNOTATION, marks.ANNOTATION})


def compare(cluster: Cluster, nodes: Sequence[Node]) -> NodeSettings:
    """Compare ``nodes`` with the inventory; labels and taints count only on Nodes that have a record of scaler."""
    masters = {host.name for host in cluster.masters}
    hosts = {host.name: host for host in (*cluster.workers, *cluster.masters)}
    differing = []
    for node in filter(outdated_settings.is_established, nodes):
        if node.name not in hosts or _RECORDS.isdisjoint(node.metadata.annotations):
            continue
        change = marks.change_of(cluster, hosts[node.name], node, master=node.name in masters)
        if not change.is_record_only:
            differing.append(node.name)
    return outdated_settings.compare(cluster, nodes).model_copy(update={"other_labels_or_taints": tuple(differing)})
