"""The plan that brings the API back after an interrupted rolling change."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import Finding
from scaler.plan.plan import Plan, StepSpec

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Cluster

_WITHOUT_LEASE = "the API is down, so scaler cannot take the Lease: check that no other run is changing the cluster"


def recovery_plan(cluster: Cluster, change: str, step: str, names: Iterable[str]) -> Plan:
    """Return the plan that runs ``step`` on the hosts ``names`` in turn, without the API."""
    hosts = tuple(cluster.control_plane[name] for name in names)
    return Plan(
        change=change,
        cluster=cluster.name,
        hosts=hosts,
        steps=tuple(StepSpec(step=step, hosts=(host.name,)) for host in hosts),
        warnings=(Finding.impact("without-lease", _WITHOUT_LEASE),),
        on_failure="stop",
        adds_to="",
        without_api=True,
    )
