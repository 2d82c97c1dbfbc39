"""Poll a cluster for the autoscaler's server: its Nodes, and its inventory if that has changed."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.app.session import kubectl_of, read_cluster
from scaler.autoscaler import node_groups
from scaler.autoscaler.model import Snapshot
from scaler.gateways import kube
from scaler.gateways.kube import Kubectl
from scaler.gateways.local.places import cache_dir

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.gateways.clock import Clock
    from scaler.gateways.kube import Kube
    from scaler.model.inventory import Cluster

# The autoscaler adds this taint to a Node that it is about to delete. It removes the taint itself only when it starts.
TO_BE_DELETED = "ToBeDeletedByClusterAutoscaler"

Stamp = tuple[tuple[str, int, int, int], ...]


class Poller:
    """Polls one cluster. The inventory is only read again if it has changed."""

    def __init__(self, name: str, cluster: Cluster, clock: Clock) -> None:
        self._name = name
        self._clock = clock
        # Empty, so that the first poll reads the inventory again: it may have changed since the caller read it.
        self._stamp: Stamp = ()
        self._cluster = cluster
        self._kube: Kube | None = None

    def reopen(self, hosts: Sequence[str]) -> None:
        """Remove the autoscaler's taint from Nodes that stay.

        With it, they get no pods, since they count as deleted.
        """
        if self._kube is None:
            return
        for node in kube.nodes(self._kube, hosts) if hosts else ():
            if any(taint.key == TO_BE_DELETED for taint in node.spec.taints):
                self._kube.call(["taint", "nodes", node.name, f"{TO_BE_DELETED}-"])

    def inspect(self) -> Snapshot:
        """Return a new snapshot.

        A Node without a provider ID gets one, by which the autoscaler identifies its machine.
        """
        at = self._clock.now()
        stamp = _stamp(self._cluster.directory)
        if stamp != self._stamp or self._kube is None:
            self._cluster = read_cluster(self._name)
            cache = cache_dir() / "kubectl" / self._cluster.name
            self._kube = Kubectl(kubectl_of(self._cluster), self._cluster.settings.admin_kubeconfig, cache)
            self._stamp = stamp
        snapshot = Snapshot(cluster=self._cluster, nodes=tuple(kube.nodes(self._kube)), at=at)
        missing = node_groups.missing_ids(snapshot)
        if not missing:
            return snapshot
        give_ids(self._kube, missing)
        return Snapshot(cluster=self._cluster, nodes=tuple(kube.nodes(self._kube)), at=at)


def give_ids(api: Kube, missing: dict[str, str]) -> None:
    """Set the provider ID of each Node. It can never be changed later."""
    for name, item in missing.items():
        api.call(["patch", "node", name, "--type=merge", "-p", json.dumps({"spec": {"providerID": item}})])


def _stamp(directory: Path) -> Stamp:
    """Return a value that changes whenever a file of the inventory is written."""
    items = []
    # Ansible reads files of any name in group_vars.
    for path in sorted(path for path in directory.rglob("*") if path.is_file()):
        # A file may be replaced at this moment.
        with suppress(FileNotFoundError):
            stat = path.stat()
            items.append((str(path), stat.st_mtime_ns, stat.st_size, stat.st_ino))
    return tuple(items)
