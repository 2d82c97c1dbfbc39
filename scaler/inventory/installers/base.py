"""What scaler has to know about the tool that built a cluster; the inventory's variables call it the installer."""

from __future__ import annotations

from types import MappingProxyType
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.ssh import SSH_PORT
from scaler.inventory.editing.ini_file import IniFile

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.model.findings import Finding
    from scaler.model.inventory import Host, Settings

    Variables = Mapping[str, str | int]


class RoleChange(NamedTuple):
    """A host that joins or leaves ``roles``, which are groups of scaler's inventory.

    ``member`` is the name of its etcd member. ``user`` is its user for SSH, if the other hosts have another one.
    With ``new_kubelet``, scaler has installed its kubelet.
    """

    host: Host
    joins: bool
    roles: tuple[str, ...]
    dead: bool = False
    member: str = ""
    user: str = ""
    new_kubelet: bool = False


class ClusterTool:
    """A tool that builds clusters. One without ``groups`` has no inventory."""

    name: str
    uses_kubeadm = False
    # What it leaves on hosts: a path, or PATH:TEXT for a file with that text.
    markers: tuple[str, ...] = ()
    # The names of the group for each role, today's first.
    groups: Mapping[str, tuple[str, ...]] = MappingProxyType({})
    # Groups that only its inventories have.
    own_groups: frozenset[str] = frozenset()
    # Groups that a host leaves with its last role.
    cluster_groups: tuple[str, ...] = ()
    # The variables with the name of a host's Node, and with its address in the cluster.
    name_variable = ""
    lists_hosts_by_address = False
    address_variables: tuple[str, ...] = ()
    # Where its inventory usually is, and what does harm while that is out of date.
    usual_location = ""
    commands = ""
    # How to add and remove masters, if scaler cannot.
    control_plane = ""
    # What to set so that it keeps a new API endpoint, with the fields {host} and {port}.
    endpoint_advice = ""
    upgrade_command = ""

    def backends_command(self, files: Collection[str], settings: Settings) -> str:
        """Return the command that writes the workers into ``files`` of a load balancer; empty if there is none."""
        del files, settings
        return ""

    def entry(self, change: RoleChange) -> tuple[str, Variables]:
        """Return the name and the variables of a host in the inventory."""
        port = change.host.connection.port
        login: dict[str, str | int] = {} if port == SSH_PORT else {"ansible_port": port}
        return change.host.name, login | ({"ansible_user": change.user} if change.user else {})

    def ini_line(self, name: str, variables: Variables) -> str:
        """Return the line of a host in INI format."""
        return IniFile("").entry(name, variables).lines[0]

    def node_name(self, written: str) -> str:
        """Return the name of the Node for the value of ``name_variable``."""
        return written.lower()

    def notes(self, changes: Sequence[RoleChange], path: Path | None) -> Iterator[Finding]:
        """Yield the further actions and notes after ``changes``; ``path`` is the inventory, if it is known."""
        raise NotImplementedError


def changed_hosts(changes: Iterable[RoleChange], *roles: str, joins: bool) -> list[Host]:
    """Return the hosts that join, or else leave, one of ``roles``."""
    return [each.host for each in changes if each.joins is joins and set(roles) & set(each.roles)]


def host_names(hosts: Iterable[Host]) -> str:
    """Return the names of hosts for a message."""
    return ", ".join(host.name for host in hosts)
