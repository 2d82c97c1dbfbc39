"""Read an inventory as Ansible does, and check it."""

from __future__ import annotations

import re
import shlex
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import ValidationError

from scaler.errors import InputError, ScalerError, all_mistakes
from scaler.gateways import dns
from scaler.gateways.inventory import (
    ansible,
    connections,
    groups,
    hosts,
    ignored,
    limits,
    power,
    sources,
    static,
    unused_files,
    variables,
)
from scaler.gateways.inventory.groups import GROUPS
from scaler.gateways.inventory.sources import OWN_FILE
from scaler.gateways.local import jinja, text
from scaler.gateways.local.places import inventory_of, passed_over
from scaler.gateways.timeouts import set_factor
from scaler.model import imported_images
from scaler.model.base import input_error
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster, Host, Settings
from scaler.model.names import canonical
from scaler.model.redaction import SECRETS
from scaler.model.summaries import FEW, host_list, shown

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    Variables = Mapping[str, Mapping[str, Any]]

_PATHS = {
    "pki_dir": "pki",
    "admin_kubeconfig": "admin.kubeconfig",
    "binaries_manifest": "binaries.sha256",
    "known_hosts": "known_hosts",
}
# What differs between hosts with the same mistake: the value that was given, any quoted text, numbers and addresses.
_VALUES = re.compile(r"\(given: .*|'[^']*'|\"[^\"]*\"|\S*\d\S*")
_WITH_PASSWORDS = ("containerd_proxy", "pools", "registries")
_OF_CLUSTER = Settings.model_fields.keys() - hosts.NAMES - hosts.OF_EACH_HOST
_REQUIRED = tuple(name for name, field in Settings.model_fields.items() if field.is_required() and name not in _PATHS)


class Inspected(NamedTuple):
    """What can be read of an inventory, even if it has mistakes.

    ``cluster`` is None if it has ``mistakes``, or if it belongs to another tool and lacks the variables ``missing``.
    ``ignored`` are the hosts that are not in ``groups``: they are in no known group, or have a mistake.
    """

    path: Path
    directory: Path
    groups: Mapping[str, Sequence[Host]]
    ignored: Sequence[ignored.IgnoredHost]
    warnings: Sequence[Finding]
    mistakes: Sequence[ScalerError]
    missing: Sequence[str] = ()
    cluster: Cluster | None = None

    @property
    def incomplete(self) -> InputError | None:
        """Return the error of commands that need the ``missing`` variables."""
        if not self.missing:
            return None
        address = next((shlex.quote(host.connection.address) for host in self.groups["masters"]), "ADDRESS")
        # scaler then ignores all variables of the cluster in other files.
        needed = "them" if len(self.missing) == len(_REQUIRED) else ", ".join(_REQUIRED)
        return InputError(
            f"{self.path} lacks the cluster's variables: {', '.join(self.missing)}",
            hint=f"put {needed} into {self.directory / OWN_FILE}; or write an inventory from the running cluster: "
            f"scaler adopt {address} --name NAME",
        )

    @property
    def errors(self) -> list[ScalerError]:
        """Return all reasons why there is no ``cluster``."""
        return [*self.mistakes, *filter(None, [self.incomplete])]


class _RawInventory(NamedTuple):
    """An inventory's files, and the variables of each host in a known group."""

    path: Path
    directory: Path
    hosts: Variables
    files: sources.Sources

    def place(self, variable: str, host: str) -> str:
        """Return where ``host`` gets ``variable`` from."""
        return self.files.place(variable, host) or str(self.path)


class _Template(NamedTuple):
    """A value with Jinja in ``variable``, and the ``hosts`` that have it."""

    variable: str
    hosts: list[str]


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
    found = inspect(place)
    if found.cluster is None:
        raise all_mistakes(found.errors)
    return found.cluster


