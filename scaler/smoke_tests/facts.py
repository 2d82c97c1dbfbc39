"""Detect the cluster features that checks need: DNS, a StorageClass, a policy engine, load balancers, and more."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.clients.kube import resources
from scaler.smoke_tests import dns
from scaler.smoke_tests.checks import ClusterFeatures

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.kube import Kube

_DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"
# DaemonSets that enforce NetworkPolicies, by the names that their projects use.
_POLICY_ENGINES = (
    "antrea-agent",
    "calico-node",
    "canal",
    "cilium",
    "kube-network-policies",
    "kube-router",
    "ovnkube-node",
    "terway",
    "weave-net",
)


def read(kube: Kube, *, namespace: str, domain: str, dns_ip: str, outside: Sequence[str]) -> ClusterFeatures:
    """Read the cluster's features from the API; ``dns_ip`` is the inventory's address of the DNS Service, or empty."""
    services, daemonsets = kube.get(resources.SERVICES), kube.get(resources.DAEMON_SETS, metadata_only=True)
    return ClusterFeatures(
        version=kube.version().partition("-")[0].partition("+")[0],
        namespace=namespace,
        domain=domain,
        dns=_first(_name(each) for each in services if _is_dns(each, dns_ip)),
        outside=tuple(outside),
        storage_class=_first(_name(each) for each in kube.get(resources.STORAGE_CLASSES) if _is_default(each)),
        policy_engine=_first(_name(each) for each in daemonsets if _name(each) in _POLICY_ENGINES),
        balancer=_first(_name(each) for each in services if _has_load_balancer(each)),
        user_namespaces=frozenset(_name(each) for each in kube.get(resources.NODES) if _supports_user_namespaces(each)),
    )


def _first(names: Iterable[str]) -> str:
    return next(iter(names), "")


def _name(data: dict[str, Any]) -> str:
    return str(data["metadata"]["name"])


def _is_dns(service: dict[str, Any], dns_ip: str) -> bool:
    return dns.is_service(service) or bool(dns_ip and service["spec"].get("clusterIP") == dns_ip)


def _is_default(storage_class: dict[str, Any]) -> bool:
    return bool(storage_class["metadata"].get("annotations", {}).get(_DEFAULT_CLASS) == "true")


def _has_load_balancer(service: dict[str, Any]) -> bool:
    status = service.get("status", {}).get("loadBalancer", {})
    return service["spec"].get("type") == "LoadBalancer" and bool(status.get("ingress"))


def _supports_user_namespaces(node: dict[str, Any]) -> bool:
    handlers = node.get("status", {}).get("runtimeHandlers") or []
    return any(each.get("name", "") == "" and each.get("features", {}).get("userNamespaces") for each in handlers)
