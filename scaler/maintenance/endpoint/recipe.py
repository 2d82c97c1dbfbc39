"""Move a cluster to another API endpoint. The old endpoint keeps working, so a half-moved cluster works too."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.maintenance.certs.recipe import restart_batches
from scaler.plan.plan import Plan
from scaler.plan.recipes import only_if, together

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host
    from scaler.plan.endpoint_change import EndpointChange

CHANGE = "set-endpoint"


def plan(
    cluster: Cluster,
    hosts: Sequence[Host],
    change: EndpointChange,
    *,
    without_name: Sequence[str],
    balancers: Sequence[str],
    new_backends: Sequence[str],
    warnings: Iterable[Finding],
) -> Plan:
    """Return the plan for ``hosts``; ``without_name`` are the masters whose certificate lacks the endpoint's name."""
    names, masters = [host.name for host in hosts], {master.name for master in cluster.masters}
    batches = restart_batches([name for name in change.restarts if name not in masters], change.runtime_restarts)
    batches += [[name] for name in change.restarts if name in masters]
    steps = (
        # Before the load balancers: a backend without the name would fail the handshakes of their clients.
        *(spec for name in without_name for spec in together([name], "endpoint_name_added")),
        *together(balancers, "endpoint_balancers_installed"),
        *together(names, "endpoint_answers"),
        *(spec for batch in batches for spec in together(batch, "kubeconfigs_moved")),
        # Nothing is rolled back after this step.
        *together(names, "endpoint_confirmed"),
        *together(new_backends, "balancers_updated"),
        *together(names, *only_if(change.objects or change.workloads, "endpoint_objects_moved")),
        *together(
            names, *only_if(change.local_files or change.old != change.new, "endpoint_written"), "endpoint_finished"
        ),
    )
    pods = "" if change.runtime_restarts else ", the other pods" if change.workloads else ", the pods that run"
    return Plan(
        change=CHANGE,
        cluster=cluster.name,
        hosts=tuple(hosts),
        steps=steps,
        adds_to="",
        on_failure="stop",
        warnings=tuple(warnings),
        untouched=f"keys, the issuer of service account tokens, the old names in certificates{pods}",
        endpoint=change,
    )
