"""Move a cluster to another API endpoint. The old endpoint keeps working, so a half-moved cluster works too."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.load_balancers.steps.update import UPDATE_LOAD_BALANCERS
from scaler.maintenance.endpoint.steps.balancers import SET_UP_BALANCERS
from scaler.maintenance.endpoint.steps.certificates import ADD_NAME
from scaler.maintenance.endpoint.steps.finish import FINISH_MOVE
from scaler.maintenance.endpoint.steps.kubeconfigs import MOVE_KUBECONFIGS
from scaler.maintenance.endpoint.steps.local_files import WRITE_ENDPOINT
from scaler.maintenance.endpoint.steps.objects import MOVE_OBJECTS
from scaler.maintenance.endpoint.steps.verify import CONFIRM_ENDPOINT, WAIT_FOR_ENDPOINT
from scaler.maintenance.rolling.restarts import restart_batches
from scaler.model.plans.plan import Plan
from scaler.model.plans.recipe import only_if, together

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.endpoint_change import EndpointChange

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
        *(spec for name in without_name for spec in together([name], ADD_NAME)),
        *together(balancers, SET_UP_BALANCERS),
        *together(names, WAIT_FOR_ENDPOINT),
        *(spec for batch in batches for spec in together(batch, MOVE_KUBECONFIGS)),
        # Nothing is rolled back after this step.
        *together(names, CONFIRM_ENDPOINT),
        *together(new_backends, UPDATE_LOAD_BALANCERS),
        *together(names, *only_if(change.objects or change.workloads, MOVE_OBJECTS)),
        *together(names, *only_if(change.local_files or change.old != change.new, WRITE_ENDPOINT), FINISH_MOVE),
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
