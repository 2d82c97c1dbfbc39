"""Read which Services and ingress controllers have no Ready pod left if some nodes stop."""

from __future__ import annotations

from functools import cached_property
from itertools import chain
from typing import TYPE_CHECKING

from scaler.clients.kube.services import read_services, serving_pods
from scaler.drain.forecast import endpoints
from scaler.drain.forecast.obstacles import Cause
from scaler.model.findings import Finding
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.kube import Kube
    from scaler.drain.forecast.endpoints import Endpoints
    from scaler.drain.forecast.forecast import Forecast
    from scaler.model.drain import Drain
    from scaler.model.plans.pods import Leaving
    from scaler.model.services import KubeService
    from scaler.model.workload import Workload


class EndpointReader:
    """Read the Services of a cluster, once and only if they are needed."""

    def __init__(self, kube: Kube) -> None:
        self._kube = kube

    @cached_property
    def _services(self) -> list[KubeService]:
        return read_services(self._kube)

    def of_cluster(self, workload: Workload) -> list[Endpoints]:
        """Return all endpoints; ``workload`` has the pods of all nodes."""
        pods = chain.from_iterable(workload.pods[node.name] for node in workload.nodes if node.ready)
        return endpoints.of_pods(self._services, pods)

    def lost_with(self, workload: Workload, leaving: Sequence[Leaving]) -> list[Endpoints]:
        """Return the endpoints among the ``leaving`` pods that cannot move, and that are the last ones."""
        ending = endpoints.immovable(workload, leaving)
        if not ending:
            return []
        return [group for group in endpoints.of_pods(self._services, ending) if not self._has_others(group)]

    def _has_others(self, group: Endpoints) -> bool:
        serving = serving_pods(self._kube, group.namespace, group.selector, unwanted=len(group.nodes))
        return any(pod.key not in group.nodes for pod in serving)


def with_lost_endpoints(result: Forecast, lost: Iterable[Endpoints], drain: Drain) -> Forecast:
    """Return ``result`` with a warning for each Service or ingress controller that loses its last pods.

    With --no-outage, each is an obstacle too.
    """
    warnings, found = list(result.warnings), list(result.obstacles)
    for group in lost:
        names = sorted(set(group.nodes.values()))
        message = (
            f"{group.title} has Ready pods only on {host_list(names)}, and they cannot move: "
            "it is down when they stop, unless another node runs one by then"
        )
        warnings.append(Finding.impact("service-outage", message))
        if drain.no_outage:
            remedy = "let another node run such a pod, or leave out --no-outage"
            found.append(Cause.last_endpoint.on(names[-1], group.title, remedy))
    return result._replace(warnings=tuple(warnings), obstacles=tuple(found))
