"""What a drain depends on, as read from the API: budgets, Jobs and volumes; only the fields that scaler uses."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import AliasPath, Field

from scaler.model.controllers import SurgeLimits
from scaler.model.pods import Pod, PodMeta
from scaler.model.resources import Resources, Room
from scaler.model.selectors import NodeSelector, Selector
from scaler.model.state import ApiObject, Condition, Meta

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.controllers import Replicated
    from scaler.model.pods import Pod, PodTerm
    from scaler.model.state import Node


class BudgetMeta(PodMeta):
    """metadata of a PodDisruptionBudget."""

    generation: int = 1


class BudgetSpec(ApiObject):
    """spec of a PodDisruptionBudget."""

    selector: Selector | None = None
    min_available: int | str | None = Field(default=None, alias="minAvailable")
    max_unavailable: int | str | None = Field(default=None, alias="maxUnavailable")
    unhealthy_policy: str = Field(default="IfHealthyBudget", alias="unhealthyPodEvictionPolicy")


class BudgetStatus(ApiObject):
    """status of a PodDisruptionBudget."""

    generation: int = Field(default=0, alias="observedGeneration")
    allowed: int = Field(default=0, alias="disruptionsAllowed")
    healthy: int = Field(default=0, alias="currentHealthy")
    desired: int = Field(default=0, alias="desiredHealthy")
    expected: int = Field(default=0, alias="expectedPods")
    conditions: tuple[Condition, ...] = ()


class Budget(ApiObject):
    """A PodDisruptionBudget."""

    version: str = Field(default="policy/v1", alias="apiVersion")
    metadata: BudgetMeta
    spec: BudgetSpec = BudgetSpec()
    status: BudgetStatus = BudgetStatus()

    @property
    def key(self) -> str:
        """Return NAMESPACE/NAME."""
        return f"{self.metadata.namespace}/{self.metadata.name}"

    @property
    def display_name(self) -> str:
        """Return its name, with the current and the required number of healthy pods."""
        return f"PodDisruptionBudget {self.key} ({self.status.healthy} healthy, {self.status.desired} wanted)"

    @property
    def current(self) -> bool:
        """Return whether its status was computed from its present spec."""
        return self.status.generation == self.metadata.generation

    @property
    def error(self) -> str:
        """Return why Kubernetes cannot count its pods, and so allows no eviction; empty if it can."""
        return next((each.message for each in self.status.conditions if each.reason == "SyncFailed"), "")

    @property
    def forbids_evictions(self) -> bool:
        """Return whether it is written to allow no eviction, however many replicas there are."""
        return self.spec.max_unavailable in {0, "0%"} or self.spec.min_available == "100%"

    def guards(self, pod: Pod) -> bool:
        """Return whether the budget applies to ``pod``."""
        selector = self.spec.selector
        if self.metadata.namespace != pod.metadata.namespace or selector is None:
            return False
        # An empty selector selects all pods only since policy/v1.
        selects_any = self.version == "policy/v1" or selector != Selector()
        return selects_any and selector.selects(pod.metadata.labels)


_INDEX_FAILURES = "batch.kubernetes.io/job-index-failure-count"
# The exit codes of a process that SIGTERM or SIGKILL has ended.
_SIGNALLED = (143, 137)


class ExitCodes(ApiObject):
    """onExitCodes of a rule."""

    operator: str
    values: tuple[int, ...] = ()


class FailureRule(ApiObject):
    """One rule of a podFailurePolicy."""

    action: str
    conditions: tuple[Condition, ...] | None = Field(default=None, alias="onPodConditions")
    exit_codes: ExitCodes | None = Field(default=None, alias="onExitCodes")

    def matches_eviction(self, exit_code: int) -> bool:
        """Return whether the rule applies to an evicted pod that ends with ``exit_code``."""
        if self.exit_codes:
            return (exit_code in self.exit_codes.values) == (self.exit_codes.operator == "In")
        return any(each.type == "DisruptionTarget" and each.status == "True" for each in self.conditions or ())


class JobSpec(ApiObject):
    """spec of a Job."""

    limit: int = Field(default=6, alias="backoffLimit")
    limit_per_index: int | None = Field(default=None, alias="backoffLimitPerIndex")
    rules: tuple[FailureRule, ...] = Field(default=(), validation_alias=AliasPath("podFailurePolicy", "rules"))


class BatchJob(ApiObject):
    """A Job."""

    metadata: Meta
    spec: JobSpec = JobSpec()
    failed: int = Field(default=0, validation_alias=AliasPath("status", "failed"))

    def fails_by(self, pod: Pod, evicted: int) -> str:
        """Return the setting by which ``pod`` is not run again if the Job loses ``evicted`` pods; else ""."""
        actions = {
            next((rule.action for rule in self.spec.rules if rule.matches_eviction(code)), "Count")
            for code in _SIGNALLED
        }
        if actions & {"FailJob", "FailIndex"}:
            return "its podFailurePolicy"
        if actions == {"Ignore"}:
            return ""
        per_index = self.spec.limit_per_index
        if per_index is not None and int(pod.metadata.annotations.get(_INDEX_FAILURES, "0")) >= per_index:
            return f"backoffLimitPerIndex {per_index}"
        return f"backoffLimit {self.spec.limit}" if self.failed + evicted > self.spec.limit else ""


# The labels by which clouds say where a disk can be attached, like topology.ebs.csi.aws.com/zone.
_ZONE = re.compile(r".*/(zone|zone-id|region|disktype\..*)")


class VolumeClaim(ApiObject):
    """The claim to which a PersistentVolume is bound."""

    name: str = ""
    namespace: str = ""


class PersistentVolumeSpec(ApiObject):
    """spec of a PersistentVolume."""

    claim: VolumeClaim | None = Field(default=None, alias="claimRef")
    access_modes: tuple[str, ...] = Field(default=(), alias="accessModes")
    local: dict[str, Any] | None = None
    host_path: dict[str, Any] | None = Field(default=None, alias="hostPath")
    nodes: NodeSelector | None = Field(default=None, validation_alias=AliasPath("nodeAffinity", "required"))


class PersistentVolume(ApiObject):
    """A PersistentVolume."""

    metadata: Meta
    spec: PersistentVolumeSpec = PersistentVolumeSpec()
    phase: str = Field(default="Bound", validation_alias=AliasPath("status", "phase"))

    @property
    def claim(self) -> str:
        """Return NAMESPACE/NAME of its claim; empty if it is not bound."""
        claim = self.spec.claim
        return f"{claim.namespace}/{claim.name}" if claim and self.phase == "Bound" else ""

    @property
    def path(self) -> str:
        """Return the path of a local or hostPath volume on its node; empty for any other volume."""
        return str((self.spec.local or self.spec.host_path or {}).get("path", ""))

    @property
    def zonal(self) -> bool:
        """Return whether it is a disk of a zone, whose data is on no node."""
        if self.spec.local is not None or self.spec.host_path is not None or self.spec.nodes is None:
            return False
        named = [each.key for term in self.spec.nodes.terms for each in (*term.expressions, *term.fields)]
        return all(_ZONE.fullmatch(key) for key in named)


class AttachmentSource(ApiObject):
    """The attached volume."""

    volume: str = Field(default="", alias="persistentVolumeName")


class AttachmentSpec(ApiObject):
    """spec of a VolumeAttachment."""

    node: str = Field(default="", alias="nodeName")
    source: AttachmentSource = AttachmentSource()


class Attachment(ApiObject):
    """A VolumeAttachment."""

    metadata: Meta
    spec: AttachmentSpec = AttachmentSpec()


class AntiAffinity(NamedTuple):
    """A required anti-affinity ``term`` of pods in ``namespace``, and the ``nodes`` that run such a pod."""

    term: PodTerm
    namespace: str
    nodes: set[str]


# What a kubelet reports unless it is configured otherwise.
_DEFAULTS = {"pods": "110"}
# The key of an index: a label with its value, or None for what belongs to no particular label.
_Label = tuple[str, str] | None


@dataclass(frozen=True)
class Workload:
    """All Nodes, and the ``pods`` of those nodes that were read, by the node's name.

    ``pinned`` are the UIDs of the controllers whose pod template sets ``nodeName``. By UID, ``controllers`` has the
    ReplicaSets, StatefulSets and Deployments of the pods, and ``ready`` each controller's Ready pods in the whole
    cluster, if that is known. If it ``is_sample``, the cluster has more Nodes.
    """

    nodes: Sequence[Node]
    pods: Mapping[str, Sequence[Pod]]
    volumes: Sequence[PersistentVolume] = ()
    budgets: Sequence[Budget] = ()
    jobs: Sequence[BatchJob] = ()
    pinned: frozenset[str] = frozenset()
    controllers: Mapping[str, Replicated] = field(default_factory=dict)
    ready: Mapping[str, int] = field(default_factory=dict)
    surge_limits: SurgeLimits = field(default_factory=SurgeLimits)
    is_sample: bool = False
    # The UIDs of the pods that an operator kept by a budget when an earlier run was planned.
    once_operated: frozenset[str] = frozenset()

    @property
    def has_all_pods(self) -> bool:
        """Whether the pods of all nodes were read."""
        return not self.is_sample and len(self.pods) >= len(self.nodes)

    @cached_property
    def by_name(self) -> dict[str, Node]:
        """The Nodes by their names."""
        return {node.name: node for node in self.nodes}

    @cached_property
    def bound_volumes(self) -> dict[str, PersistentVolume]:
        """The bound volumes, by NAMESPACE/NAME of their claims."""
        return {volume.claim: volume for volume in self.volumes if volume.claim}

    @cached_property
    def host_claims(self) -> set[str]:
        """NAMESPACE/NAME of the claims whose data is in a path of the node that mounts them."""
        return {claim for claim, volume in self.bound_volumes.items() if volume.path}

    @cached_property
    def by_claim(self) -> dict[str, PersistentVolume]:
        """The bound volumes that not all nodes can use, by NAMESPACE/NAME of their claims."""
        return {claim: volume for claim, volume in self.bound_volumes.items() if volume.spec.nodes}

    @cached_property
    def shared_claims(self) -> set[str]:
        """NAMESPACE/NAME of the claims that several nodes can mount at once."""
        shared = {"ReadWriteMany", "ReadOnlyMany"}
        return {volume.claim for volume in self.volumes if shared.intersection(volume.spec.access_modes)}

    def deployment_of(self, pod: Pod) -> Replicated | None:
        """Return the Deployment of ``pod``; None if it has none, or that was not read."""
        replica_set = self.controllers.get(pod.owner.uid) if pod.owner else None
        parent = replica_set.owner if replica_set else None
        return self.controllers.get(parent.uid) if parent and parent.kind == "Deployment" else None

    def title_of(self, pod: Pod) -> str:
        """Return the kind and NAMESPACE/NAME of the workload of ``pod``, as its operator knows it."""
        if deployment := self.deployment_of(pod):
            return f"Deployment {pod.metadata.namespace}/{deployment.metadata.name}"
        return f"{pod.owner.kind} {pod.metadata.namespace}/{pod.owner.name}" if pod.owner else f"Pod {pod.key}"

    def budgets_of(self, pod: Pod) -> list[Budget]:
        """Return the budgets that apply to ``pod``."""
        namespace = pod.metadata.namespace
        labels = (None, *pod.metadata.labels.items())
        candidates = (budget for label in labels for budget in self._budgets_by_label.get((namespace, label), ()))
        return sorted((budget for budget in candidates if budget.guards(pod)), key=lambda budget: budget.key)

    @cached_property
    def _budgets_by_label(self) -> dict[tuple[str, _Label], list[Budget]]:
        """The budgets by their namespace and a label that they require."""
        found: dict[tuple[str, _Label], list[Budget]] = {}
        for budget in self.budgets:
            found.setdefault((budget.metadata.namespace, _required_label(budget.spec.selector)), []).append(budget)
        return found

    def selected(self, namespace: str, selector: Selector) -> list[Pod]:
        """Return the pods of ``namespace`` that ``selector`` selects, except those that end or have ended."""
        lists = (self._pods_by_label.get((namespace, label), ()) for label in (None, *selector.labels.items()))
        return [pod for pod in min(lists, key=len) if selector.selects(pod.metadata.labels)]

    @cached_property
    def _pods_by_label(self) -> dict[tuple[str, _Label], list[Pod]]:
        """The pods by their namespace and each of their labels; None has all pods of the namespace."""
        found: dict[tuple[str, _Label], list[Pod]] = {}
        for pods in self.pods.values():
            for pod in (pod for pod in pods if not (pod.finished or pod.metadata.deleted)):
                for label in (None, *pod.metadata.labels.items()):
                    found.setdefault((pod.metadata.namespace, label), []).append(pod)
        return found

    def anti_affinities_for(self, pod: Pod) -> list[AntiAffinity]:
        """Return the anti-affinity terms that may select ``pod``, judged by one of their labels."""
        labels = (None, *sorted(pod.metadata.labels.items()))
        return [rule for label in labels for rule in self._anti_affinities_by_label.get(label, ())]

    @cached_property
    def _anti_affinities_by_label(self) -> dict[_Label, list[AntiAffinity]]:
        """The distinct anti-affinity terms of the pods that keep their place, by a label that they require."""
        distinct: dict[tuple[str, str], AntiAffinity] = {}
        for node_name, pods in self.pods.items():
            for pod in filter(_keeps_place, pods):
                namespace = pod.metadata.namespace
                for term in pod.spec.affinity.apart:
                    rule = distinct.setdefault((namespace, repr(term)), AntiAffinity(term, namespace, set()))
                    rule.nodes.add(node_name)
        found: dict[_Label, list[AntiAffinity]] = {}
        for rule in distinct.values():
            found.setdefault(_required_label(rule.term.selector), []).append(rule)
        return found

    @cached_property
    def _free(self) -> dict[str, Room]:
        return {}

    def free(self, node: Node) -> Room:
        """Return what is free on ``node`` for a pod that may preempt placeholders; do not change the result."""
        if node.name not in self._free:
            room = Room(Resources.from_quantities(_DEFAULTS | node.status.allocatable))
            for pod in self.pods[node.name]:
                if _keeps_place(pod):
                    room.add(pod.requests, -1)
            self._free[node.name] = room
        return self._free[node.name]


def _required_label(selector: Selector | None) -> _Label:
    return max(selector.labels.items(), default=None) if selector else None


def _keeps_place(pod: Pod) -> bool:
    """Return whether ``pod`` is in the way of a new pod, which may preempt placeholders."""
    return not (pod.finished or pod.placeholder or pod.metadata.deleted)
