"""Choose the data of a restore: the least that helps, or the snapshot that the operator has named."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING, Literal, NamedTuple

from scaler.clients.kube import kubeconfig
from scaler.clients.probes.running import ETCD
from scaler.control_plane.etcd import snapshot_files
from scaler.engine.journal import state_dir
from scaler.errors import GuardError, InputError, PreflightError
from scaler.maintenance.restore import replacement
from scaler.maintenance.restore.survey import UNCHANGED
from scaler.model import versions
from scaler.model.findings import Finding
from scaler.model.quorum import quorum
from scaler.model.summaries import host_list
from scaler.pki import bundles

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.control_plane.etcd.snapshot_files import Snapshot
    from scaler.maintenance.restore.survey import HostSurvey
    from scaler.model.etcd_data import DataSummary
    from scaler.model.inventory import Cluster


class DataSource(NamedTuple):
    """The way of a restore, the member that has its data, and that data; without them, the members have quorum."""

    way: Literal["start", "survivor", "snapshot"]
    member: str = ""
    data: DataSummary | None = None
    warnings: tuple[Finding, ...] = ()


def read_snapshot(cluster: Cluster, path: Path) -> Snapshot:
    """Verify the file; raises InputError if it has no Kubernetes cluster, or one with another CA."""
    snapshot = snapshot_files.verify(path.expanduser().absolute())
    if not snapshot.data.uid:
        raise InputError(
            f"{path} has no Kubernetes objects: etcd was empty", hint=f"use an older snapshot; {UNCHANGED}"
        )
    ours = bundles.certificates(kubeconfig.read(cluster.settings.admin_kubeconfig).ca)
    theirs = bundles.certificates("\n".join(snapshot.data.cas))
    if ours and theirs and not any(one.public_key() == other.public_key() for one in ours for other in theirs):
        of = f"cluster {snapshot.record.cluster}" if snapshot.record else "another cluster"
        raise InputError(
            f"{path} is a snapshot of {of}: its CA is not the one in {cluster.settings.admin_kubeconfig}",
            hint=f"use a snapshot of {cluster.name}; {UNCHANGED}",
        )
    return snapshot


def choose(cluster: Cluster, survey: HostSurvey, snapshot: Snapshot | None, *, may_start: bool) -> DataSource:
    """Return the source; raises PreflightError if no member has data and no snapshot is named."""
    if snapshot:
        return DataSource("snapshot", "", snapshot.data, tuple(_snapshot_warnings(cluster, survey, snapshot)))
    voting = [each for each in survey.survivors if each.is_listed]
    warnings = tuple(_member_warnings(survey))
    if may_start and survey.has_quorum:
        return DataSource("start")
    if not voting or not voting[0].data.uid:
        raise PreflightError(
            "\n".join(["no member of etcd that answers has the cluster's data", *map(str, warnings)]),
            hint=_snapshot_hint(cluster),
        )
    sound = replacement.sound(voting)
    if corrupt := host_list(member.name for member in voting if member not in sound):
        alarm = f"etcd has raised the alarm CORRUPT for {corrupt}"
        if not sound:
            raise PreflightError(
                f"{alarm}, and no other member has the cluster's data",
                hint=f"{_snapshot_hint(cluster)}; as a last resort, that file can be a copy of its member/snap/db",
            )
        unused = Finding.impact("member-corrupt", f"{alarm}; that data is not used")
        return DataSource("survivor", sound[0].name, sound[0].data, (*warnings, unused))
    if may_start and len(voting) >= quorum(survey.voters) and not survey.outsiders:
        if all(ETCD in survey.states[each.name].installed.running for each in voting):
            raise GuardError(
                f"etcd runs with its data on {host_list(each.name for each in voting)}, which is enough for quorum, "
                "but has no leader: a restore would not help",
                hint="check for expired certificates (scaler certs renew), a full disk, and firewalls on port 2380; "
                f"see the state of each member: scaler status; {UNCHANGED}",
            )
        return DataSource("start", voting[0].name, voting[0].data, warnings)
    return DataSource("survivor", voting[0].name, voting[0].data, warnings)


def _member_warnings(survey: HostSurvey) -> Iterator[Finding]:
    for name, files in survey.members.items():
        if not (files.data and files.log):
            message = f"its data cannot be read: {files.damage}" if files.damage else "it has no data"
            yield Finding.impact("member-without-data", message, subject=name)
    for each in survey.outsiders:
        written = f", last written on {each.data.written:%Y-%m-%d %H:%M:%S} UTC" if each.data.written else ""
        position = f"at revision {each.data.revision}{written}"
        message = f"it has the data of another etcd cluster, {position}; that is not used"
        yield Finding.impact("member-of-other-cluster", message, subject=each.name)


def _snapshot_hint(cluster: Cluster) -> str:
    """Return the option for the newest snapshot with Kubernetes objects on this machine."""
    directory = state_dir() / cluster.name / "snapshots"
    found = sorted(directory.glob("*.db"), key=lambda path: path.stat().st_mtime, reverse=True)
    newest = next((path for path in found if snapshot_files.uid_in(path)), None)
    option = f"--snapshot {shlex.quote(str(newest))}, the newest on this machine" if newest else "--snapshot FILE"
    return f"run the same command with {option}; {UNCHANGED}"


def _snapshot_warnings(cluster: Cluster, survey: HostSurvey, snapshot: Snapshot) -> Iterator[Finding]:
    """Yield what the members have and the snapshot lacks; refuse one of a cluster that only shares the CA."""
    data, record, newest = snapshot.data, snapshot.record, next(iter(survey.survivors), None)
    same_data = newest is not None and newest.data.uid == data.uid
    if record and record.cluster != cluster.name and not same_data:
        raise InputError(
            f"{snapshot.path} is a snapshot of cluster {record.cluster}, not of {cluster.name}",
            hint=f"if the cluster was only renamed, delete {snapshot_files.record_path(snapshot.path)}; {UNCHANGED}",
        )
    if record and versions.parts(record.etcd_version)[:2] > versions.parts(cluster.settings.etcd_version)[:2]:
        message = f"the snapshot is of etcd {record.etcd_version}, which is newer than {cluster.settings.etcd_version}"
        yield Finding.note("snapshot-of-newer-etcd", message)
    if not snapshot.has_digest:
        message = f"{snapshot.path} has no digest, so damage inside its values would not be noticed"
        yield Finding.impact("snapshot-without-digest", message)
    if any(alarm.called == "CORRUPT" for alarm in data.alarms):
        message = "the snapshot was taken during the alarm CORRUPT, and may have wrong data; the alarm is cleared"
        yield Finding.impact("snapshot-may-be-corrupt", message)
    if newest is None:
        message = "no member's data can be read, so the namespaces and Nodes that are lost cannot be listed"
        yield Finding.impact("losses-unknown", message)
        return
    if not same_data:
        message = (
            f"{newest.name} has another kube-system than the snapshot: etcd was emptied, or these are two clusters"
        )
        yield Finding.impact("snapshot-of-other-data", message)
    elif not survey.has_quorum and newest.data.revision > data.revision:
        message = f"{newest.name} has newer data than the snapshot; without --snapshot, that data is restored"
        yield Finding.impact("member-newer-than-snapshot", message)
    yield from _namespace_differences(newest.data, data)
    yield from _node_differences(cluster, newest.data, data)


def _namespace_differences(current: DataSummary, restored: DataSummary) -> Iterator[Finding]:
    if lost := set(current.namespaces).difference(restored.namespaces):
        message = f"these namespaces are not in the snapshot, and are lost: {host_list(sorted(lost))}"
        yield Finding.impact("namespaces-lost", message)
    if returning := set(restored.namespaces).difference(current.namespaces):
        yield Finding.impact("namespaces-return", f"these deleted namespaces return: {host_list(sorted(returning))}")


def _node_differences(cluster: Cluster, current: DataSummary, restored: DataSummary) -> Iterator[Finding]:
    listed = {host.name for host in (*cluster.masters, *cluster.workers)}
    now, then = current.node_uids, restored.node_uids
    joined = now.keys() - then.keys()
    deleted = then.keys() - now.keys()
    recreated = {name for name in now.keys() & then.keys() if now[name] != then[name]}
    differences = (
        (joined & listed, "these hosts have joined since the snapshot, and get new Nodes"),
        (joined - listed, "these Nodes are neither in the snapshot nor in the inventory, and are lost"),
        (deleted & listed, "these deleted Nodes return"),
        (deleted - listed, "these hosts have left since the snapshot, and stay out"),
        (recreated, "these Nodes were created again since the snapshot, and are repaired if they differ"),
    )
    for names, text in differences:
        if names:
            yield Finding.impact("nodes-differ", f"{text}: {host_list(sorted(names))}")
