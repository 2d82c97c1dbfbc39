"""The variables of scaler.yml that say how a team's inventory maps to the cluster; scaler adopt writes them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from pydantic import Field

from scaler.errors import InputError
from scaler.model.base import WrittenValue
from scaler.model.findings import Finding
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator
    from pathlib import Path

Group = Literal["masters", "etcd", "workers", "loadbalancers", "standby"]


class TeamLayout(WrittenValue):
    """``groups`` has the name of the team's group for one of scaler's, or else its hosts.

    ``hosts`` has the variables that the inventory lacks for a host, and ``login`` those that it lacks for all.
    ``file`` is the inventory of this cluster. With it, scaler uses the inventory's variables too, except the
    ``ignored`` ones, which the team had before.
    """

    file: str = Field(default="", alias="inventory_file_name")
    ignored: tuple[str, ...] = Field(default=(), alias="inventory_ignored")
    login: dict[str, str | int] = Field(default={}, alias="inventory_login")
    groups: dict[Group, str | list[str]] = Field(default={}, alias="inventory_groups")
    hosts: dict[str, dict[Literal["node_name", "node_ip", "kubernetes_arch"], str]] = Field(
        default={}, alias="inventory_hosts"
    )

    def missing_groups(self, present: Collection[str], own_file: Path) -> Iterator[InputError]:
        """Yield each group that the team has renamed or deleted; scaler would lose sight of its hosts."""
        for role, group in self.groups.items():
            if isinstance(group, str) and group not in present and role != "standby":
                message = f"{own_file}: inventory_groups: {role}: the inventory has no group '{group}'"
                yield InputError(message, hint="write the group's new name there")

    def missing_hosts(self, present: Collection[str], own_file: Path) -> Iterator[Finding]:
        """Yield the hosts that the team has renamed or deleted."""
        if names := host_list(sorted(self.hosts.keys() - present)):
            message = f"{own_file}: inventory_hosts: the inventory has no host {names}"
            yield Finding.action("host-renamed", message, fix="write the host's new name there, or delete its entry")


NAMES = frozenset(str(field.alias) for field in TeamLayout.model_fields.values())
