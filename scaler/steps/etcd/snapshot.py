"""Take a snapshot of etcd before its members change, verify it, and copy it to this machine."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.steps.base import NoUndo

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class SnapshotSaved(NoUndo):
    """Ensure that this machine has a complete snapshot that is not older than the last known revision."""

    title = "Take a snapshot of etcd"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Save a verified snapshot of etcd on this machine, and keep the newest {settings.etcd_snapshots}."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Save, verify and copy a snapshot; keep only the newest ones."""
        before = max(status.header.revision for status in context.etcd.status(context.etcd.members()).values())
        directory = context.snapshots
        directory.mkdir(parents=True, exist_ok=True, mode=0o700)
        target = directory / f"etcd-{context.run}-{hosts[0].name}.db"
        saved = context.etcd.snapshot(target)
        if saved.revision < before:
            target.unlink()
            raise StepError(f"the snapshot has revision {saved.revision}, etcd was at {before} before it")
        context.note({"snapshot": str(target), "revision": saved.revision, "hash": saved.hash})
        # The names begin with the time of their run, so the oldest ones are first.
        for old in sorted(directory.glob("etcd-*.db"))[: -context.cluster.settings.etcd_snapshots]:
            old.unlink()
        return {}


SNAPSHOT_ETCD = SnapshotSaved()
