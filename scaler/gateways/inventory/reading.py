"""Read an inventory through Ansible, and check it."""

from __future__ import annotations

from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import ValidationError

from scaler.errors import InputError, all_mistakes
from scaler.gateways.inventory import ansible, hosts, sources, variables
from scaler.gateways.inventory.groups import GROUPS, members, names
from scaler.gateways.places import inventory_of
from scaler.model.base import input_error
from scaler.model.inventory import Cluster, Host, Settings

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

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
    found = _Read(path, directory, _known(path, directory, given, files, roles, mistakes), files)
    by_name = dict[str, Host]()
    for name, values in found.hosts.items():
        with mistakes.collected():
            by_name[name] = hosts.build(path, directory, name, values)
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
            **{group: tuple(by_name[name] for name in inside[group]) for group in GROUPS},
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
    wanted = {*cluster_wide, *hosts.NAMES, "kind"}
    if own_file.is_file():
        own, places = sources.variables(own_file)
        if wrong := variables.unknown(own, cluster_wide):
            mistakes.append(variables.refused({name: places[name] for name in wrong}, cluster_wide, own_file))
            own = {name: value for name, value in own.items() if name not in wrong}
        wanted -= cluster_wide
    else:
        own = {}
        users = {name: host for host, values in hostvars.items() for name in variables.unknown(values, wanted)}
        if users:
            places = {name: files.places(host).get(name, f"{path}: host {host}") for name, host in users.items()}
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
