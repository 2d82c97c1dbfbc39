"""The Deployment of the CoreDNS that scaler installed, and the versions in the names of its images."""

from __future__ import annotations

import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from pydantic import AliasPath, Field

from scaler.model.base import Value
from scaler.model.state import ApiObject, Meta
from scaler.model.versions import parts

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Settings

NAMESPACE, NAME = "kube-system", "coredns"
# On the Deployment while a new image is not verified; the value is a PreviousDns.
PREVIOUS_ANNOTATION = "scaler.dev/before-upgrade"
# On a Node whose name servers may lack names of the site; the cluster's DNS has a node affinity against it.
NO_DNS_LABEL = "scaler.dev/no-dns"
_LABELS = {"k8s-app": "kube-dns", "kubernetes.io/name": "CoreDNS"}
_LABELS_OF_OTHER_MANAGERS = {"app.kubernetes.io/managed-by", "addonmanager.kubernetes.io/mode"}
_VERSIONED_IMAGE = re.compile(r"(?P<prefix>[^@]+:v?)(?P<version>[0-9]+(\.[0-9]+)*)")


class PreviousDns(Value):
    """What an upgrade has replaced; ``strategy`` only if it had to change that too."""

    image: str
    strategy: dict[str, Any] | None = None


class _Container(ApiObject):
    name: str
    image: str = ""


class _Rollout(ApiObject):
    generation: int = Field(default=0, alias="observedGeneration")
    replicas: int = 0
    updated: int = Field(default=0, alias="updatedReplicas")
    available: int = Field(default=0, alias="availableReplicas")


class DnsDeployment(ApiObject):
    """The Deployment coredns."""

    metadata: Meta
    generation: int = Field(default=0, validation_alias=AliasPath("metadata", "generation"))
    replicas: int = Field(default=1, validation_alias=AliasPath("spec", "replicas"))
    paused: bool = Field(default=False, validation_alias=AliasPath("spec", "paused"))
    strategy: dict[str, Any] = Field(default={}, validation_alias=AliasPath("spec", "strategy"))
    containers: tuple[_Container, ...] = Field(
        default=(), validation_alias=AliasPath("spec", "template", "spec", "containers")
    )
    status: _Rollout = _Rollout()

    @property
    def image(self) -> str:
        """The image of CoreDNS; empty if no container has its name."""
        return next((container.image for container in self.containers if container.name == NAME), "")

    @property
    def previous(self) -> PreviousDns | None:
        """The state before an unfinished upgrade."""
        with suppress(KeyError, ValueError):
            return PreviousDns.model_validate_json(self.metadata.annotations[PREVIOUS_ANNOTATION])
        return None

    def for_rollback(self) -> PreviousDns:
        """Return the state to which a failed rollout returns."""
        strategy = None if self.keeps_a_pod else self.strategy
        return self.previous or PreviousDns(image=self.image, strategy=strategy)

    def why_behind(self, listed: str) -> str:
        """Return why it needs an upgrade to the image ``listed`` in the inventory; empty if it does not."""
        if self.previous:
            return f"its upgrade from {self.previous.image} is unfinished"
        if is_older(self.image, listed):
            return f"it runs {self.image}, and the inventory has {listed}"
        return ""

    @property
    def is_rolled_out(self) -> bool:
        """Whether all pods have the present template, and are available."""
        counts = {self.status.replicas, self.status.updated, self.status.available}
        return self.status.generation >= self.generation and counts == {self.replicas}

    @property
    def keeps_a_pod(self) -> bool:
        """Whether a rollout keeps an old pod for as long as no new one is Ready."""
        if self.strategy.get("type") == "Recreate":
            return False
        unavailable = self.strategy.get("rollingUpdate", {}).get("maxUnavailable", 0)
        if isinstance(unavailable, str):
            unavailable = int(unavailable.removesuffix("%")) * self.replicas // 100
        # Without a surge, Kubernetes deletes one pod even if none may be unavailable.
        return bool(max(unavailable, 1) < self.replicas)


def is_installed_by_scaler(settings: Settings) -> bool:
    """Return whether scaler has installed CoreDNS, by the inventory."""
    return bool(settings.coredns_image) and not settings.adopted


def find_own(system: Iterable[dict[str, Any]], settings: Settings) -> DnsDeployment | None:
    """Return scaler's CoreDNS among the objects of kube-system; None if others installed the cluster's DNS."""
    if not is_installed_by_scaler(settings):
        return None
    for item in system:
        if (item["kind"], item["metadata"]["name"]) != ("Deployment", NAME):
            continue
        deployment = DnsDeployment.model_validate(item)
        labels = deployment.metadata.labels
        if deployment.image and _LABELS.items() <= labels.items() and _LABELS_OF_OTHER_MANAGERS.isdisjoint(labels):
            return deployment
    return None


def version_of(image: str) -> str:
    """Return the version in the tag; empty for any other tag, and for an image with a digest."""
    found = _VERSIONED_IMAGE.fullmatch(image)
    return found["version"] if found else ""


def with_version(image: str, version: str) -> str:
    """Return ``image``, which has a version, with another one."""
    return image.removesuffix(version_of(image)) + version


def is_older(image: str, other: str) -> bool:
    """Return whether both images differ only in their versions, and ``image`` has the older one."""
    version, other_version = version_of(image), version_of(other)
    if not (version and other_version):
        return False
    return with_version(image, other_version) == other and parts(version) < parts(other_version)
