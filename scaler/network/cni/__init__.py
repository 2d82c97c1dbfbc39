"""Define what a CNI driver does for a cluster's network when nodes join and leave."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING, NamedTuple, Protocol

from scaler.discovery import find_modules
from scaler.errors import InputError
from scaler.model.network import Network
lazy from scaler.clients.etcd import Etcd
lazy from scaler.clients.kube import Kube
lazy from scaler.clients.kube.resources import Resource
lazy from scaler.clients.ssh import Ssh
lazy from scaler.model.facts import HostFacts
lazy from scaler.model.findings import Finding
lazy from scaler.model.state import Node
lazy from scaler.network.address_records import AddressRecords
lazy from scaler.network.etcd_list import EtcdList

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host, Settings

# The standard plugins that a network without an installer of its own uses.
PLUGINS = ("bridge", "host-local", "loopback", "portmap")


@dataclass(frozen=True)
class CniClients:
    """What a driver may use for one cluster; ``other_members`` of etcd are joining, or permanently lost."""

    cluster: Cluster
    kube: Kube
    ssh: Ssh
    etcd: Etcd
    other_members: Sequence[Host] = ()


class Lacking(NamedTuple):
    """Why a node's network is not ready yet; if it is not ``fatal``, the node works even if this does not change."""

    why: str
    fatal: bool = True


class Cni(Protocol):
    """The interface of a driver.

    ``roles`` are scaler's own Ansible roles that put files on a node. With ``needs_pod_cidr`` the API must assign a pod
    CIDR to a node first. ``plugins`` are standard CNI plugins that must be installed by something else. ``node_kinds``
    are API resources: the network keeps an object of each with the node's name, and does not delete it. A driver
    reads the settings of the cluster again each time and never guesses them, and every method may be repeated.
    """

    roles: tuple[str, ...]
    needs_pod_cidr: bool
    # No node gets Ready before the network's operator runs, which does not tolerate a cordon.
    needs_operator: bool
    plugins: tuple[str, ...]
    node_kinds: tuple[Resource, ...]

    def brought_by_scaler(self, settings: Settings) -> bool:
        """Return whether scaler itself installs the network's daemons, so that a cluster's first node joins it too."""

    def read(self, clients: CniClients) -> Network:
        """Return how the network is set up and what it needs of a host; raises PreflightError if it is missing."""

    def examine(self, clients: CniClients, network: Network) -> Network:
        """Return ``network`` with what only preflight needs; this takes more requests, made once before nodes join."""

    def violations(self, network: Network, host: Host, facts: HostFacts, nodes: Sequence[Node]) -> Iterator[Finding]:
        """Yield why this host fails preflight, beyond ``network.needs``, which are the same for all hosts."""

    def may_leave(self, network: Network, names: Sequence[str], nodes: Sequence[Node]) -> str:
        """Return why these nodes may not all be removed; empty if they may."""

    def join(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, str]:
        """Create the objects that joining nodes need in the network's API; return the failures by host."""

    def lacking(self, clients: CniClients, hosts: Sequence[Host]) -> Mapping[str, Lacking]:
        """Return the hosts whose network is not ready, and why; a join waits for this, and is verified by it."""

    def unjoin(self, clients: CniClients, host: Host) -> None:
        """Delete what ``join`` created for ``host``."""

    def leave(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, Finding]:
        """Delete what the network keeps for removed nodes; return what the operator has to delete or check, by node."""

    def etcd_list(self, clients: CniClients) -> EtcdList | None:
        """Return the network's list of etcd members; None unless the network is a client of the cluster's etcd."""

    def set_etcd_list(self, clients: CniClients, found: EtcdList, urls: Collection[str]) -> None:
        """Set the list to ``urls``, and record on its ConfigMap that the pods need a restart."""

    def address_records(self, clients: CniClients) -> AddressRecords | None:
        """Return the addresses that pods have been given; None unless the cluster's etcd stores them."""


class Plain:
    """The defaults of a driver, for a network that has nothing to do."""

    roles: tuple[str, ...] = ()
    needs_pod_cidr = False
    needs_operator = False
    plugins: tuple[str, ...] = ()
    node_kinds: tuple[Resource, ...] = ()

    def brought_by_scaler(self, settings: Settings) -> bool:
        """Return False: scaler installs no daemons."""
        del settings
        return False

    def read(self, clients: CniClients) -> Network:
        """Return a network without any needs."""
        return Network(description=clients.cluster.settings.cni)

    def examine(self, clients: CniClients, network: Network) -> Network:
        """Return ``network`` as it is: preflight needs no more."""
        del clients
        return network

    def violations(self, network: Network, host: Host, facts: HostFacts, nodes: Sequence[Node]) -> Iterator[Finding]:
        """Yield nothing: no host fails preflight."""
        del network, host, facts, nodes
        yield from ()

    def may_leave(self, network: Network, names: Sequence[str], nodes: Sequence[Node]) -> str:
        """Return no reason: every node may be removed."""
        del network, names, nodes
        return ""

    def join(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, str]:
        """Create nothing, and return no failures."""
        del clients, hosts
        return {}

    def lacking(self, clients: CniClients, hosts: Sequence[Host]) -> Mapping[str, Lacking]:
        """Return no hosts: the smoke tests of the join verify the network too."""
        del clients, hosts
        return {}

    def unjoin(self, clients: CniClients, host: Host) -> None:
        """Do nothing: ``join`` has created nothing."""

    def leave(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, Finding]:
        """Delete nothing: the network keeps nothing for a node."""
        del clients, hosts
        return {}

    def etcd_list(self, clients: CniClients) -> EtcdList | None:
        """Return None: the network is no client of etcd."""
        del clients
        return None

    def set_etcd_list(self, clients: CniClients, found: EtcdList, urls: Collection[str]) -> None:
        """Do nothing: the network has no list."""

    def address_records(self, clients: CniClients) -> AddressRecords | None:
        """Return None: each node records the addresses of its own pods."""
        del clients
        return None


def driver_for(name: str) -> Cni:
    """Return the driver called ``name``; raises InputError where there is none."""
    drivers: dict[str, Cni] = find_modules(__name__, "DRIVER")
    if name not in drivers:
        raise InputError(f"cni: there is no driver {name!r}", hint=f"one of {', '.join(drivers)}")
    return drivers[name]
