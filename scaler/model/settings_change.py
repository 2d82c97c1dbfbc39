"""What ``scaler apply`` changes on installed hosts. These values are journaled, and have no secrets."""

from __future__ import annotations

from typing import Literal

from pydantic import Field, JsonValue

from scaler.model.base import Value
from scaler.model.names import NodeName

# The services of a host that are changed, verified and rolled back together.
ServiceGroup = Literal["loadbalancer", "etcd", "apiserver", "controllers", "node"]


class FileChange(Value):
    """A file that differs from the inventory; each of ``lines`` begins with "-" or "+"."""

    path: str
    group: ServiceGroup
    # With "keep", an edit by hand has made the change, but the services have not read it.
    action: Literal["create", "change", "delete", "keep"]
    lines: tuple[str, ...] = ()
    # A short and slow hash of the user's file that is copied, so that --expect notices another content.
    fingerprint: str = ""
    # The path in the store of an image archive or a CNI plugin. Its fingerprint is its SHA-256.
    binary: str = ""


class ForwardChange(Value):
    """The name servers to which CoreDNS forwards."""

    before: str
    after: str


class HostChange(Value):
    """The new settings of one host."""

    files: tuple[FileChange, ...] = ()
    # Each group that changes, or that an earlier run has not finished, with the units to restart or reload, in order.
    restarts: dict[ServiceGroup, tuple[str, ...]] = Field(default={})
    # The groups whose new settings an earlier run has written, but not verified.
    unfinished: tuple[ServiceGroup, ...] = ()
    # The groups that are down. They change first, and do not stop the run.
    unhealthy: tuple[ServiceGroup, ...] = ()
    # The variables of the roles that the host's installation chose, like its pod CIDR.
    own_variables: dict[str, JsonValue] = Field(default={})
    # Why the node is drained; empty if its pods can keep running.
    drain_reason: str = ""
    # Files with the kubelet's state that it would refuse with the new settings, or after a rollback.
    stale_state_files: tuple[str, ...] = ()
    # One master has the change of the cluster's CoreDNS.
    dns: ForwardChange | None = None

    @property
    def restarts_kubelet(self) -> bool:
        """Whether the kubelet restarts."""
        return "kubelet.service" in self.restarts.get("node", ())

    @property
    def rolling(self) -> list[ServiceGroup]:
        """The groups that change in their turn, and must work afterwards."""
        return [group for group in self.restarts if group not in self.unhealthy]


class SettingsChange(Value):
    """The new settings of all hosts that differ from the inventory."""

    hosts: dict[NodeName, HostChange] = Field(default={})
    max_unavailable: int = Field(default=1, ge=1)
    # The digest of its settings that each Node gets as an annotation.
    annotations: dict[NodeName, str] = Field(default={})
