"""The addresses that a CNI has recorded in the cluster's data, and the pods that use them."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from pydantic import AliasPath, Field

from scaler.model.pod_addresses import AddressedPod
from scaler.model.rejoin import overlaps

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

_MIRROR = AliasPath("metadata", "annotations", "kubernetes.io/config.mirror")


class NetworkPod(AddressedPod):
    """A pod with its addresses, and with the UID that its sandbox has."""

    uid: str = Field(default="", validation_alias=AliasPath("metadata", "uid"))
    static_uid: str = Field(default="", validation_alias=_MIRROR)

    @property
    def uid_on_host(self) -> str:
        """Return the UID by which the kubelet knows the pod."""
        return self.static_uid or self.uid

    @property
    def ips(self) -> list[str]:
        """Return the addresses that the kubelet has reported."""
        return [address.ip for address in self.addresses]


class AddressRecords(NamedTuple):
    """The ``networks`` from which a CNI allocates, and the owner of each allocated address.

    An owner is a pod as NAMESPACE/NAME, or another text for anything else; it is empty if the record names none.
    """

    networks: Sequence[str]
    owners: Mapping[str, str]

    def lacks(self, pod: NetworkPod, addresses: Iterable[str]) -> bool:
        """Return whether one of the ``addresses`` that ``pod`` uses is free, or has another owner."""
        managed = (address for address in addresses if overlaps(address, self.networks))
        return any(self.owners.get(address) not in {pod.key, ""} for address in managed)
