"""Make a host from its variables in the inventory."""

from __future__ import annotations

from contextlib import suppress
from functools import cache
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError

from scaler.clients.local.ssh_arguments import local_file
from scaler.errors import InputError
from scaler.inventory import connections, ignored, power, variables
from scaler.model.base import input_error
from scaler.model.endpoints import is_loopback
from scaler.model.inventory import Host, Settings
from scaler.model.machine_pools import NodeVariables
from scaler.model.names import canonical

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping
    from pathlib import Path

_PLACE = ("pool", "failure_domain")
MARKS = frozenset({"node_labels", "node_taints"})
# kubeasz has the name of a host's Node in k8s_nodename, kubespray its address in the cluster in ip.
_NODE_NAME, _NODE_IP = ("node_name", "k8s_nodename"), ("node_ip", "ip")
_ARCH, _NODE_IP6 = "kubernetes_arch", "node_ip6"
# Variables of the cluster that may differ between hosts.
OF_EACH_HOST = frozenset({"cgroup_driver"})
# The variables that describe one host, even where the cluster's variables are in a file of their own.
NAMES = (*_PLACE, *MARKS, *_NODE_NAME, *_NODE_IP, _NODE_IP6, _ARCH, *connections.NAMES, *power.NAMES)
# Even a host on standby needs these. A member whose node_ip cannot be evaluated has the address of its Node.
NEEDED = frozenset({*_NODE_NAME, *connections.VARIABLES["address"]})
MAY_FAIL = frozenset({*_NODE_IP, *ignored.BECOME_VARIABLES})
# Where an inventory uses one of these, scaler has to write it too.
SYNONYMS = frozenset({"node_name", *(name for names in connections.VARIABLES.values() for name in names[1:])})
_VARIABLES = {"arch": _ARCH, **connections.USUAL_NAMES}


class Builder:
    """Builds the hosts of the inventory ``path``; files in their variables are relative to ``directory``."""

    def __init__(self, path: Path, directory: Path) -> None:
        self._path, self._directory = path, directory
        # Thousands of hosts differ only in their names and addresses; the rest is checked once.
        self._shared: dict[str, dict[str, Any]] = {}

    def build_spare(
        self, name: str, values: Mapping[str, Any], as_worker: Mapping[str, Any], failed: Collection[str]
    ) -> Host:
        """Return host ``name`` with the variables that it has ``as_worker``, if those are valid already."""
        if as_worker is not values and as_worker != values:
            with suppress(InputError):
                has_other_login = any(as_worker.get(each) != values.get(each) for each in connections.NAMES)
                return self.build(name, as_worker, failed).model_copy(update={"has_workers_login": has_other_login})
        return self.build(name, values, failed)

    def build(self, name: str, values: Mapping[str, Any], failed: Collection[str] = ()) -> Host:
        """Return host ``name`` with the variables ``values``; those that have ``failed`` could not be evaluated."""
        where = f"{self._path}: host {name}"
        others = {variable: values[variable] for variable in values.keys() & _shared_variables()}
        shared = self._shared.get(key := repr(others)) or self._shared.setdefault(key, self._fields(where, others))
        node = canonical(str(next(filter(None, map(values.get, _NODE_NAME)), name)))
        fields = {
            **shared,
            "name": node,
            "listed_as": "" if node == name else name,
            "connection": {**shared["connection"], "address": connections.address(where, name, values)},
            **_node_ip(where, values, failed),
            _NODE_IP6: values.get(_NODE_IP6) or None,
            "power": power.build(where, values, self._directory) if "power" in values else None,
        }
        return validate(where, fields, {**_VARIABLES, "node_ip": "node_ip" if "node_ip" in values else "ip"})

    def _fields(self, where: str, values: Mapping[str, Any]) -> dict[str, Any]:
        connection = connections.fields(where, values, self._directory)
        if connection.get("key"):
            connection["key"] = local_file(str(connection["key"]), self._directory).resolve()
        _check_node_variables(where, values)
        return {
            "connection": connection,
            "variables": variables.validate(
                where, values, variables.types(), {*Settings.model_fields, *NAMES} - OF_EACH_HOST
            ),
            "arch": values.get(_ARCH) or Settings.model_fields[_ARCH].default,
            **{field: values[field] for field in _PLACE if field in values},
            **{field: values[field] for field in MARKS if values.get(field)},
        }


def _check_node_variables(where: str, values: Mapping[str, Any]) -> None:
    given = {name: values[name] for name in ("containerd_config", "worker_files") if isinstance(values.get(name), dict)}
    try:
        NodeVariables.model_validate(given)
    except ValidationError as e:
        raise input_error(where, e, names={"[key]": ""}) from e


@cache
def _shared_variables() -> set[str]:
    """Return the variables that a Host keeps, without those that say which machine it is."""
    own = {*_NODE_NAME, *_NODE_IP, _NODE_IP6, *connections.VARIABLES["address"], *power.NAMES}
    return {*NAMES, *OF_EACH_HOST, *variables.types().keys() - Settings.model_fields.keys()} - own


def validate(where: str, fields: Mapping[str, Any], names: Mapping[str, str]) -> Host:
    """Return the host with ``fields``; errors have the ``names`` under which the operator gave them."""
    try:
        host = Host.model_validate(fields)
    except ValidationError as e:
        raise input_error(where, e, names={**names, "connection": ""}) from e
    if is_loopback(host.address):
        raise InputError(
            f"{where}: {names['address']}: is not the address of a host, but a loopback address ({host.address})",
            hint="if SSH goes through a forwarded port, give the host's address in the cluster as its node_ip",
        )
    return host


def _node_ip(where: str, values: Mapping[str, Any], failed: Collection[str]) -> dict[str, Any]:
    """Return the fields of a host for its address in the cluster, if that is not the one for SSH."""
    connections.must_have_values(where, _NODE_IP, values)
    same = {"", str(values.get("ansible_host", ""))}
    given = {name: values[name] for name in _NODE_IP if name in values and str(values[name]) not in same}
    for name in _NODE_IP:
        if name in failed:
            return {"unresolved": f"its {name} cannot be evaluated without Ansible's facts"}
    if len(set(map(str, given.values()))) > 1:
        raise InputError(f"{where}: node_ip is {given['node_ip']}, but ip is {given['ip']}", hint="keep one of them")
    return {"node_ip": next(iter(given.values()), None)}
