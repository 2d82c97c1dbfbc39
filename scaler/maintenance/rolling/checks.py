"""Checks in the plans of several rolling changes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model import quorum
from scaler.model.findings import Finding
from scaler.model.rejoin import RUN_ANNOTATION

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.inventory import Cluster
    from scaler.model.state import Node


def outage_warnings(cluster: Cluster, members: Sequence[str], masters: Sequence[str]) -> Iterator[Finding]:
    """Yield who has no API while the etcd ``members`` and the API servers of ``masters`` restart in turn."""
    hosts = cluster.hosts()
    if members and not quorum.tolerance(len(cluster.etcd)):
        message = f"etcd has fewer than 3 members, so the API is down while one restarts: {', '.join(members)}"
        yield Finding.impact("etcd-outage", message)
    api_host, balancers = cluster.settings.api_host, {host.name for host in cluster.loadbalancers}
    if masters and not cluster.masters[1:]:
        message = (
            f"{masters[0]} is the only master, so the API is down while its API server restarts; pods keep running"
        )
        yield Finding.impact("api-outage", message)
    elif direct := [n for n in masters if api_host in hosts[n].aliases and n not in balancers]:
        message = f"api_endpoint is on {direct[0]}, so its clients have no API while that API server restarts"
        yield Finding.impact("api-outage", message)


def why_not_joined(node: Node, machine_id: str) -> str:
    """Return why the host with ``machine_id`` has not joined the cluster as ``node``; empty if it has."""
    if node.status.info.machine_id not in {"", machine_id}:
        return f"the host has machine-id {machine_id}, its node {node.status.info.machine_id}"
    if run := node.metadata.annotations.get(RUN_ANNOTATION):
        return f"run {run} has not finished its join"
    return ""
