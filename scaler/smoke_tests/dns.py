"""Read the cluster's DNS before the smoke tests: its Service, and the node-local cache on each new node."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.clock import wait_while
from scaler.clients.kube import ForbiddenError, nodes, resources
from scaler.clients.timeouts import limit_text
from scaler.model.state import STARTUP_TAINT
from scaler.network.cni import daemonset
from scaler.smoke_tests.checks import NO_DNS, is_ready
from scaler.smoke_tests.daemonsets import SiteDaemonSet

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.clock import Clock
    from scaler.clients.kube import JsonObject, Kube
    from scaler.model.state import Node

# A new node pulls the image of the cache first.
CACHE_SECONDS = 120.0
_SYSTEM = "kube-system"
_PORT = 53
_CACHE = re.compile(r"local-?dns|dns-(node-)?cache")


class DnsCache(NamedTuple):
    """The state of a node's DNS cache, with a message for the operator.

    ``faulty`` means that the node fails its smoke test. ``excused`` means that the cache is missing, and that the node
    is not the cause.
    """

    message: str
    faulty: bool = False
    excused: bool = False


def is_service(service: JsonObject) -> bool:
    """Return whether a Service is the cluster's DNS: by its name, its k8s-app label, or port 53 in kube-system."""
    meta = service["metadata"]
    serves = meta.get("namespace") == _SYSTEM and any(x["port"] == _PORT for x in service["spec"].get("ports", ()))
    return serves or not {meta["name"], meta.get("labels", {}).get("k8s-app")}.isdisjoint({"kube-dns", "coredns"})


def why_unavailable(kube: Kube) -> str:
    """Return why no pod of the cluster can resolve names; empty if the API shows no reason."""
    try:
        found = [each["metadata"] for each in kube.get(resources.SERVICES, namespace=_SYSTEM) if is_service(each)]
        if not found:
            return "" if any(map(is_service, _list(kube, resources.SERVICES))) else NO_DNS.reason
        names = {meta["name"] for meta in found}
        endpoints = [x for x in kube.get(resources.ENDPOINTS, namespace=_SYSTEM) if x["metadata"]["name"] in names]
    except ForbiddenError:
        return ""
    ready = any(subset.get("addresses") for each in endpoints for subset in each.get("subsets") or ())
    return "" if ready or not endpoints else f"the DNS Service {_SYSTEM}/{min(names)} has no Ready pod"


def wait_for_caches(kube: Kube, clock: Clock, names: Sequence[str]) -> dict[str, DnsCache]:
    """Wait until the DNS cache is Ready on the nodes ``names``; return the cache's state by node.

    Nodes that the cache's DaemonSet excludes are not waited for. The result is empty if the cluster has no node-local
    cache, or if the kubeconfig may not read the cache's objects.
    """
    try:
        caches = [each for each in _list(kube, resources.DAEMON_SETS) if _is_cache(each)]
        states: dict[str, DnsCache] = {}
        expected: dict[str, JsonObject] = {}
        for node in nodes(kube, names) if caches else ():
            if cache := next((each for each in caches if not _exclusion(each, node)), None):
                expected[node.name] = cache
            else:
                states[node.name] = max(filter(None, (_exclusion(x, node) for x in caches)), key=lambda x: x.excused)
        # Do not wait for a cache that is Ready on no existing node: it will not start on a new node either.
        starting = [name for name, cache in expected.items() if not _is_down(cache, len(expected))]

        def pending() -> list[str]:
            for name in expected.keys() - states.keys():
                for pod in filter(is_ready, _pods(kube, expected[name], name)):
                    states[name] = DnsCache(
                        "the node's DNS cache is pod {namespace}/{name}".format_map(pod["metadata"])
                    )
            return [name for name in starting if name not in states]

        wait_while(clock, pending, timeout=CACHE_SECONDS, every=0.5)
        return states | {name: _not_ready_state(kube, expected[name], name) for name in expected.keys() - states.keys()}
    except ForbiddenError:
        return {}


def _list(kube: Kube, resource: resources.Resource) -> list[JsonObject]:
    """List ``resource`` in all namespaces; fall back to kube-system if that is forbidden."""
    try:
        return kube.get(resource)
    except ForbiddenError:
        return kube.get(resource, namespace=_SYSTEM)


def _is_cache(manifest: JsonObject) -> bool:
    spec = manifest.get("spec", {}).get("template", {}).get("spec", {})
    containers = spec.get("containers", ())
    key = "containerPort" if spec.get("hostNetwork") else "hostPort"
    listens = any(port.get(key) == _PORT for each in containers for port in each.get("ports", ()))
    return listens or any(map(_CACHE.search, (manifest["metadata"]["name"], *(x.get("image", "") for x in containers))))


def _is_down(cache: JsonObject, new_nodes: int) -> bool:
    status = cache.get("status", {})
    return not status.get("numberReady") and status.get("desiredNumberScheduled", 0) > new_nodes


def _exclusion(cache: JsonObject, node: Node) -> DnsCache | None:
    """Return a state that explains why the cache's DaemonSet creates no pod on ``node``; None if it creates a pod."""
    parsed = SiteDaemonSet.model_validate(cache)
    subject = f"the DNS cache, DaemonSet {parsed.template.key},"
    # Many clusters keep the cache off their masters, like all workloads.
    if not parsed.selects_labels(node):
        return DnsCache(f"{subject} does not select the node's labels", excused=node.is_master)
    keys = parsed.untolerated_taints(node)
    excused = node.is_master or keys == [STARTUP_TAINT]
    return DnsCache(f"{subject} does not tolerate the taint {', '.join(keys)}", excused=excused) if keys else None


def _pods(kube: Kube, cache: JsonObject, node: str) -> list[JsonObject]:
    meta = cache["metadata"]
    found = kube.get(resources.PODS, namespace=meta["namespace"], fields=f"spec.nodeName={node}")
    return [pod for pod in found if any(x["name"] == meta["name"] for x in pod["metadata"].get("ownerReferences", ()))]


def _not_ready_state(kube: Kube, cache: JsonObject, node: str) -> DnsCache:
    """Return why the cache is not Ready on ``node``."""
    name, namespace = cache["metadata"]["name"], cache["metadata"]["namespace"]
    current = (x for x in kube.get(resources.DAEMON_SETS, namespace=namespace) if x["metadata"]["name"] == name)
    status = next(current, cache).get("status", {})
    pods = _pods(kube, cache, node)
    why = daemonset.pod_problem(kube, pods[0]) if pods else daemonset.describe_missing_pod(namespace, name)
    see = f"see scaler kubectl -- -n {namespace} describe daemonset {name}"
    if not status.get("numberReady"):
        return DnsCache(f"the DNS cache is Ready on no node: {why}; {see}", excused=True)
    return DnsCache(f"the DNS cache did not start in {limit_text(CACHE_SECONDS)}: {why}; {see}", faulty=bool(why))
