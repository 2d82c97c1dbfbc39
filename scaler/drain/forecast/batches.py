"""Split the nodes of a batch where draining them together would take a workload down."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.plans.pods import Fate

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.drain.forecast.endpoints import Endpoints
    from scaler.model.plans.pods import Leaving


def split(names: Sequence[str], conflicts: Callable[[Sequence[str]], bool]) -> list[list[str]]:
    """Put each node into the first group that it can join without ``conflicts``."""
    groups: list[list[str]] = []
    for name in names:
        if group := next((each for each in groups if not conflicts([*each, name])), None):
            group.append(name)
        else:
            groups.append([name])
    return groups


def for_reboot(names: Sequence[str], pods: Sequence[Leaving], last: Sequence[Endpoints] = ()) -> list[list[str]]:
    """Split a batch into groups of nodes that can reboot together.

    If a pod of a workload fits on no other node, no group has more than one of that workload's nodes. Nor does a
    group have all nodes of a Service's ``last`` endpoints.
    """
    nodes = {pod.controller_key: set[str]() for pod in pods if pod.pending or pod.deferred}
    for pod in pods:
        if pod.fate is not Fate.finished and pod.controller_key in nodes:
            nodes[pod.namespace, pod.owner].add(pod.node)
    # A node whose pod cannot return reboots alone, since the pod may fit on another node of the batch.
    alone = {pod.node for pod in pods if pod.pending and not pod.returns}

    serving = [set(endpoints.nodes.values()) for endpoints in last]

    def conflicts(group: Sequence[str]) -> bool:
        together = set(group)
        if alone & together or any(len(of_workload & together) > 1 for of_workload in nodes.values()):
            return True
        return any(len(of_service) > 1 and of_service <= together for of_service in serving)

    return split(names, conflicts)
