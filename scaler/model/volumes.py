"""PersistentVolumes and VolumeAttachments as read from the API; only the fields that scaler uses."""

from __future__ import annotations

import re
from typing import Any

from pydantic import AliasPath, Field

from scaler.model.selectors import NodeSelector
from scaler.model.state import ApiObject, Meta

# The labels by which clouds say where a disk can be attached, like topology.ebs.csi.aws.com/zone.
_ZONE = re.compile(r".*/(zone|zone-id|region|disktype\..*)")


class Claim(ApiObject):
    """The claim to which a PersistentVolume is bound."""

    name: str = ""
    namespace: str = ""


class PersistentVolumeSpec(ApiObject):
    """spec of a PersistentVolume."""

    claim: Claim | None = Field(default=None, alias="claimRef")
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