def inspect(place: Path, directory: Path | None = None) -> Inspected:
    """Read as much as possible of the inventory ``place``; raises InputError if not even its hosts can be read.

    If ``place`` is a copy, ``directory`` is that of the original: relative paths start there.
    """
    path = inventory_of(place)
    if directory is None:
        directory = path if path.is_dir() else path.parent
    try:
        found = _inspect(path, directory)
        others = [sources.ignored_file(other, f"scaler reads only {path.name}") for other in passed_over(place)]
        return found._replace(warnings=[*others, *found.warnings])
    except OSError as e:
        raise InputError(f"{e.filename or path}: {e.strerror}") from e


def _inspect(path: Path, directory: Path) -> Inspected:
    files = sources.Sources(path, directory)
    kind = sources.kind_of(path)
    output = static.inventory(path, kind, files) or ansible.inventory(path, kind, files)
    limits.check_hosts(path, len(groups.members(output, "all")))
    names = groups.names(path, output)
    inside = {group: groups.members(output, names[group]) for group in GROUPS}
    # Other hosts, like a registry of kubeasz, do not concern scaler.
    given = {name: output["_meta"]["hostvars"].get(name, {}) for group in inside.values() for name in group}
    mistakes = _Mistakes(
        [] if inside["masters"] else [ignored.no_masters(path, output, ini=kind is sources.SourceKind.INI)]
    )
    written = {name for values in given.values() for name in values}
    if not given:
        written = {name for name in _REQUIRED if files.shared_place(name, "")}
    missing = [] if files.own is not None else [name for name in _REQUIRED if name not in written]
    # Other tools have a few variables with the same names, like cluster_name.
    foreign = names["masters"] != "masters" or len(missing) > len(_REQUIRED) / 2
    missing = missing if foreign else []
    found = _RawInventory(path, directory, given, files)
    used = _used_variables(found, mistakes, foreign=foreign, only_hosts=bool(missing))
    of_site = _site_balancers(found, output)
    inside["site_balancers"] = list(of_site)
    templates = _find_templates({**used, **of_site})
    found = found._replace(hosts=ansible.decrypt_variables(path, used))
    decrypted = {**found.hosts, **ansible.decrypt_variables(path, of_site)}
    SECRETS.learn_inventory(decrypted)
    built, wrong = _build_hosts(found._replace(hosts=_without_templated_hosts(decrypted, templates)))
    wrong += [jinja.error(found.place(each.variable, each.hosts[0]), name) for name, each in templates.items()]
    members = {group: tuple(built[name] for name in inside[group] if name in built) for group in inside}
    warnings = [*ignored.warnings(output, names, inside), *files.warnings, *unused_files.check(output, files)]
    by_group = {group: members[group] for group in GROUPS}
    inspected = Inspected(path, directory, by_group, ignored.hosts(output, built), warnings, mistakes, missing)
    if missing:
        # What scaler cannot use is no mistake in the inventory of another tool.
        unusable = [Finding.action("unusable-value", each.message, fix=each.hint or "correct it") for each in wrong]
        return inspected._replace(warnings=[*warnings, *unusable])
    mistakes += wrong
    if any(each.variable in Settings.model_fields for each in templates.values()):
        # The validation would report these values again, and quote them.
        return inspected
    cluster = _build_cluster(found, members, names, inside["masters"][0], mistakes) if inside["masters"] else None
    return (
        inspected._replace(cluster=cluster, groups={g: getattr(cluster, g) for g in GROUPS}) if cluster else inspected
    )


def _site_balancers(found: _RawInventory, output: Mapping[str, Any]) -> Variables:
    """Return the hosts that only ``worker_backends`` makes known, with the variables of their logins."""
    entries = next(iter(found.hosts.values()), {}).get("worker_backends")
    names: set[str] = set()
    # The validation of the settings reports a value of another shape.
    with suppress(TypeError, AttributeError):
        for entry in entries or ():
            names.update(map(canonical, entry.get("hosts", ())))
    if not names:
        return {}
    logins = {}
    for name in groups.members(output, "all"):
        if canonical(name) in names and name not in found.hosts:
            values = output["_meta"]["hostvars"].get(name, {})
            logins[name] = {key: value for key, value in values.items() if key in connections.NAMES}
    return logins


