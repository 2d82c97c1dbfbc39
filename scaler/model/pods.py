"""Pods as read from the API; only the fields that scaler uses."""

from __future__ import annotations

from datetime import datetime
from typing import Any

from pydantic import AliasChoices, AliasPath, Field

from scaler.model.resources import HOST_PORT, ONE, Resources
from scaler.model.selectors import NodeSelector, Selector
from scaler.model.state import ApiObject, Condition, Meta, Node

HOSTNAME = "kubernetes.io/hostname"
MIRROR = "kubernetes.io/config.mirror"
# The label by which a ReplicaSet of a Deployment selects its pods.
TEMPLATE_HASH = "pod-template-hash"
# A pod that a drain has released from its ReplicaSet has the value of that label in this annotation.
RELEASED_HASH = "scaler.dev/released-template-hash"
# The annotation of a Node that lists such pods, as NAMESPACE/NAME with spaces between them.
RELEASED_PODS = "scaler.dev/released-pods"
# The label of the namespace for smoke tests, and of all objects that they create.
VERIFICATION = {"app": "scaler-verify"}
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_LAST_RUN = ("lastState", "terminated")
_SHORT_RUN_SECONDS = 60


def released_on(node: Node) -> tuple[str, ...]:
    """Return NAMESPACE/NAME of the pods on ``node`` that a drain has released, and has not evicted or given back."""
    return tuple(node.metadata.annotations.get(RELEASED_PODS, "").split())


class Owner(ApiObject):
    """One of an object's owners."""

    kind: str
    name: str
    uid: str = ""
    api_version: str = Field(default="", alias="apiVersion")
    controller: bool = False

    @property
    def is_custom(self) -> bool:
        """Return whether it is a custom resource, so that an operator manages the pod."""
        return "." in self.api_version.partition("/")[0]


class PodMeta(Meta):
    """metadata of a Pod."""

    namespace: str = "default"
    owners: tuple[Owner, ...] = Field(default=(), alias="ownerReferences")
    deleted: datetime | None = Field(default=None, alias="deletionTimestamp")


class Claimed(ApiObject):
    """The PersistentVolumeClaim of a volume."""

    name: str = Field(alias="claimName")


class Volume(ApiObject):
    """A volume of a Pod; the field that is set shows its type."""

    name: str
    empty_dir: dict[str, Any] | None = Field(default=None, alias="emptyDir")
    host_path: dict[str, Any] | None = Field(default=None, alias="hostPath")
    claim: Claimed | None = Field(default=None, alias="persistentVolumeClaim")
    ephemeral: dict[str, Any] | None = None

    @property
    def is_empty_dir_on_disk(self) -> bool:
        """Return whether it is an emptyDir whose data would outlast a restart of the node."""
        return self.empty_dir is not None and not self.empty_dir.get("medium")


class Toleration(ApiObject):
    """One toleration of a Pod; an empty ``key`` or ``effect`` matches all."""

    key: str = ""
    operator: str = "Equal"
    value: str = ""
    effect: str = ""
    seconds: int | None = Field(default=None, alias="tolerationSeconds")


class ContainerPort(ApiObject):
    """One port of a container."""

    number: int = Field(default=0, alias="containerPort")
    on_host: int = Field(default=0, alias="hostPort")
    host_address: str = Field(default="", alias="hostIP")
    protocol: str = "TCP"


class VolumeMount(ApiObject):
    """A volume as a container mounts it."""

    name: str
    read_only: bool = Field(default=False, alias="readOnly")
    sub_path: str = Field(default="", validation_alias=AliasChoices("subPath", "subPathExpr"))
    propagation: str = Field(default="", alias="mountPropagation")


class Container(ApiObject):
    """A container; an init container with the restart policy Always is a sidecar."""

    requests: dict[str, str] = Field(default={}, validation_alias=AliasPath("resources", "requests"))
    limits: dict[str, str] = Field(default={}, validation_alias=AliasPath("resources", "limits"))
    ports: tuple[ContainerPort, ...] = ()
    mounts: tuple[VolumeMount, ...] = Field(default=(), alias="volumeMounts")
    restart_policy: str = Field(default="", alias="restartPolicy")
    privileged: bool = Field(default=False, validation_alias=AliasPath("securityContext", "privileged"))
    capabilities: tuple[str, ...] = Field(
        default=(), validation_alias=AliasPath("securityContext", "capabilities", "add")
    )


