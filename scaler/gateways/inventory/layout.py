"""The variables of scaler.yml that say how a team's inventory maps to the cluster; scaler adopt writes them."""

from __future__ import annotations

from typing import Literal

from pydantic import Field

from scaler.model.base import WrittenValue

Group = Literal["masters", "etcd", "workers", "loadbalancers", "standby"]


class TeamLayout(WrittenValue):
    """``groups`` has the name of the team's group for one of scaler's, or else its hosts.

    ``hosts`` has the variables that the inventory lacks for a host, and ``login`` those that it lacks for all.
    ``file`` is the inventory of this cluster.
    """

    file: str = Field(default="", alias="inventory_file_name")
    login: dict[str, str | int] = Field(default={}, alias="inventory_login")
    groups: dict[Group, str | list[str]] = Field(default={}, alias="inventory_groups")
    hosts: dict[str, dict[Literal["node_name", "node_ip", "kubernetes_arch"], str]] = Field(
        default={}, alias="inventory_hosts"
    )


NAMES = frozenset(str(field.alias) for field in TeamLayout.model_fields.values())