def _used_variables(found: _RawInventory, mistakes: _Mistakes, *, foreign: bool, only_hosts: bool) -> Variables:
    """Return the variables of each host that scaler uses.

    Unknown variables are ``mistakes``; among those of another tool, only typos of scaler's variables are.
    """
    cluster_wide, own_file = {*Settings.model_fields, *variables.types(), *power.NAMES}, found.directory / OWN_FILE
    known, own = {*cluster_wide, *hosts.NAMES, "kind"}, found.files.own or {}
    if found.files.own is not None:
        places = found.files.own_places
        if wrong := variables.unknown(own, cluster_wide):
            mistakes.append(variables.unknown_error({name: places[name] for name in wrong}, cluster_wide, own_file))
        known, foreign = set(hosts.NAMES), True
    users = {name: host for host, values in found.hosts.items() for name in values}
    if wrong := [*variables.typos(users, known - power.NAMES), *(() if foreign else variables.unknown(users, known))]:
        mistakes.append(
            variables.unknown_error({name: found.place(name, users[name]) for name in wrong}, known, own_file)
        )
    wanted = set(hosts.NAMES) if only_hosts else known
    own = {name: value for name, value in own.items() if name in cluster_wide}
    used = {host: own | {name: each[name] for name in each.keys() & wanted} for host, each in found.hosts.items()}
    return dict(power.from_pools(used))


def _find_templates(variables_by_host: Variables) -> dict[str, _Template]:
    """Return each value with Jinja by its full name, like kubelet_config.maxPods."""
    templates: dict[str, _Template] = {}
    # Hosts share the values of their groups. The cache keeps each value, so that no other gets its ID.
    searched: dict[tuple[str, int], tuple[object, list[str]]] = {}
    for host, values in variables_by_host.items():
        for variable, value in hosts.values_in_use(values).items():
            key = (variable, id(value))
            if key not in searched:
                searched[key] = (value, list(jinja.find(variable, value)))
            for name in searched[key][1]:
                templates.setdefault(name, _Template(variable, [])).hosts.append(host)
    return templates


def _without_templated_hosts(variables_by_host: Variables, templates: Mapping[str, _Template]) -> Variables:
    """Leave out the hosts with Jinja in a variable of their own: the validation would report it again, and quote it."""
    templated = {host for each in templates.values() if each.variable not in _OF_CLUSTER for host in each.hosts}
    return {host: values for host, values in variables_by_host.items() if host not in templated}


def _build_hosts(found: _RawInventory) -> tuple[dict[str, Host], list[InputError]]:
    """Return the hosts without a mistake, and the mistakes; one that many hosts share is reported once."""
    built = dict[str, Host]()
    # By the problem without its values, and by the whole problem: the hosts, and the hint.
    wrong, hints = dict[str, dict[str, list[str]]](), dict[str, str]()
    builder = hosts.Builder(found.path, found.directory)
    for name, values in found.hosts.items():
        try:
            built[name] = builder.build(name, values)
        except InputError as e:
            for line in e.message.splitlines():
                problem = line.removeprefix(f"{found.path}: host {name}: ")
                wrong.setdefault(_VALUES.sub("", problem), {}).setdefault(problem, []).append(name)
                hints.setdefault(problem, e.hint)
    mistakes = []
    for similar in wrong.values():
        (first, names), *others = similar.items()
        if len(others) < FEW:
            mistakes += [InputError(_with_place(found, each, similar[each]), hint=hints[each]) for each in similar]
        else:
            likewise = shown(host_list(name for _, several in others for name in several))
            mistakes.append(InputError(f"{_with_place(found, first, names)}; likewise: {likewise}", hint=hints[first]))
    return built, mistakes


def _with_place(found: _RawInventory, problem: str, names: Sequence[str]) -> str:
    """Return ``problem`` with the line of a group's variable that causes it, or else with the hosts that have it."""
    variable = problem.split(maxsplit=1)[0].rstrip(":").partition(".")[0]
    if place := found.files.shared_place(variable, names[0]):
        return f"{place}: {problem}"
    own = found.place(variable, names[0])
    where = own if len(names) == 1 and not own.startswith(f"{found.path}:") else found.path
    return f"{where}: host{'s' * (len(names) > 1)} {ignored.some(names)}: {problem}"


