"""Test whether a master's host reaches the pods and Services that its API server calls."""

from __future__ import annotations

import errno
import os
from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import resources
from scaler.clients.ssh import on_each
from scaler.errors import ScalerError
from scaler.nodes.join import connections

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from scaler.clients.kube import JsonObject, Kube
    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Host

_PODS_OF_A_SERVICE = 3
_SAMPLED_NODES = 5
_LISTED_PODS = 100
# No application notices a connection to this port. A pod that refuses it was reached.
_DISCARD_PORT = 9
_REFUSED = os.strerror(errno.ECONNREFUSED)


class Target(NamedTuple):
    """An address in the cluster's network; ``serves_api`` marks a pod of a webhook or an aggregated API."""

    what: str
    address: str
    port: int
    serves_api: bool = False


class _ServicePort(NamedTuple):
    namespace: str
    name: str
    port: int


def read_targets(kube: Kube, masters: Collection[str]) -> list[Target]:
    """Return the Services of webhooks and aggregated APIs with their pods, and a pod of a few other nodes."""
    targets: list[Target] = []
    for service in sorted({_ServicePort("default", "kubernetes", 443), *_called_services(kube)}):
        targets += _service_targets(kube, service)
    return [*targets, *_sample_pods(kube, masters)]


def _called_services(kube: Kube) -> Iterator[_ServicePort]:
    references = [each["spec"].get("service") for each in kube.get(resources.API_SERVICES)]
    for configuration in kube.get((resources.WEBHOOKS, resources.MUTATING_WEBHOOKS)):
        references += [webhook["clientConfig"].get("service") for webhook in configuration.get("webhooks") or ()]
    for reference in filter(None, references):
        yield _ServicePort(reference["namespace"], reference["name"], reference.get("port", 443))


def _service_targets(kube: Kube, called: _ServicePort) -> Iterator[Target]:
    """Yield the cluster IP and some ready pods; nothing if the Service has no ready endpoint."""
    service = kube.find(resources.SERVICES, called.name, namespace=called.namespace)
    endpoints = kube.find(resources.ENDPOINTS, called.name, namespace=called.namespace)
    if not service or not endpoints:
        return
    port_names = {port.get("name") for port in service["spec"].get("ports", ()) if port["port"] == called.port}
    ready = list(_ready_endpoints(endpoints, port_names))
    cluster_ip = service["spec"].get("clusterIP", "None")
    if ready and cluster_ip != "None":
        yield Target(f"the Service {called.namespace}/{called.name}", cluster_ip, called.port)
    for address, port in ready[:_PODS_OF_A_SERVICE]:
        if pod := address.get("targetRef"):
            yield Target(f"the pod {called.namespace}/{pod['name']}", address["ip"], port, serves_api=True)


def _ready_endpoints(endpoints: JsonObject, port_names: Collection[str | None]) -> Iterator[tuple[JsonObject, int]]:
    for subset in endpoints.get("subsets") or ():
        for port in subset.get("ports") or ():
            if port.get("name") in port_names:
                yield from ((address, port["port"]) for address in subset.get("addresses") or ())


def _sample_pods(kube: Kube, masters: Collection[str]) -> Iterator[Target]:
    """Yield one pod for each of a few nodes. Masters are left out: no NetworkPolicy applies to a pod's own host."""
    by_node = {}
    for pod in kube.get(resources.PODS, fields="status.phase=Running", limit=_LISTED_PODS):
        metadata, spec, address = pod["metadata"], pod["spec"], pod["status"].get("podIP")
        is_in_pod_network = address and not spec.get("hostNetwork") and not metadata.get("deletionTimestamp")
        if is_in_pod_network and spec.get("nodeName") not in masters:
            what = f"the pod {metadata['namespace']}/{metadata['name']}"
            by_node[spec.get("nodeName")] = Target(what, address, _DISCARD_PORT)
    yield from islice(by_node.values(), _SAMPLED_NODES)


def find_unreached(ssh: Ssh, host: Host, targets: Sequence[Target]) -> dict[Target, str]:
    """Connect from ``host`` to all ``targets``; return the error of each that it does not reach."""
    if not targets:
        return {}
    results = connections.probe(ssh, host, [(target.address, target.port) for target in targets])
    unreached = {}
    for target, result in zip(targets, results, strict=True):
        is_answer = target.port == _DISCARD_PORT and result.error == _REFUSED
        if result.error and not is_answer:
            unreached[target] = result.error
    return unreached


def why_unreached(ssh: Ssh, host: Host, others: Sequence[Host], targets: Sequence[Target]) -> str:
    """Return which ``targets`` all ``others`` reach, but ``host`` does not; hosts that are down do not count."""
    unreached = find_unreached(ssh, host, targets)
    results = on_each(others if unreached else (), lambda other: find_unreached(ssh, other, list(unreached)))
    compared = [result for result in results.values() if not isinstance(result, ScalerError)]
    if not compared:
        return ""
    elsewhere = {target for result in compared for target in result}
    return describe({target: error for target, error in unreached.items() if target not in elsewhere})


def describe(unreached: dict[Target, str]) -> str:
    """Return the first of the ``unreached`` targets with its error, and how many more there are."""
    if not unreached:
        return ""
    (first, error), *rest = unreached.items()
    more = f" (and {len(rest)} more)" if rest else ""
    return f"it does not reach {first.what} at {first.address}: {error}{more}"
