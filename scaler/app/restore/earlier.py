"""Find out what earlier restores have done, from the record beside each member's data and from the journals."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.engine import history
from scaler.plan.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.app.restore.survey import HostSurvey
    from scaler.facts.snapshots import Snapshot
    from scaler.model.etcd_data import Restore, RestoreRecord
    from scaler.model.inventory import Cluster, Host


class EarlierRestores(NamedTuple):
    """The restores of ``unfinished`` runs, the members' ``records``, and the ``last`` restore that replaced data.

    ``last`` is None once that restore has ended.
    """

    unfinished: Sequence[Restore]
    records: Sequence[RestoreRecord]
    last: Restore | None

    def to_continue(
        self, found: HostSurvey, snapshot: Snapshot | None, masters: Sequence[Host], members: Sequence[Host]
    ) -> tuple[Restore | None, str]:
        """Return the last restore if it has exactly these hosts and this snapshot, and the phase that all reached."""
        last = self.last
        if last is None or (snapshot and snapshot.sha256 != last.sha256):
            return None, ""
        phases = [each.phase for each in self.records if each.restore.began == last.began]
        same = ({*last.masters}, {*last.members}) == ({h.name for h in masters}, {h.name for h in members})
        if not same or len(phases) != len(members):
            return None, ""
        if not {"swapped", "finished"}.issuperset(phases):
            return last, "staged"
        # The records of a restore that failed late stay, also after etcd has got more members.
        return (last, "swapped") if found.voters <= len(members) else (None, "")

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
    plans = (run.plan for run in (*history.unfinished(runs), *interrupted))
    unfinished = [plan.restore for plan in plans if isinstance(plan, Plan) and plan.restore]
    records = [each.files.record for each in found.states.values() if each.files and each.files.record]
    begun = [
        each.restore
        for each in records
        if each.phase in {"swapping", "swapped"}
        or (each.phase == "finished" and each.restore.began in {restore.began for restore in unfinished})
    ]
    return EarlierRestores(unfinished, records, max(begun, key=lambda each: each.began, default=None))
