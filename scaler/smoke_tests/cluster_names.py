"""Read the servers that the cluster's objects name. An object that this user may not read names none."""

from __future__ import annotations

import re
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING

from pydantic import AliasPath, Field

from scaler.clients.kube import ForbiddenError, NotFoundError, UnknownResourceError, resources
from scaler.model.destinations import ClusterNames
from scaler.model.endpoints import is_ip, join_host_port
from scaler.model.state import ApiObject
from scaler.smoke_tests import dns_placement

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.clients.kube import Kube
    from scaler.clients.kube.resources import Resource

# The cost of a plan does not grow with the cluster.
_MAX_OBJECTS = 1000
_FORWARD = re.compile(r"(?m)^[ \t]*(?:forward|proxy)[ \t]+\S+([^{#\n]*)")


class _Container(ApiObject):
    image: str = ""
    pull_policy: str = Field(default="", alias="imagePullPolicy")


class _Pod(ApiObject):
    containers: tuple[_Container, ...] = Field(default=(), validation_alias=AliasPath("spec", "containers"))
    init_containers: tuple[_Container, ...] = Field(default=(), validation_alias=AliasPath("spec", "initContainers"))


class _Webhook(ApiObject):
    url: str = Field(default="", validation_alias=AliasPath("clientConfig", "url"))


class _WebhookConfiguration(ApiObject):
    webhooks: tuple[_Webhook, ...] | None = None


class _Definition(ApiObject):
    conversion: _Webhook = Field(default=_Webhook(), validation_alias=AliasPath("spec", "conversion", "webhook"))


class _Rule(ApiObject):
    host: str = ""


class _Ingress(ApiObject):
    rules: tuple[_Rule, ...] = Field(default=(), validation_alias=AliasPath("spec", "rules"))


class _Service(ApiObject):
    external_name: str = Field(default="", validation_alias=AliasPath("spec", "externalName"))


def for_api_servers(kube: Kube) -> frozenset[str]:
    """Return the URLs of the webhooks that are behind no Service."""
    urls = {each.conversion.url for each in _scan(kube, resources.CRDS, _Definition)}
    for resource in (resources.WEBHOOKS, resources.MUTATING_WEBHOOKS):
        for configuration in _scan(kube, resource, _WebhookConfiguration):
            urls.update(webhook.url for webhook in configuration.webhooks or ())
    return frozenset(urls - {""})


def for_nodes(kube: Kube, similar_nodes: Sequence[str]) -> ClusterNames:
    """Return what a new node pulls and resolves; in a large cluster, at least the pods of ``similar_nodes`` count."""
    pods = _scan(kube, resources.PODS, _Pod)
    for node in similar_nodes if len(pods) == _MAX_OBJECTS else ():
        pods += _scan(kube, resources.PODS, _Pod, fields=f"spec.nodeName={node}")
    containers = [container for pod in pods for container in (*pod.init_containers, *pod.containers)]
    images = frozenset(each.image for each in containers if each.image and each.pull_policy != "Never")
    with suppress(ForbiddenError):
        return _of_dns(kube)._replace(images=images)
    return ClusterNames(images=images)


def _of_dns(kube: Kube) -> ClusterNames:
    placement = dns_placement.read(kube)
    if placement is None:
        return ClusterNames()
    config_map = kube.find(resources.CONFIG_MAPS, placement.deployment, namespace=dns_placement.NAMESPACE) or {}
    corefile = config_map.get("data", {}).get("Corefile")
    upstreams = " ".join(_FORWARD.findall(corefile or "")).split()
    # What another DNS, or an imported file, forwards to is not known.
    is_unknown = corefile is None or bool(re.search(r"(?m)^\s*import\s", corefile))
    uses_nodes = is_unknown or any(each.startswith("/") for each in upstreams)
    return ClusterNames(
        served=frozenset(_served_names(kube) if uses_nodes else ()),
        dns_nodes=frozenset(placement.nodes),
        dns_upstreams=frozenset(_upstream_url(each) for each in upstreams if not each.startswith("/")),
        dns_uses_nodes=uses_nodes,
    )


def _upstream_url(upstream: str) -> str:
    scheme, _, server = upstream.rpartition("://")
    return "dns://" + (join_host_port(server, 853 if scheme == "tls" else 53) if is_ip(server) else server)


def _served_names(kube: Kube) -> Iterator[str]:
    yield from (service.external_name for service in _scan(kube, resources.SERVICES, _Service))
    for ingress in _scan(kube, resources.INGRESSES, _Ingress):
        yield from (rule.host for rule in ingress.rules)


def _scan[M: ApiObject](kube: Kube, resource: Resource, model: type[M], fields: str = "") -> list[M]:
    with suppress(ForbiddenError, NotFoundError, UnknownResourceError):
        return list(islice(kube.scan(resource, model, fields=fields), _MAX_OBJECTS))
    return []
