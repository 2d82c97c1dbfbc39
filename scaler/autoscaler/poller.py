"""Poll a cluster for the autoscaler's server: its Nodes, and its inventory if that has changed."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.autoscaler import node_groups
from scaler.autoscaler.model import GroupSnapshot
from scaler.clients import kube, pins
from scaler.clients.kube import JsonObject, Kube, resources
from scaler.clients.routes import Routes
from scaler.clients.tunnel.choice import TunnelChoice
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.errors import UnreachableError
from scaler.inventory import api_endpoint, preview
from scaler.model import traffic_signal
from scaler.model.state import Node
from scaler.session import failover
from scaler.session.session import read_cluster
from scaler.workers.scale import failed_joins

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.clients.clock import Clock
    from scaler.model.inventory import Cluster

# The autoscaler adds this taint to a Node that it is about to delete. It removes the taint itself only when it starts.
TO_BE_DELETED = traffic_signal.TAINT_KEY

Stamp = tuple[tuple[str, int, int, int], ...]


class Poller:
    """Polls one cluster. The inventory is only read again if it has changed."""

    def __init__(self, name: str, cluster: Cluster, clock: Clock) -> None:
        self._name = name
        self._clock = clock
        # Empty, so that the first poll reads the inventory again: it may have changed since the caller read it.
        self._stamp: Stamp = ()
        self._cluster = cluster
        # Its tunnel stays open until the process ends.
        self._routes = Routes(TunnelChoice(cluster.settings.known_hosts))
        self._kube = self._connect()
        self._has_answered = False
        # Whether each Node was cordoned when it was last seen without the autoscaler's taint.
        self._cordoned: dict[str, bool] = {}

    def _connect(self) -> Kube:
        api_endpoint.pin_cluster(self._cluster)
        self._routes.use(self._cluster)
        return Kube.connect(self._cluster.settings.admin_kubeconfig, routes=self._routes)

    def untaint(self, hosts: Sequence[str]) -> None:
        """Remove the autoscaler's taint and cordon from Nodes that stay: they get no pods, and count as deleted."""
        for node in self._kube.get(resources.NODES, hosts) if hosts else ():
            # A run has set this taint, and removes it when the node may get traffic again.
            if "taint" not in traffic_signal.own_marks(Node.model_validate(node)):
                self._kube.untaint(node, TO_BE_DELETED, uncordon=not self._keeps_cordon(node["metadata"]))

    def _keeps_cordon(self, metadata: JsonObject) -> bool:
        """Return whether the cordon is not the autoscaler's; after a restart, only the field's manager shows that."""
        by_others = any(
            "f:unschedulable" in each.get("fieldsV1", {}).get("f:spec", {})
            and "autoscaler" not in each.get("manager", "")
            for each in metadata.get("managedFields", ())
        )
        return LEAVING_ANNOTATION in metadata.get("annotations", {}) or self._cordoned.get(metadata["name"], by_others)

    def inspect(self) -> GroupSnapshot:
        """Return a new snapshot.

        A Node without a provider ID gets one, by which the autoscaler identifies its machine. It can never be changed.
        """
        at = self._clock.now()
        stamp = _stamp(self._cluster.directory)
        if stamp != self._stamp:
            self._routes.forget()
            cluster = read_cluster(self._name)
            # The template of a group describes its hosts on standby as they will join.
            spares, _ = preview.spares_as_workers(cluster)
            self._cluster = cluster.with_hosts(spares)
            self._kube = self._connect()
            self._stamp = stamp
        if not self._has_answered:
            # The operator may have corrected a kubeconfig that never worked.
            pins.release(self._cluster.settings.admin_kubeconfig)
        snapshot = self._read_snapshot(at)
        self._has_answered = True
        for node in snapshot.nodes:
            if all(taint.key != TO_BE_DELETED for taint in node.spec.taints):
                self._cordoned[node.name] = node.spec.unschedulable
        missing = node_groups.missing_ids(snapshot)
        if not missing:
            return snapshot
        for name, provider_id in missing.items():
            self._kube.patch(resources.NODES, name, {"spec": {"providerID": provider_id}})
        return self._read_snapshot(at)

    def _read_snapshot(self, at: datetime) -> GroupSnapshot:
        try:
            nodes = tuple(kube.nodes(self._kube))
        except UnreachableError:
            self._routes.forget()
            usual = self._connect()
            server = failover.other_server(usual, self._cluster)
            if server == self._kube.server:
                raise
            self._kube = usual.at(server)
            nodes = tuple(kube.nodes(self._kube))
        failed = failed_joins.read(self._kube, self._cluster)
        return GroupSnapshot(cluster=self._cluster, nodes=nodes, failed_joins=failed, at=at)


def _stamp(directory: Path) -> Stamp:
    """Return a value that changes whenever a file of the inventory is written."""
    files = []
    # Ansible reads files of any name in group_vars.
    for path in sorted(path for path in directory.rglob("*") if path.is_file()):
        # A file may be replaced at this moment.
        with suppress(FileNotFoundError):
            stat = path.stat()
            files.append((str(path), stat.st_mtime_ns, stat.st_size, stat.st_ino))
    return tuple(files)
