"""Correct the server lines of the managed sections."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.drain.traffic import backends
from scaler.drain.worker_backends.compare import removed_hosts
from scaler.model.plans.step import NoUndo, Tag
from scaler.network.worker_backends import drift

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


class UpdateWorkerBackends(NoUndo):
    """Ensure that the managed sections on these load balancers have the nodes that are in service."""

    name = "worker_backends_updated"
    title = "Update worker backends"
    phase = "Finish"
    words = "update the worker backends"
    tags = (Tag.UPDATES_WORKER_BACKENDS,)
    description = ("Add or enable the server lines of the workers in service, and delete those of former workers.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Compare again, and edit."""
        all_nodes = nodes(context.kube)
        removed = removed_hosts(context.cluster)
        with backends.editing(context, hosts) as section_edits:
            for edit in section_edits:
                drift.correct(edit, context.cluster, all_nodes, removed)
        return {}


UPDATE_WORKER_BACKENDS = UpdateWorkerBackends()
