"""Correct the managed sections, in one step for all load balancers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.maintenance.worker_backends.steps import UPDATE_WORKER_BACKENDS
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan
from scaler.model.plans.recipe import together

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster


def plan(cluster: Cluster, differences: dict[str, str], unread: dict[str, str]) -> Plan:
    """Return the plan for the load balancers that have ``differences``; the ``unread`` ones are skipped."""
    return Plan(
        change="worker-backends",
        cluster=cluster.name,
        hosts=tuple(host for host in cluster.managed_balancers if host.name in differences),
        steps=together(list(differences), UPDATE_WORKER_BACKENDS),
        warnings=tuple(Finding.impact("worker-backends-differ", difference) for difference in differences.values()),
        untouched="the Nodes, and all other lines of the load balancers",
        on_failure="stop",
        adds_to="",
        skipped=unread,
    )
