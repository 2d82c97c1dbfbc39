"""Find out what earlier restores have done, from the record beside each member's data and from the journals."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.engine import history
from scaler.inventory import fenced
from scaler.maintenance.restore import replacement
from scaler.maintenance.restore.recipe import CHANGE
from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.control_plane.etcd.snapshot_files import Snapshot
    from scaler.engine.run_summary import Run
    from scaler.maintenance.restore.standby import Roles
    from scaler.maintenance.restore.survey import HostSurvey
    from scaler.model.etcd_data import Restore
    from scaler.model.inventory import Cluster


class EarlierRestores(NamedTuple):
    """The ``unfinished`` runs of restores, and the ``last`` restore that replaced data, unless that one has ended."""

    unfinished: Sequence[Run]
    last: Restore | None
    last_was_abandoned: bool

    @property
    def rebuilt(self) -> list[str]:
        """The hosts that the unfinished runs were to install."""
        names: list[str] = []
        for restore in _restores_of(self.unfinished):
            names += restore.rebuilt
        return names

    def to_continue(
        self, cluster: Cluster, found: HostSurvey, snapshot: Snapshot | None, roles: Roles
    ) -> tuple[Restore | None, str]:
        """Return the last restore if this command can finish it, and the phase that all its members have reached."""
        last = self.last
        if last is None or not _has_same_hosts(cluster, last, roles):
            return None, ""
        # After a restore was given up, naming its file asks for that data again.
        if snapshot and (snapshot.sha256 != last.sha256 or self.last_was_abandoned):
            return None, ""
        phase = _phase(cluster, last, found)
        return (last, phase) if phase else (None, "")

    def is_half_done(self, cluster: Cluster, found: HostSurvey) -> bool:
        """Return whether starting the members is not enough: the last restore lacks a member's data, or a removal."""
        if self.last is None:
            return bool(self.unfinished and found.outsiders)
        lost = {host.address for host in found.lost if host.name in cluster.hosts()}
        return bool(found.outsiders) or not lost.isdisjoint(self.last.fenced)


def find(cluster: Cluster, found: HostSurvey) -> EarlierRestores:
    """Read the journals; a record can be finished although its run was killed before the journal's end."""
    runs = history.runs(cluster.name)
    interrupted = [run for run in runs[-1:] if run.status == "interrupted"]
    unfinished = [run for run in (*history.unfinished(runs), *interrupted) if run.change == CHANGE]
    times = {restore.began for restore in _restores_of(unfinished)}
    begun = [
        record.restore
        for record in found.records
        if record.phase in {"swapping", "swapped"} or (record.phase == "finished" and record.restore.began in times)
    ]
    last = max(begun, key=lambda restore: restore.began, default=None)
    return EarlierRestores(unfinished, last, last is not None and _was_abandoned(last, runs))


def _restores_of(runs: Sequence[Run]) -> list[Restore]:
    """Return the restores in this machine's journals; a journal from the cluster has none."""
    return [run.plan.restore for run in runs if isinstance(run.plan, Plan) and run.plan.restore]


def _was_abandoned(restore: Restore, runs: Sequence[Run]) -> bool:
    abandoned = {run.abandons for run in runs}
    since = [run.name for run in runs if run.change == CHANGE and run.began and run.began >= restore.began]
    return not abandoned.isdisjoint(since)


def _has_same_hosts(cluster: Cluster, restore: Restore, roles: Roles) -> bool:
    """Return whether the same hosts serve, and no lost host's name or address is in use again."""
    still_fenced, hosts = fenced.read(cluster), cluster.hosts()
    for address, name in restore.fenced.items():
        if address not in still_fenced or (name in hosts and name not in cluster.control_plane):
            return False
    masters = {host.name for host in roles.masters}
    members = {host.name for host in roles.members}
    return (set(restore.masters), set(restore.members)) == (masters, members)


def _phase(cluster: Cluster, restore: Restore, found: HostSurvey) -> str:
    """Return "staged" or "swapped"; empty if the members have changed since ``restore`` was interrupted."""
    members = {name: files for name, files in found.members.items() if files.has_record_of(restore)}
    if members.keys() != set(restore.members):
        return ""
    waiting = {name: files for name, files in members.items() if files.awaits_swap}
    # The records of a restore that failed late stay, also after members have lost their data, or others have joined.
    if not all(files.data for name, files in members.items() if name not in waiting):
        return ""
    if not waiting:
        return "" if found.outsiders or found.voters > len(members) else "swapped"
    if any(files.has_run_since_stop for files in waiting.values()):
        return ""
    return "" if replacement.protected(waiting, len(cluster.etcd), names_file=False) else "staged"
