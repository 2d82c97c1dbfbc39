"""Edit a lab's inventory, as an operator does before ``scaler apply``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import yaml

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster


def set_variables(cluster: Cluster, **values: Any) -> None:
    """Set variables of the cluster; a mapping is added to the present one."""
    variables = yaml.safe_load(cluster.variables.read_text())
    for name, value in values.items():
        variables[name] = variables.get(name, {}) | value if isinstance(value, dict) else value
    cluster.variables.write_text(yaml.safe_dump(variables, sort_keys=False))


def move_host(cluster: Cluster, name: str, *groups: str, **variables: str) -> None:
    """List the host in exactly ``groups``."""
    tree = yaml.safe_load(cluster.inventory.read_text())
    children = tree["all"]["children"]
    entry: dict[str, str] = {}
    for group in children.values():
        group["hosts"] = group["hosts"] or {}
        entry |= group["hosts"].pop(name, None) or {}
    for group_name in groups:
        children[group_name]["hosts"][name] = entry | variables
    cluster.inventory.write_text(yaml.safe_dump(tree, sort_keys=False))
