"""Build the objects that all nodes of a verification share, and the test pods for joins and drains."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.model.pods import HOSTNAME
from scaler.model.verify_pods import NAMESPACE_PREFIX
from scaler.smoke_tests.checks import PORT
from scaler.smoke_tests.manifests import (
    CONFIG,
    SECRET,
    JsonObject,
    PodPlace,
    container,
    http_server,
    metadata,
    pod,
    server_probes,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable


def verification_namespace(run: str) -> str:
    """Return the namespace that ``run`` creates for itself."""
    return f"{NAMESPACE_PREFIX}{run}"


def allow_all_policy(place: PodPlace) -> list[JsonObject]:
    """Return a NetworkPolicy that allows all traffic of the test pods, in case the cluster denies traffic by default.

    The pods of the part "guarded" are left out, since they test that NetworkPolicies are enforced.
    """
    guarded = {"key": "part", "operator": "NotIn", "values": ["guarded"]}
    selector = {"matchLabels": place.labels, "matchExpressions": [guarded]}
    spec = {"podSelector": selector, "ingress": [{}], "egress": [{}], "policyTypes": ["Ingress", "Egress"]}
    return [_shared_object("NetworkPolicy", place, "verify", spec=spec)]


def main_service(place: PodPlace, name: str = "verify", **more: Any) -> list[JsonObject]:  # noqa: ANN401 - any field
    """Return a Service that selects the main pods of all nodes."""
    spec = {"selector": {**place.labels, "part": "main"}, "ports": [{"port": PORT, "targetPort": PORT}], **more}
    return [_shared_object("Service", place, name, spec=spec)]


def volume_content(place: PodPlace) -> list[JsonObject]:
    """Return the ConfigMap and the Secret that the main pods of a full verification mount."""
    return [
        _shared_object("ConfigMap", place, "verify", data={"content": f"{CONFIG}\n"}),
        _shared_object("Secret", place, "verify", stringData={"content": f"{SECRET}\n"}),
    ]


def optional_services(place: PodPlace, domain: str) -> dict[str, list[JsonObject]]:
    """Return the Services that only some checks use, by their name in a check's ``needs``."""
    elsewhere = {"type": "ExternalName", "externalName": f"{place.prefix}verify.{place.namespace}.svc.{domain}"}
    return {
        "affine": main_service(place, "affine", sessionAffinity="ClientIP"),
        "headless": main_service(place, "headless", clusterIP="None"),
        "elsewhere": [_shared_object("Service", place, "elsewhere", spec=elsewhere)],
        "balanced": main_service(place, "balanced", type="LoadBalancer"),
    }


def smoke_test_pods(place: PodPlace, **more: Any) -> list[JsonObject]:  # noqa: ANN401 - any field
    """Return the pod for the smoke tests of a join."""
    main = container(place, "main", http_server(), **server_probes())
    return [pod(place, "main", [main], restartPolicy="Never", terminationGracePeriodSeconds=0, **more)]


def free_pods(leaving: Iterable[str]) -> Callable[[PodPlace], list[JsonObject]]:
    """Return a function that builds a test pod that the scheduler may place on any node except the ``leaving`` nodes.

    Several such pods are placed on different nodes if possible.
    """
    fields = [{"key": "metadata.name", "operator": "NotIn", "values": [node]} for node in sorted(leaving)]
    required = {"nodeSelectorTerms": [{"matchFields": fields}]}

    def build(place: PodPlace) -> list[JsonObject]:
        term = {"labelSelector": {"matchLabels": place.labels}, "topologyKey": HOSTNAME}
        apart = {"weight": 100, "podAffinityTerm": term}
        affinity = {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required},
            "podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [apart]},
        }
        return smoke_test_pods(place._replace(use_node_name=False), affinity=affinity)

    return build


def _shared_object(kind: str, place: PodPlace, name: str, **more: Any) -> JsonObject:  # noqa: ANN401 - any field
    meta = {"name": place.prefix + name, "namespace": place.namespace, **metadata(place, place.labels)}
    version = "networking.k8s.io/v1" if kind == "NetworkPolicy" else "v1"
    return {"apiVersion": version, "kind": kind, "metadata": meta, **more}
