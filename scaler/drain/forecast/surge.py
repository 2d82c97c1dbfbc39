"""Decide how a drain can keep a Ready pod of a workload: by evicting its replicas in turn, or by a surge.

In a surge, a Deployment's pod is evicted only after its replacement has become Ready.
"""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING

from scaler.model import scheduling
from scaler.model.pods import TEMPLATE_HASH

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.model.controllers import Replicated
    from scaler.model.drain import Drain
    from scaler.model.pods import Pod
    from scaler.model.workload import Workload

# With the value "false", the pod is evicted before its replacement starts.
ANNOTATION = "scaler.dev/surge"
TOLERATES_CORDON = "its pods tolerate the cordon, and may return to the node"
_TOGETHER = "its pod affinity keeps its pods together"


def why_not_in_turn(workload: Workload, replicas: Sequence[Pod]) -> str:
    """Return why no replacement starts while another of the ``replicas`` runs; empty if they can go in turn."""
    first, second, *_ = replicas
    for claim in first.claims:
        if claim in second.claims and claim not in workload.shared_claims:
            return _exclusive(claim)
    return _TOGETHER if scheduling.attracts_replicas(first) else ""


def why_no_surge(workload: Workload, pod: Pod) -> str:
    """Return why the replacement of ``pod`` cannot start before the eviction, whatever room there is; else ""."""
    if pod.is_released:
        return ""
    deployment = workload.deployment_of(pod)
    if deployment is None or TEMPLATE_HASH not in pod.metadata.labels:
        return "it has one Ready pod, and only a Deployment can start the replacement first"
    return next(chain(_workload_forbids(workload, deployment, pod), _cluster_forbids(workload, pod)), "")


def candidates(workload: Workload, names: Iterable[str], drain: Drain) -> Iterator[Pod]:
    """Yield the pods whose replacements may have to start first, if the nodes ``names`` are drained."""
    for pod in (pod for name in names for pod in workload.pods[name] if pod.owner and pod.working):
        is_last = pod.owner is not None and workload.ready.get(pod.owner.uid) == 1
        if (is_last or (drain.surge_for_budgets and workload.budgets_of(pod))) and not why_no_surge(workload, pod):
            yield pod


def accepts_outage(workload: Workload, pod: Pod) -> bool:
    """Return whether a rollout of the Deployment of ``pod`` may stop all its pods before a new one is Ready."""
    deployment = workload.deployment_of(pod)
    if deployment is None:
        return False
    allowed = deployment.max_unavailable
    return allowed >= deployment.replicas if isinstance(allowed, int) else allowed == "100%"


def _workload_forbids(workload: Workload, deployment: Replicated, pod: Pod) -> Iterator[str]:
    if deployment.strategy == "Recreate":
        yield "its strategy is Recreate"
    if deployment.max_surge in {0, "0%"}:
        yield "its strategy has maxSurge 0"
    yield from (_exclusive(claim) for claim in pod.claims if claim not in workload.shared_claims)
    if pod.spec.devices:
        yield "a second pod may not get its resource claim"
    if scheduling.tolerates_cordon(pod):
        yield TOLERATES_CORDON
    if scheduling.attracts_replicas(pod):
        yield _TOGETHER
    if pod.metadata.annotations.get(ANNOTATION, "true").strip().lower() != "true":
        yield f"its pod has the annotation {ANNOTATION}={pod.metadata.annotations[ANNOTATION]}"


def _cluster_forbids(workload: Workload, pod: Pod) -> Iterator[str]:
    limits, namespace = workload.surge_limits, pod.metadata.namespace
    if not limits.is_enabled:
        yield "drain_surge is false"
    for quota in limits.quotas.get(namespace, ()):
        if not quota.admits(pod):
            yield f"ResourceQuota {quota.metadata.name} allows no second pod"
    if pod.key in limits.denied:
        yield f"the API refuses to release its pod from its ReplicaSet: {limits.denied[pod.key]}"
    yield from _needs_label(workload, pod)


def _needs_label(workload: Workload, pod: Pod) -> Iterator[str]:
    """Yield the objects for which the released ``pod`` would not be the same."""
    limits, namespace = workload.surge_limits, pod.metadata.namespace
    if namespace in limits.hash_selecting:
        yield f"a Service in its namespace selects the label {TEMPLATE_HASH}"
    for policy in limits.policies:
        labels = pod.metadata.labels, _without_hash(pod).metadata.labels
        if any(len(set(map(selector.selects, labels))) > 1 for selector in policy.selectors_for(namespace)):
            yield f"NetworkPolicy {policy.metadata.namespace}/{policy.metadata.name} selects the label {TEMPLATE_HASH}"
    for budget in workload.budgets_of(pod):
        if not budget.guards(_without_hash(pod)):
            yield f"PodDisruptionBudget {budget.key} selects the label {TEMPLATE_HASH}"
        if limits.budgets_need_owners and not isinstance(budget.spec.min_available, int):
            yield f"before Kubernetes 1.23, PodDisruptionBudget {budget.key} cannot count a second pod"


def _exclusive(claim: str) -> str:
    return f"only one node can mount its claim {claim.partition('/')[2]}"


def _without_hash(pod: Pod) -> Pod:
    labels = {key: value for key, value in pod.metadata.labels.items() if key != TEMPLATE_HASH}
    return pod.model_copy(update={"metadata": pod.metadata.model_copy(update={"labels": labels})})
