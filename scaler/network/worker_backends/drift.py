"""Find how a managed section differs from the nodes, as after a change during which its load balancer was down."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import traffic_signal
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import Node
    from scaler.network.worker_backends.edits import SectionEdit


def correct(edit: SectionEdit, cluster: Cluster, nodes: Sequence[Node], removed: Iterable[Host]) -> str:
    """Fill ``edit`` so that its section matches all ``nodes``; return the difference in words, empty if there is none.

    Servers that are no hosts of the cluster, and were not ``removed`` from it, stay.
    """
    section = edit.section
    names_in_service = {node.name for node in nodes if _is_in_service(node)}
    in_service = [host for host in cluster.nodes if host.name in names_in_service]
    workers = {host.name for host in cluster.working()}
    missing = []
    disabled = []
    for host in in_service:
        lines = section.lines_of(host)
        if any(line.is_marked for line in lines):
            disabled.append(host.name)
            edit.enable(host)
        elif not lines and host.name in workers and section.takes(cluster, host, as_master=False):
            missing.append(host.name)
            edit.add(host, cluster.nodes)

    stale = {line for line in section.servers if line.is_marked}
    for host in (*removed, *cluster.waiting()):
        stale.update(line for line in section.lines_of(host) if not line.is_disabled)
    for host in cluster.nodes:
        stale.difference_update(section.lines_of(host))
    for node in nodes:
        stale.difference_update(section.servers_by_alias.get(node.internal_ip, ()))
    edit.delete(sorted(stale))
    surplus = sorted({line.host for line in stale if line.at in edit.changed})

    parts = {"lacks {}": missing, "still has {} disabled": disabled, "lists {}, where no node runs": surplus}
    description = "; ".join(text.format(host_list(names)) for text, names in parts.items() if names)
    return description and f"{section} {description}"


def _is_in_service(node: Node) -> bool:
    is_joining = RUN_ANNOTATION in node.metadata.annotations
    return node.ready and not is_joining and not traffic_signal.is_out_of_service(node)
