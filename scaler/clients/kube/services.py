"""Read the Services of applications, and the pods that serve."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.model.pods import VERIFICATION, Pod
from scaler.model.services import SERVICE_LABEL, EndpointSlice, KubeService, as_selector, is_serving

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from scaler.clients.kube.client import Kube

# A DaemonSet has a pod on each node, and one of the first few is nearly always Ready.
_FIRST_PODS = 5


def read_services(kube: Kube) -> list[KubeService]:
    """Return all Services except those of the smoke tests."""
    return list(kube.scan(resources.SERVICES, KubeService, labels=f"app!={VERIFICATION['app']}"))


def ready_endpoints(kube: Kube, namespace: str, services: Collection[str]) -> dict[str, set[str]]:
    """Return the UIDs of the ready pods of each of the ``services`` that has a pod as an endpoint, ready or not."""
    labels = f"{SERVICE_LABEL} in ({','.join(sorted(services))})"
    bodies = kube.get(resources.ENDPOINT_SLICES, namespace=namespace, labels=labels) if services else ()
    ready: dict[str, set[str]] = {}
    for part in map(EndpointSlice.model_validate, bodies):
        if of_pods := [each for each in part.endpoints or () if each.pod_uid]:
            ready.setdefault(part.service, set()).update(each.pod_uid for each in of_pods if each.is_ready)
    return ready


def serving_pods(kube: Kube, namespace: str, labels: Mapping[str, str], *, unwanted: int) -> Iterator[Pod]:
    """Yield the Ready pods with ``labels``, some of them twice, for a caller that passes over ``unwanted`` of them.

    All pods are listed only if the caller does not stop among the first few.
    """
    for limit in (unwanted + _FIRST_PODS, None):
        bodies = kube.get(resources.PODS, namespace=namespace, labels=as_selector(labels), limit=limit)
        yield from filter(is_serving, map(Pod.model_validate, bodies))