class PodTerm(ApiObject):
    """One term of an affinity or anti-affinity to other pods."""

    selector: Selector | None = Field(default=None, alias="labelSelector")
    topology: str = Field(alias="topologyKey")
    namespaces: tuple[str, ...] = ()
    namespace_selector: Selector | None = Field(default=None, alias="namespaceSelector")


class Affinity(ApiObject):
    """The rules of a Pod's affinity that the scheduler must follow."""

    nodes: NodeSelector | None = Field(default=None, validation_alias=AliasPath("nodeAffinity", _REQUIRED))
    near: tuple[PodTerm, ...] = Field(default=(), validation_alias=AliasPath("podAffinity", _REQUIRED))
    apart: tuple[PodTerm, ...] = Field(default=(), validation_alias=AliasPath("podAntiAffinity", _REQUIRED))


class Spread(ApiObject):
    """One of a Pod's topologySpreadConstraints."""

    otherwise: str = Field(default="", alias="whenUnsatisfiable")
    topology: str = Field(default="", alias="topologyKey")
    max_skew: int = Field(default=1, alias="maxSkew")
    min_domains: int = Field(default=1, alias="minDomains")
    selector: Selector | None = Field(default=None, alias="labelSelector")
    label_keys: tuple[str, ...] = Field(default=(), alias="matchLabelKeys")
    affinity_policy: str = Field(default="Honor", alias="nodeAffinityPolicy")
    taints_policy: str = Field(default="Ignore", alias="nodeTaintsPolicy")

    def selector_for(self, pod: Pod) -> Selector | None:
        """Return the selector of the pods that count for ``pod``; None if none does."""
        if self.selector is None:
            return None
        own = {key: value for key, value in pod.metadata.labels.items() if key in self.label_keys}
        selector = self.selector.model_copy(update={"labels": self.selector.labels | own})
        # The scheduler counts no pods for an empty selector.
        return selector if selector.labels or selector.expressions else None


class PodSpec(ApiObject):
    """spec of a Pod."""

    node: str = Field(default="", alias="nodeName")
    volumes: tuple[Volume, ...] = ()
    restart_policy: str = Field(default="Always", alias="restartPolicy")
    grace_seconds: int = Field(default=30, alias="terminationGracePeriodSeconds")
    node_selector: dict[str, str] = Field(default={}, alias="nodeSelector")
    affinity: Affinity = Affinity()
    tolerations: tuple[Toleration, ...] = ()
    spread: tuple[Spread, ...] = Field(default=(), alias="topologySpreadConstraints")
    priority: int = 0
    priority_class: str = Field(default="", alias="priorityClassName")
    host_network: bool = Field(default=False, alias="hostNetwork")
    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] = Field(default=(), alias="initContainers")
    requests: dict[str, str] = Field(default={}, validation_alias=AliasPath("resources", "requests"))
    overhead: dict[str, str] = Field(default={})
    devices: tuple[dict[str, Any], ...] = Field(default=(), alias="resourceClaims")

    @property
    def required_spread(self) -> list[Spread]:
        """Return the topology spread constraints that the scheduler must follow."""
        return [rule for rule in self.spread if rule.otherwise == "DoNotSchedule"]


class ContainerStatus(ApiObject):
    """The status of a container, with the times of its present and its previous run."""

    restarts: int = Field(default=0, alias="restartCount")
    started: datetime | None = Field(default=None, validation_alias=AliasPath("state", "running", "startedAt"))
    last_started: datetime | None = Field(default=None, validation_alias=AliasPath(*_LAST_RUN, "startedAt"))
    last_ended: datetime | None = Field(default=None, validation_alias=AliasPath(*_LAST_RUN, "finishedAt"))

    @property
    def crashes_repeatedly(self) -> bool:
        """Return whether it has restarted several times, and its previous run was short."""
        seconds = (
            (self.last_ended - self.last_started).total_seconds() if self.last_ended and self.last_started else None
        )
        return self.restarts > 1 and seconds is not None and seconds < _SHORT_RUN_SECONDS


class PodStatus(ApiObject):
    """status of a Pod."""

    phase: str = ""
    qos: str = Field(default="", alias="qosClass")
    conditions: tuple[Condition, ...] = ()
    containers: tuple[ContainerStatus, ...] = Field(default=(), alias="containerStatuses")
    init_containers: tuple[ContainerStatus, ...] = Field(default=(), alias="initContainerStatuses")


