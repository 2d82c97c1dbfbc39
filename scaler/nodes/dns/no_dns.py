"""Keep the cluster's DNS pods off nodes whose name servers may lack names of the site."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.kube import resources
from scaler.model.coredns import NO_DNS_LABEL
from scaler.smoke_tests import dns_placement
from scaler.smoke_tests.dns_placement import NAMESPACE

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import JsonObject
    from scaler.clients.kube.resources import Resource
    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host

_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_WITHOUT_LABEL = {"key": NO_DNS_LABEL, "operator": "DoesNotExist"}
_REVISION = "deployment.kubernetes.io/revision"
_PAUSED = "scaler.dev/paused-in-run"
_CONTROLLER_SECONDS = 30.0


def keep_dns_off(context: StepContext, hosts: Sequence[Host]) -> None:
    """Label the Nodes of ``hosts`` whose name servers preflight could not verify, and make DNS avoid the label."""
    names = [host.name for host in hosts if host.name in context.without_dns]
    if not names:
        return
    context.kube.label(names, {NO_DNS_LABEL: "true"})
    if placement := dns_placement.read(context.kube):
        _add_affinity(context, placement.deployment)


def resume_dns(context: StepContext) -> None:
    """Resume the Deployment of the cluster's DNS, if ``keep_dns_off`` has ended while it was paused."""
    for deployment in context.kube.get(resources.DEPLOYMENTS, namespace=NAMESPACE):
        metadata = deployment["metadata"]
        if _PAUSED in metadata.get("annotations", {}):
            changes = {**_with_annotation(None), "spec": {"paused": None}}
            context.kube.patch(resources.DEPLOYMENTS, metadata["name"], changes, namespace=NAMESPACE)


def _add_affinity(context: StepContext, name: str) -> None:
    """Give the Deployment ``name`` the node affinity, and replace none of its pods.

    A Deployment starts no rollout if a ReplicaSet has its template. So both get the same change, while it is paused.
    """
    (deployment,) = context.kube.get(resources.DEPLOYMENTS, [name], namespace=NAMESPACE)
    affinity = deployment["spec"]["template"]["spec"].get("affinity") or {}
    terms = affinity.get("nodeAffinity", {}).get(_REQUIRED, {}).get("nodeSelectorTerms") or [{}]
    if all(_WITHOUT_LABEL in term.get("matchExpressions", ()) for term in terms):
        return
    terms = [{**term, "matchExpressions": [*term.get("matchExpressions", ()), _WITHOUT_LABEL]} for term in terms]
    template = {"spec": {"affinity": {"nodeAffinity": {_REQUIRED: {"nodeSelectorTerms": terms}}}}}

    # A Deployment that a person has paused stays so; one that a killed run has paused does not.
    stays_paused = deployment["spec"].get("paused") and _PAUSED not in deployment["metadata"].get("annotations", {})
    if not stays_paused:
        context.kube.patch(resources.DEPLOYMENTS, name, _with_annotation(context.run), namespace=NAMESPACE)
    _patch_and_wait(context, resources.DEPLOYMENTS, name, {"paused": True})
    for replica_set in context.kube.get(resources.REPLICA_SETS, namespace=NAMESPACE):
        if _is_current(replica_set["metadata"], deployment["metadata"]):
            _patch_and_wait(context, resources.REPLICA_SETS, replica_set["metadata"]["name"], {"template": template})
    _patch_and_wait(context, resources.DEPLOYMENTS, name, {"template": template, "paused": stays_paused or None})
    context.kube.patch(resources.DEPLOYMENTS, name, _with_annotation(None), namespace=NAMESPACE)


def _with_annotation(run: str | None) -> JsonObject:
    return {"metadata": {"annotations": {_PAUSED: run}}}


def _is_current(replica_set: JsonObject, deployment: JsonObject) -> bool:
    """Return, by the metadata of both, whether a ReplicaSet has the present revision of a Deployment."""
    is_owned = any(owner["uid"] == deployment["uid"] for owner in replica_set.get("ownerReferences", ()))
    revisions = {each.get("annotations", {}).get(_REVISION) for each in (replica_set, deployment)}
    return is_owned and len(revisions) == 1


def _patch_and_wait(context: StepContext, resource: Resource, name: str, spec: JsonObject) -> None:
    """Change an object, and wait until its controller has seen that; a late controller at worst starts a rollout."""
    patched = context.kube.patch(resource, name, {"spec": spec}, namespace=NAMESPACE)

    def is_unseen() -> bool:
        status = (context.kube.find(resource, name, namespace=NAMESPACE) or {}).get("status", {})
        return bool(status.get("observedGeneration", 0) < patched["metadata"].get("generation", 0))

    wait_while(context.clock, is_unseen, timeout=_CONTROLLER_SECONDS, every=0.1)
