"""Pods, volumes and PodDisruptionBudgets as read from the API; only the fields that scaler uses."""

from __future__ import annotations

import math
from datetime import datetime  # noqa: TC003 - pydantic reads it
from typing import Any

from pydantic import Field

from scaler.model.state import ApiObject, Condition, Meta

HOSTNAME = "kubernetes.io/hostname"
MIRROR = "kubernetes.io/config.mirror"
# The label of the namespace for smoke tests, and of all objects that they create.
VERIFICATION = {"app": "scaler-verify"}


class Owner(ApiObject):
    """One of an object's owners."""

    kind: str
    name: str
    uid: str = ""
    api_version: str = Field(default="", alias="apiVersion")
    controller: bool = False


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


class Toleration(ApiObject):
    """One toleration of a Pod; an empty ``key`` or ``effect`` matches all."""

    key: str = ""
    operator: str = "Equal"
    value: str = ""
    effect: str = ""


class PodSpec(ApiObject):
    """spec of a Pod."""

    node: str = Field(default="", alias="nodeName")
    volumes: tuple[Volume, ...] = ()
    restart_policy: str = Field(default="Always", alias="restartPolicy")
    grace_seconds: int = Field(default=30, alias="terminationGracePeriodSeconds")
    node_selector: dict[str, str] = Field(default={}, alias="nodeSelector")
    affinity: dict[str, Any] = Field(default={})
    tolerations: tuple[Toleration, ...] = ()


class PodStatus(ApiObject):
    """status of a Pod."""

    phase: str = ""
    conditions: tuple[Condition, ...] = ()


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
    def owner(self) -> Owner | None:
        """Return the controller that would create the pod again, None for a bare pod."""
        return next((each for each in self.metadata.owners if each.controller), None)

    @property
    def mirror(self) -> bool:
        """Return whether it is the mirror pod of a static pod."""
        return MIRROR in self.metadata.annotations

    @property
    def finished(self) -> bool:
        """Return whether it has succeeded or failed."""
        return self.status.phase in {"Succeeded", "Failed"}

    @property
    def working(self) -> bool:
        """Return whether it is Ready and not being deleted, or has succeeded."""
        return self.status.phase == "Succeeded" or (self.ready and self.metadata.deleted is None)


class Expression(ApiObject):
    """One of the matchExpressions of a label selector."""

    key: str
    operator: str
    values: tuple[str, ...] = ()

    def holds(self, labels: dict[str, str]) -> bool:
        """Return whether ``labels`` match it."""
        value = labels.get(self.key)
        return {
            "In": value in self.values,
            "NotIn": value not in self.values,
            "Exists": value is not None,
            "DoesNotExist": value is None,
            # Only in node affinity.
            "Gt": _number(value) > _number(*self.values[:1]),
            "Lt": _number(value) < _number(*self.values[:1]),
        }.get(self.operator, False)


def _number(text: str | None = None) -> float:
    """Return a label's value as a number; NaN if it is none, which is neither greater nor less than any number."""
    return int(text) if text and text.removeprefix("-").isdecimal() else math.nan


class Selector(ApiObject):
    """A label selector."""

    labels: dict[str, str] = Field(default={}, alias="matchLabels")
    expressions: tuple[Expression, ...] = Field(default=(), alias="matchExpressions")

    def selects(self, labels: dict[str, str]) -> bool:
        """Return whether an object with ``labels`` is selected."""
        named = all(labels.get(key) == value for key, value in self.labels.items())
        return named and all(each.holds(labels) for each in self.expressions)


class BudgetSpec(ApiObject):
    """spec of a PodDisruptionBudget."""

    selector: Selector | None = None


class BudgetStatus(ApiObject):
    """status of a PodDisruptionBudget."""

    allowed: int = Field(default=0, alias="disruptionsAllowed")
    healthy: int = Field(default=0, alias="currentHealthy")
    desired: int = Field(default=0, alias="desiredHealthy")


class Budget(ApiObject):
    """A PodDisruptionBudget."""

    metadata: PodMeta
    spec: BudgetSpec = BudgetSpec()
    status: BudgetStatus = BudgetStatus()

    @property
    def display_name(self) -> str:
        """Return its name, with the current and the required number of healthy pods."""
        return (
            f"PodDisruptionBudget {self.metadata.namespace}/{self.metadata.name} "
            f"({self.status.healthy} healthy, {self.status.desired} wanted)"
        )

    def guards(self, pod: Pod) -> bool:
        """Return whether the budget applies to ``pod``."""
        if self.metadata.namespace != pod.metadata.namespace or self.spec.selector is None:
            return False
        return self.spec.selector.selects(pod.metadata.labels)


class Claim(ApiObject):
    """The claim to which a PersistentVolume is bound."""

    name: str = ""
    namespace: str = ""


class PersistentVolumeSpec(ApiObject):
    """spec of a PersistentVolume."""

    claim: Claim | None = Field(default=None, alias="claimRef")
    local: dict[str, Any] | None = None
    affinity: dict[str, Any] = Field(default={}, alias="nodeAffinity")


class PersistentVolume(ApiObject):
    """A PersistentVolume."""

    metadata: Meta
    spec: PersistentVolumeSpec = PersistentVolumeSpec()

    @property
    def tied(self) -> bool:
        """Return whether only one node can use the volume."""
        terms = self.spec.affinity.get("required", {}).get("nodeSelectorTerms", [])
        keys = {each.get("key") for term in terms for each in term.get("matchExpressions", [])}
        return self.spec.local is not None or HOSTNAME in keys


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