def _build_cluster(
    found: _RawInventory,
    members: Mapping[str, Collection[Host]],
    names: Mapping[str, str],
    master: str,
    mistakes: _Mistakes,
) -> Cluster | None:
    """Return the cluster with the settings of its first ``master``, unless there are ``mistakes``."""
    with mistakes.collected():
        _must_agree(found)
    with mistakes.collected():
        settings = _with_imported_images(_build_settings(found, master))
    if mistakes:
        return None
    set_factor(settings.timeout_factor)
    fields = {
        "directory": found.directory,
        "hosts_file": found.path,
        "hosts_digest": sources.digest(found.path),
        "group_names": {group: name for group, name in names.items() if name != group},
        "settings": settings,
    }
    try:
        return dns.resolve_all(Cluster.model_validate({**fields, **members}))
    except ValidationError as e:
        mistakes.append(input_error(str(found.path), e))
        return None


def _must_agree(found: _RawInventory) -> None:
    """Refuse a variable of the whole cluster that differs between hosts: only one of its values would be used."""
    first: dict[str, tuple[str, Any]] = {}
    for name, values in found.hosts.items():
        for variable in _OF_CLUSTER & values.keys():
            other, value = first.setdefault(variable, (name, values[variable]))
            if value != values[variable]:
                difference = f"is {values[variable]!r} for {name} and {value!r} for {other}"
                if variable in _WITH_PASSWORDS or _has_secret(variable, [value, values[variable]]):
                    difference = f"differs between {name} and {other}"
                raise InputError(
                    f"{found.place(variable, name)}: {variable} {difference}",
                    hint="it applies to the whole cluster: set it once, in group_vars/all.yml",
                )
    lacking = [name for name, values in found.hosts.items() if "registries" not in values]
    if "registries" in first and lacking:
        name, _ = first["registries"]
        raise InputError(
            f"{found.place('registries', name)}: registries is set for {name}, but not for {lacking[0]}",
            hint="set it in group_vars/all.yml: for the whole cluster, or in one of the pools",
        )


def _has_secret(variable: str, value: object) -> bool:
    return SECRETS.hide_variables({variable: value}) != {variable: value}


def _with_imported_images(settings: Settings) -> Settings:
    """Add the imported images in the manifest of binaries to ``images``; the store reports faults of that file."""
    try:
        lines = [line.strip() for line in text.read(settings.binaries_manifest).splitlines()]
    except (OSError, InputError):
        return settings
    imported = imported_images.among(line for line in lines if not line.startswith("#"))
    paths = [image.path() for image in imported.values() if image.path() not in settings.images]
    return settings.model_copy(update={"images": (*settings.images, *paths)}) if paths else settings


def _build_settings(found: _RawInventory, master: str) -> Settings:
    # A host without its own value gets the default, not the value of the master.
    unshared = {name for name in hosts.OF_EACH_HOST if any(name not in each for each in found.hosts.values())}
    directory, values = found.directory, {k: v for k, v in found.hosts[master].items() if k not in unshared}
    known = {name: values[name] for name in Settings.model_fields if name in values}
    for name, default in _PATHS.items():
        known[name] = directory / Path(str(known.get(name, default))).expanduser()
    for name in ("worker_model", "installer_inventory"):
        if given := known.pop(name, None):
            known[name] = directory / Path(str(given)).expanduser()
    for name in ("kube_apiserver_files", "etcd_files"):
        if isinstance(files := known.get(name), dict):
            known[name] = {path: directory / Path(str(file)).expanduser() for path, file in files.items()}
    manifests = known.get("network_manifests")
    if isinstance(manifests, list):
        known["network_manifests"] = [directory / Path(str(file)).expanduser() for file in manifests]
    try:
        return Settings.model_validate(known)
    except ValidationError as e:
        if found.files.own is not None:
            raise input_error(str(directory / OWN_FILE), e, places=found.files.own_places, model=Settings) from e
        places = {name: found.place(name, master) for name in values}
        raise input_error(str(directory / "group_vars" / "all.yml"), e, places=places, model=Settings) from e
