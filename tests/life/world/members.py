"""Members of etcd that serve whatever is on their disks, whoever starts them and in whatever order."""

from __future__ import annotations

import json
import shutil
from typing import TYPE_CHECKING, Any

from scaler.clients.local.files import sha256
from scaler.host.read.etcd import database as etcd_database
from scaler.host.read.etcd import log as etcd_log
from scaler.model.etcd import SnapshotStatus
from tests.fakes import restore
from tests.fakes.control_plane import ETCD, FakeControlPlane, Machine
from tests.fakes.etcd import FakeEtcd, FakeMember

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

    from scaler.model.inventory import Host


def objects_in(database: Path) -> dict[Any, Any]:
    """Return the objects of the API in a database or a snapshot."""
    stored = dict(restore._writes(database))[restore._OBJECTS] or b""
    return {tuple(key): item for key, item in json.loads(stored)}


def namespaces_in(database: Path) -> set[str]:
    return {name for kind, _, name in objects_in(database) if kind == "Namespace"}


class Members(restore.RestorableCluster):
    """Members with the same cluster ID form one etcd cluster. The API has the data of the last one that got quorum."""

    def __init__(self, directory: Path, *new: str, patched: pytest.MonkeyPatch, **more: Any) -> None:
        self._other_clusters: dict[int, FakeEtcd] = {}
        self._replicated_to: object = None
        self._objects_of: dict[int, dict[Any, Any]] = {}
        super().__init__(directory, patched, *new, **more)
        patched.setattr(self.etcd, "snapshot", self._snapshot)

    def database_of(self, name: str) -> Path:
        return self.data(name) / "member/snap/db"

    def replicate(self) -> None:
        """Also store a new list of members, and let a member that was down catch up."""
        members = [(member.id, member.runs) for member in self.etcd.all]
        if self.etcd.quorate and members != self._replicated_to:
            self._stored, self._replicated_to = "", members
        super().replicate()
        for member in self.etcd.all:
            if member.runs:
                member.applied = self.etcd.index

    def write(self, namespace: str) -> None:
        """Create a namespace. The members store it before one stops, or before their data is read."""
        assert self.etcd.quorate
        self.kube.add("Namespace", namespace)
        self.etcd.revision += 1

    def _script(self, name: str, function: str, request: dict[str, Any]) -> object:
        self.replicate()
        return super()._script(name, function, request)

    def _snapshot(self, target: Path, *_: object, **__: object) -> SnapshotStatus:
        self.etcd._change()
        self.etcd.snapshots.append(self.save(target))
        return SnapshotStatus(hash=1, revision=self.etcd.revision, sha256=sha256(target))

    def _stop(self, machine: Machine, unit: str) -> None:
        if unit == ETCD and machine.host.name in self.apart:
            self.apart[machine.host.name].stop(machine.host.address)
        super()._stop(machine, unit)

    def _remove(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as playbooks pass it
        failure = super()._remove(host, variables, check)
        shutil.rmtree(self.data(host.name), ignore_errors=True)
        self.etcd_conf.pop(host.name, None)
        return failure

    def _member_starts(self, machine: Machine) -> str:
        name, address = machine.host.name, machine.host.address
        if not self._has_data(name):
            return FakeControlPlane._member_starts(self, machine)
        log = etcd_log.read_log(str(self.data(name) / "member/wal"))
        own = self._cluster_of(name, log.cluster_id)
        member = own.at(f"https://{address}:2380")
        if member is None or member.id != log.member_id:
            return "the member has been permanently removed from the cluster"
        machine.member = member.id
        own.start(name, address)
        if own is self.etcd:
            return ""
        self.apart[name] = own
        is_alone = not any(other.runs for other in self.etcd.all)
        if is_alone or (own.quorate and not self.etcd.quorate):
            self._serve(log.cluster_id)
        return ""

    def _cluster_of(self, name: str, cluster_id: int) -> FakeEtcd:
        if cluster_id == self.cluster_id:
            return self.etcd
        if cluster_id not in self._other_clusters:
            summary = etcd_database.summarize(str(self.database_of(name)))
            members = [FakeMember(m["ID"], m["peerURLs"][0], m["name"], runs=False) for m in summary["members"]]
            self._other_clusters[cluster_id] = FakeEtcd(members, revision=summary["revision"])
            self._objects_of[cluster_id] = objects_in(self.database_of(name))
        return self._other_clusters[cluster_id]

    def _serve(self, cluster_id: int) -> None:
        """Let another etcd cluster be the one behind the API."""
        former = FakeEtcd(self.etcd.all, revision=self.etcd.revision)
        self._other_clusters[self.cluster_id] = former
        self._objects_of[self.cluster_id] = self.kube.objects
        serving = self._other_clusters.pop(cluster_id)
        self.apart = {name: own for name, own in self.apart.items() if own is not serving}
        self.apart |= {member.name: former for member in former.all if member.runs}
        self.cluster_id, self.etcd.all, self.etcd.revision = cluster_id, serving.all, serving.revision
        self.kube.objects = self._objects_of.pop(cluster_id)
        self._endpoints()
