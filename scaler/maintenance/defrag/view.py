"""Describe the plan of a defragmentation."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.change_view import ChangeView, format_count, section
from scaler.maintenance.defrag.steps import DEFRAGMENT_MEMBER

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.engine.change_view import PlannedEdit
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan


class DefragView(ChangeView):
    """The view of defrag."""

    plan: Plan

    def result(self, cluster: Cluster, arrow: str) -> Iterator[str]:
        """Yield the number of members that are defragmented."""
        del cluster, arrow
        yield f"{format_count(len(self.plan.hosts), 'host')} {self.plan.result}"

    def details(self) -> Iterator[str]:
        """Yield the database of each member, also of members that are skipped."""
        if self.plan.empty:
            yield "no member is defragmented"
        yield from section("Databases:", [database.description for database in self.plan.databases])

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Add the pause of each member."""
        del cluster
        yield from common
        yield self.plan.hosts_of(DEFRAGMENT_MEMBER), "etcd answers no request while its database is rewritten"
