"""Read an inventory through Ansible, and check it."""

from __future__ import annotations

from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import ValidationError

from scaler.errors import InputError, all_mistakes
from scaler.gateways.inventory import ansible, connections, sources, variables
from scaler.gateways.inventory.groups import GROUPS, members, names
from scaler.gateways.places import inventory_of
from scaler.model.base import input_error
from scaler.model.inventory import Cluster, Host, Settings

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

_PLACE = ("pool", "failure_domain")
# kubeasz has the name of a host's Node in k8s_nodename, kubespray its address for Kubernetes in ip.
_NODE_NAME, _NODE_ADDRESS = "k8s_nodename", "ip"
_OWN = (*_PLACE, _NODE_NAME, _NODE_ADDRESS, "kind")
_PATHS = {
    "pki_dir": "pki",
    "admin_kubeconfig": "admin.kubeconfig",
    "binaries_manifest": "binaries.sha256",
    "known_hosts": "known_hosts",
}
# A file for scaler's variables beside an inventory whose group_vars belong to another tool.
OWN_FILE = "scaler.yml"


class _Read(NamedTuple):
    """The variables of each host that scaler knows, and the places of all variables in the files."""

    path: Path
    directory: Path
    roles: Mapping[str, str]
    hosts: Mapping[str, Mapping[str, Any]]
    files: sources.Sources


class _Mistakes(list[InputError]):
    """All mistakes in an inventory, to report them at once."""

    @contextmanager
    def collected(self) -> Iterator[None]:
        """Keep an InputError instead of raising it."""
        try:
            yield
        except InputError as e:
            self.append(e)


def read(place: Path) -> Cluster:
    """Read the inventory in the directory or file ``place``; raises InputError with every mistake and its path."""
    path = inventory_of(place)
    directory = path if path.is_dir() else path.parent
    kind = sources.kind_of(path)
    files = sources.Sources(path, kind, directory)
    output = ansible.inventory(path, kind, encrypted=files.encrypted)
    groups = names(path, output)
    roles = variables.types()
    inside = {group: members(output, groups[group]) for group in GROUPS}
    # Other hosts, like a registry of kubeasz, do not concern scaler.
    given = {name: output["_meta"]["hostvars"].get(name, {}) for group in inside.values() for name in group}
    mistakes = _Mistakes()
    found = _Read(path, directory, roles, _known(path, directory, given, files, roles, mistakes), files)
    hosts = dict[str, Host]()
    for name in found.hosts:
        with mistakes.collected():
            hosts[name] = _host(found, name)
    with mistakes.collected():
        _must_agree(found)
    with mistakes.collected():
        settings = _settings(found, found.hosts[inside["masters"][0]])
    if mistakes:
        raise all_mistakes(mistakes)
    try:
        return Cluster(
            directory=directory,
            hosts_file=path,
            hosts_digest=sources.digest(path),
            group_names={group: name for group, name in groups.items() if name != group},
            settings=settings,
            **{group: tuple(hosts[name] for name in inside[group]) for group in GROUPS},
        )
    except ValidationError as e:
        raise input_error(str(path), e) from e


def _known(
    path: Path,
    directory: Path,
    hostvars: Mapping[str, Mapping[str, Any]],
    files: sources.Sources,
    roles: Mapping[str, str],
    mistakes: _Mistakes,
) -> dict[str, dict[str, Any]]:
    """Return the variables of each host that scaler knows, decrypted; unknown ones are ``mistakes``."""
    cluster_wide, own_file = {*Settings.model_fields, *roles}, directory / OWN_FILE
    wanted = {*cluster_wide, *_OWN, *connections.NAMES}
    if own_file.is_file():
        own, places = sources.variables(own_file)
        if wrong := variables.unknown(own, cluster_wide):
            mistakes.append(variables.refused({name: places[name] for name in wrong}, cluster_wide, own_file))
            own = {name: value for name, value in own.items() if name not in wrong}
        wanted -= cluster_wide
    else:
        own = {}
        hosts = {name: host for host, values in hostvars.items() for name in variables.unknown(values, wanted)}
        if hosts:
            places = {name: files.places(host).get(name, f"{path}: host {host}") for name, host in hosts.items()}
            mistakes.append(variables.refused(places, wanted, own_file))
    known = {
        host: {name: value for name, value in values.items() if name in wanted} | own
        for host, values in hostvars.items()
    }
    return ansible.plain(path, known)


def _must_agree(found: _Read) -> None:
    """Refuse a variable of the whole cluster that differs between hosts: only one of its values would be used."""
    first: dict[str, tuple[str, Any]] = {}
    for name, values in found.hosts.items():
        for variable in Settings.model_fields.keys() & values.keys():
            other, value = first.setdefault(variable, (name, values[variable]))
            if value != values[variable]:
                place = found.files.places(name).get(variable, found.path)
                raise InputError(
                    f"{place}: {variable} is {values[variable]!r} for {name} and {value!r} for {other}",
                    hint="it applies to the whole cluster: set it once, in group_vars/all.yml",
                )


def _host(found: _Read, name: str) -> Host:
    values, where = found.hosts[name], f"{found.path}: host {name}"
    connection = connections.fields(where, name, values)
    if connection.get("key"):
        connection["key"] = (found.directory / Path(connection["key"]).expanduser()).resolve()
    address = values.get(_NODE_ADDRESS) or connection["address"]
    if address != connection["address"]:
        raise InputError(
            f"{where}: ip is {address}, and the address for SSH is {connection['address']}",
            hint=f"scaler uses one address for both: set ansible_host: {address}, and ssh_jump if it is not reachable",
        )
    own = variables.checked(where, values, found.roles, set(Settings.model_fields))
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


def _settings(found: _Read, values: Mapping[str, Any]) -> Settings:
    directory = found.directory
    known = {name: values[name] for name in Settings.model_fields if name in values}
    for name, default in _PATHS.items():
        known[name] = directory / Path(str(known.get(name, default))).expanduser()
    if model := known.pop("worker_model", None):
        known["worker_model"] = directory / Path(str(model)).expanduser()
    files = known.get("kube_apiserver_files")
    if isinstance(files, dict):
        known["kube_apiserver_files"] = {path: directory / Path(str(file)).expanduser() for path, file in files.items()}
    manifests = known.get("network_manifests")
    if isinstance(manifests, list):
        known["network_manifests"] = [directory / Path(str(file)).expanduser() for file in manifests]
    own = directory / OWN_FILE
    try:
        return Settings.model_validate(known)
    except ValidationError as e:
        places = sources.variables(own)[1] if own.is_file() else found.files.places()
        where = own if own.is_file() else directory / "group_vars" / "all.yml"
        raise input_error(str(where), e, places=places, model=Settings) from e
