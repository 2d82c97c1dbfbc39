"""Draw pods that keep data on their nodes, and pods that only use the node's system; find the data that is lost."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, NamedTuple

from tests.unit.workloads import HOSTNAME, terms

if TYPE_CHECKING:
    import random
    from collections.abc import Sequence

    from tests.fakes.kube import FakeKube

NAMESPACE = "data"
KINDS = ("directory", "directory of any type", "hostPath claim", "pinned hostPath claim", "local claim", "emptyDir")
# The scheduler returns the pod of such a claim to its node, so the data is there as long as the node is.
_PINNED = {"pinned hostPath claim", "local claim"}
_DIRECTORIES = ("/data/mysql", "/var/lib/postgresql", "/srv/uploads/", "/mnt/disk1", "/opt/app/state", "/home/ci")
# Path, type, and whether the pod may write.
_SYSTEM_MOUNTS = (
    ("/etc/localtime", "", True),
    ("/run/containerd/containerd.sock", "Socket", True),
    ("/var/run/docker.sock", "", True),
    ("/dev/fuse", "CharDevice", True),
    ("/var/log/app", "DirectoryOrCreate", True),
    ("/srv/models", "Directory", False),
)


class Data(NamedTuple):
    kind: str
    node: str
    node_uid: str
    pod_uid: str

    def is_lost(self, kube: FakeKube) -> bool:
        """Return whether its node is removed, or its pod was evicted and nothing brings that back to the data."""
        node = kube.of("Node").get(self.node)
        if node is None or node["metadata"]["uid"] != self.node_uid:
            return True
        pod_uids = {pod["metadata"]["uid"] for pod in kube.of("Pod").values()}
        return self.kind not in _PINNED and self.pod_uid not in pod_uids


def add_system_mounts(kube: FakeKube, nodes: Sequence[str], draw: random.Random) -> None:
    """Give each node a pod whose hostPath holds no data of its own."""
    for node in nodes:
        path, path_type, is_writable = draw.choice(_SYSTEM_MOUNTS)
        volume = {"hostPath": {"path": path, "type": path_type}}
        _add_pod(kube, f"tool-{node}", node, "ReplicaSet/tool", volume, readOnly=not is_writable)


def add_data(kube: FakeKube, nodes: Sequence[str], draw: random.Random) -> list[Data]:
    """Put data of a drawn kind on each of ``nodes``."""
    placed = []
    for node in nodes:
        kind = draw.choice(KINDS)
        name = f"db-{node}-0"
        volume = _volume(kube, kind, name, node, draw.choice(_DIRECTORIES))
        owner = draw.choice(("StatefulSet", "ReplicaSet"))
        pod = _add_pod(kube, name, node, f"{owner}/db-{node}", volume)
        placed.append(Data(kind, node, kube.of("Node")[node]["metadata"]["uid"], pod["metadata"]["uid"]))
    return placed


def _volume(kube: FakeKube, kind: str, name: str, node: str, path: str) -> dict[str, Any]:
    if kind == "directory":
        return {"hostPath": {"path": path, "type": "DirectoryOrCreate"}}
    if kind == "directory of any type":
        return {"hostPath": {"path": path}}
    if kind == "emptyDir":
        return {"emptyDir": {}}
    source = "local" if kind == "local claim" else "hostPath"
    spec: dict[str, Any] = {source: {"path": path}, "claimRef": {"namespace": NAMESPACE, "name": name}}
    if kind in _PINNED:
        kube.of("Node")[node]["metadata"].setdefault("labels", {})[HOSTNAME] = node
        spec["nodeAffinity"] = {"required": terms(HOSTNAME, node)}
    kube.add("PersistentVolume", f"pv-{name}", spec=spec, status={"phase": "Bound"})
    return {"persistentVolumeClaim": {"claimName": name}}


def _add_pod(kube: FakeKube, name: str, node: str, owner: str, volume: dict[str, Any], **mount: bool) -> Any:
    container = {"name": "main", "volumeMounts": [{"name": "files", "mountPath": "/files", **mount}]}
    volumes = [{"name": "files", **volume}]
    return kube.add_pod(name, node, owner, namespace=NAMESPACE, containers=[container], volumes=volumes)