class Pod(ApiObject):
    """A Pod."""

    metadata: PodMeta
    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()

    @property
    def key(self) -> str:
        """Return NAMESPACE/NAME."""
        return f"{self.metadata.namespace}/{self.metadata.name}"

    @property
    def ready(self) -> bool:
        """Return whether the Ready condition is True."""
        return any(c.type == "Ready" and c.status == "True" for c in self.status.conditions)

    @property
    def ready_since(self) -> datetime | None:
        """Return when it last became Ready, or restarted a container."""
        times = [each.changed for each in self.status.conditions if each.type == "Ready"]
        times += [each.started for each in self.status.containers]
        return max(filter(None, times), default=None)

    @property
    def restarts(self) -> int:
        """Return the restarts of its containers; an init container may restart until its work is possible."""
        return sum(each.restarts for each in self.status.containers)

    @property
    def crashes_repeatedly(self) -> bool:
        """Return whether one of its containers does."""
        return any(each.crashes_repeatedly for each in self.status.containers)

    @property
    def has_started(self) -> bool:
        """Return whether one of its containers runs, or has run."""
        statuses = (*self.status.init_containers, *self.status.containers)
        return self.status.phase == "Running" or any(each.started or each.restarts for each in statuses)

    @property
    def owner(self) -> Owner | None:
        """Return the controller that would create the pod again, None for a bare pod."""
        for owner in self.metadata.owners if self.is_released else ():
            if owner.kind == "ReplicaSet":
                return owner.model_copy(update={"controller": True})
        return next((owner for owner in self.metadata.owners if owner.controller), None)

    @property
    def controller_key(self) -> tuple[str, str]:
        """Return the namespace and KIND/NAME of the pod's controller, as the pods of a plan have them."""
        owner = self.owner
        return self.metadata.namespace, f"{owner.kind}/{owner.name}" if owner else ""

    @property
    def is_released(self) -> bool:
        """Return whether a drain has released it from its ReplicaSet, so that its replacement starts first."""
        return RELEASED_HASH in self.metadata.annotations

    @property
    def mirror(self) -> bool:
        """Return whether it is the mirror pod of a static pod."""
        return MIRROR in self.metadata.annotations

    @property
    def finished(self) -> bool:
        """Return whether it has succeeded or failed."""
        return self.status.phase in {"Succeeded", "Failed"}

    @property
    def is_evicted_by_drain(self) -> bool:
        """Return whether a drain evicts it: static pods, those of DaemonSets and finished ones stay."""
        return not (self.mirror or self.finished or (self.owner and self.owner.kind == "DaemonSet"))

    @property
    def working(self) -> bool:
        """Return whether it is Ready and not being deleted, or has succeeded."""
        return self.status.phase == "Succeeded" or (self.ready and self.metadata.deleted is None)

    @property
    def unschedulable(self) -> bool:
        """Return whether the scheduler has found no node for it."""
        return any(c.type == "PodScheduled" and c.reason == "Unschedulable" for c in self.status.conditions)

    @property
    def placeholder(self) -> bool:
        """Return whether it has a negative priority, so that any ordinary pod takes its place."""
        return self.spec.priority < 0

    @property
    def claims(self) -> tuple[str, ...]:
        """Return NAMESPACE/NAME of the PersistentVolumeClaims that outlast it."""
        return tuple(f"{self.metadata.namespace}/{each.claim.name}" for each in self.spec.volumes if each.claim)

    @property
    def ephemeral_claims(self) -> tuple[str, ...]:
        """Return NAMESPACE/NAME of the PersistentVolumeClaims that are deleted with it."""
        return tuple(f"{self.key}-{each.name}" for each in self.spec.volumes if each.ephemeral is not None)

    @property
    def requests(self) -> Resources:
        """Return what the scheduler reserves for it on a node, with its place among the pods and its host ports."""
        running, starting = Resources(), []
        for container in self.spec.init_containers:
            step = Resources(running)
            step.add(Resources.from_quantities(container.requests))
            starting.append(step)
            if container.restart_policy == "Always":
                running = Resources(step)
        for container in self.spec.containers:
            running.add(Resources.from_quantities(container.requests))
        phases = (running, *starting)
        total = Resources({name: max(each[name] for each in phases) for phase in phases for name in phase})
        total.update(Resources.from_quantities(self.spec.requests), pods=ONE)
        total.add(Resources.from_quantities(self.spec.overhead))
        for port in (port for container in self.spec.containers for port in container.ports if port.on_host):
            total[f"{HOST_PORT}{port.host_address}:{port.on_host}/{port.protocol}".replace(" :", " ")] = ONE
        return Resources({name: value for name, value in total.items() if value})
