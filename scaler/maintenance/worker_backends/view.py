"""Describe the plan that corrects the managed sections."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.engine.change_view import ChangeView
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from scaler.engine.change_view import PlannedEdit
    from scaler.model.inventory import Cluster


class WorkerBackendsView(ChangeView):
    """The view of the round for worker backends."""

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Add each section of the load balancers that are corrected."""
        yield from common
        corrected = self.plan.hosts_of(Tag.UPDATES_WORKER_BACKENDS)
        for entry in cluster.settings.managed_backends:
            names = [host.name for host in cluster.balancers_of(entry) if host.name in corrected]
            yield names, f"section {entry.section}: list the workers that are in service"
