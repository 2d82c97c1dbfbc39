"""Take a snapshot of etcd before its members change, verify it, and copy it to this machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.local import git_ignore
from scaler.control_plane.etcd import snapshot_files
from scaler.errors import FileError, StepError
from scaler.host import disk
from scaler.model.etcd import MemberStatus
from scaler.model.findings import Finding
from scaler.model.journal_facts import SnapshotTaken
from scaler.model.plans.step import NoUndo, Tag

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from datetime import datetime
    from pathlib import Path

    from scaler.clients.etcd import Etcd
    from scaler.engine.host_context import StepContext
    from scaler.model.etcd import SnapshotStatus
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

# A snapshot has all Secrets. These also match its record, and a copy that is not complete yet.
_IGNORED_BY_GIT = ("*snapshot-*.db*", "*etcd-*.db*")
# The name of a run is in each, which sets them apart from the files that people have saved in the same directory.
_OF_CHANGES = "etcd-????????-??????-????-*.db"


def save(
    etcd: Etcd,
    cluster: str,
    target: Path,
    now: datetime,
    progress: Callable[[str], None],
    *,
    before_upgrade_from: str = "",
) -> SnapshotStatus:
    """Save a snapshot of etcd to ``target``, and write a record that describes it.

    If the snapshot's revision is older than the one that etcd reported before the snapshot, the file is deleted and
    StepError is raised. ``before_upgrade_from`` names the cluster's old versions if an upgrade follows.
    """
    git_ignore.ignore_in_work_tree(target.parent, _IGNORED_BY_GIT)
    statuses = etcd.status(etcd.members()).values()
    # If no member answers, an empty status stands in.
    newest_status = max(statuses, key=lambda status: status.header.revision, default=MemberStatus())
    try:
        saved = etcd.snapshot(target, progress)
    except BaseException:
        target.unlink(missing_ok=True)
        raise
    if saved.revision < newest_status.header.revision:
        target.unlink()
        raise StepError(
            f"the snapshot has revision {saved.revision}, etcd was at {newest_status.header.revision} before it"
        )
    # The UID of the kube-system namespace identifies the Kubernetes cluster.
    kube_system_uid = snapshot_files.uid_in(target)
    record = snapshot_files.SnapshotRecord(
        cluster=cluster,
        cluster_id=f"{newest_status.header.cluster_id:x}",
        uid=kube_system_uid,
        revision=saved.revision,
        etcd_version=newest_status.version,
        taken=now,
        sha256=saved.sha256,
        before_upgrade_from=before_upgrade_from,
    )
    snapshot_files.write_record(target, record)
    return saved


class SnapshotSaved(NoUndo):
    """Ensure that this machine has a complete snapshot that is not older than the last known revision."""

    name = "etcd_snapshot"
    title = "Take a snapshot of etcd"
    phase = "Prepare"
    words = "snapshot"
    tags = (Tag.ACTS_ELSEWHERE, Tag.GUARDS_ETCD)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Save a verified snapshot of etcd on this machine, and keep the newest {settings.etcd_snapshots}."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Save, verify and copy a snapshot; keep only the newest ones."""
        try:
            self._save_and_rotate(context, hosts)
        except OSError as e:
            raise FileError.of(e) from e
        return {}

    def _save_and_rotate(self, context: StepContext, hosts: Sequence[Host]) -> None:
        directory = context.snapshots
        disk.make_directories(directory, 0o700)
        target = directory / f"etcd-{context.run}-{hosts[0].name}.db"
        versions_before_upgrade = _versions_before_upgrade(context)
        saved = save(
            context.etcd,
            context.cluster.name,
            target,
            now=context.clock.now(),
            progress=context.say,
            before_upgrade_from=versions_before_upgrade,
        )
        context.note(SnapshotTaken(snapshot=str(target), revision=saved.revision, hash=saved.hash))
        if context.plan.kind.snapshot_versions:
            # This snapshot is the only way back to the old versions, so the run's result names it.
            context.measures["snapshot"] = str(target)
            context.warn(Finding.note("snapshot-taken", f"this run's snapshot of etcd is {target}"))
        snapshot_files.rotate(directory.glob(_OF_CHANGES), newest=target, keep=context.cluster.settings.etcd_snapshots)


def _versions_before_upgrade(context: StepContext) -> str:
    """Return the versions from which the run upgrades the cluster; empty if the run changes no version."""
    if context.plan.kind.snapshot_versions is None:
        return ""
    read_versions = context.plan.kind.snapshot_versions()
    return read_versions(context)


SNAPSHOT_ETCD = SnapshotSaved()
