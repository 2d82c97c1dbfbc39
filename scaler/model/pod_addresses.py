"""The addresses of pods, and the pods that share one. A Service then reaches the wrong pod."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING

from pydantic import AliasPath, Field

from scaler.model.base import Value
from scaler.model.pods import Owner
from scaler.model.state import ApiObject

if TYPE_CHECKING:
    from collections.abc import Iterable


class _PodIp(ApiObject):
    ip: str


class AddressedPod(ApiObject):
    """A pod with its node and its addresses."""

    namespace: str = Field(default="", validation_alias=AliasPath("metadata", "namespace"))
    name: str = Field(validation_alias=AliasPath("metadata", "name"))
    owners: tuple[Owner, ...] = Field(default=(), validation_alias=AliasPath("metadata", "ownerReferences"))
    deleted: datetime | None = Field(default=None, validation_alias=AliasPath("metadata", "deletionTimestamp"))
    node: str = Field(default="", validation_alias=AliasPath("spec", "nodeName"))
    host_network: bool = Field(default=False, validation_alias=AliasPath("spec", "hostNetwork"))
    phase: str = Field(default="", validation_alias=AliasPath("status", "phase"))
    addresses: tuple[_PodIp, ...] = Field(default=(), validation_alias=AliasPath("status", "podIPs"))

    @property
    def key(self) -> str:
        """NAMESPACE/NAME."""
        return f"{self.namespace}/{self.name}"

    @property
    def has_controller(self) -> bool:
        """Whether a controller creates the pod again after its deletion."""
        return any(owner.controller for owner in self.owners)

    @property
    def holds_addresses(self) -> bool:
        """Whether the addresses are its own: a finished or terminating pod still shows those that it has released."""
        return not self.host_network and self.deleted is None and self.phase not in {"Succeeded", "Failed"}


class SharedAddress(Value):
    """The ``pods``, as NAMESPACE/NAME, that have the same ``addresses``; the ``bare_pods`` have no controller."""

    addresses: tuple[str, ...]
    pods: tuple[str, ...]
    bare_pods: tuple[str, ...] = ()


def find_shared(pods: Iterable[AddressedPod]) -> tuple[SharedAddress, ...]:
    """Return each set of pods that share an address; once, even if they share one of each family."""
    holders = {pod.key: pod for pod in pods if pod.holds_addresses}
    pods_by_address: dict[str, list[str]] = {}
    for key in sorted(holders):
        for address in holders[key].addresses:
            pods_by_address.setdefault(address.ip, []).append(key)

    addresses_by_pods: dict[tuple[str, ...], list[str]] = {}
    for ip, sharing in pods_by_address.items():
        if len(sharing) > 1:
            addresses_by_pods.setdefault(tuple(sharing), []).append(ip)

    shared = []
    for keys, addresses in addresses_by_pods.items():
        bare_pods = tuple(key for key in keys if not holders[key].has_controller)
        shared.append(SharedAddress(addresses=tuple(addresses), pods=keys, bare_pods=bare_pods))
    return tuple(shared)
