"""Copy binaries and images to hosts on standby: all at once, and a failed host does not stop the others."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.plan import Plan, StepSpec
from scaler.nodes.join.steps.prefetch_hosts import PREFETCH_HOSTS

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host


def plan(cluster: Cluster, hosts: Sequence[Host], *, present: Iterable[str], warnings: Iterable[Finding] = ()) -> Plan:
    """Return the plan that fills the caches of ``hosts``; the caches of the ``present`` hosts are complete."""
    names = tuple(host.name for host in hosts)
    return Plan(
        change="prefetch",
        cluster=cluster.name,
        hosts=tuple(hosts),
        steps=(StepSpec(step=PREFETCH_HOSTS.name, hosts=names),) if names else (),
        present=tuple(present),
        warnings=tuple(warnings),
        untouched="the cluster: nothing joins, and no unit is started or stopped",
        adds_to="",
    )
