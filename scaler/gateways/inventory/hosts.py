"""Make a host from its variables in the inventory."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.errors import InputError
from scaler.gateways.inventory import connections, variables
from scaler.model.base import input_error
from scaler.model.inventory import Host, Settings

if TYPE_CHECKING:
    from collections.abc import Mapping

_PLACE = ("pool", "failure_domain")
# kubeasz has the name of a host's Node in k8s_nodename, kubespray its address for Kubernetes in ip.
_NODE_NAME, _NODE_ADDRESS = "k8s_nodename", "ip"
NAMES = (*_PLACE, _NODE_NAME, _NODE_ADDRESS, *connections.NAMES)


def build(path: Path, directory: Path, name: str, values: Mapping[str, Any]) -> Host:
    """Return host ``name`` of the inventory ``path``; files in ``values`` are relative to ``directory``."""
    where = f"{path}: host {name}"
    connection = connections.fields(where, name, values)
    if connection.get("key"):
        connection["key"] = (directory / Path(connection["key"]).expanduser()).resolve()
    address = values.get(_NODE_ADDRESS) or connection["address"]
    if address != connection["address"]:
        raise InputError(
            f"{where}: ip is {address}, and the address for SSH is {connection['address']}",
            hint=f"scaler uses one address for both: set ansible_host: {address}, and ssh_jump if it is not reachable",
        )
    own = variables.checked(where, values, variables.types(), set(Settings.model_fields))
    node = values.get(_NODE_NAME) or name
    place = {field: values[field] for field in _PLACE if field in values}
    try:
        return Host.model_validate(
            {"name": node, "listed_as": "" if node == name else name, "connection": connection, "variables": own}
            | place
        )
    except ValidationError as e:
        known = {field: others[0] for field, others in connections.VARIABLES.items()}
        raise input_error(where, e, names={**known, "connection": ""}) from e
