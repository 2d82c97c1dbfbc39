"""Make a cluster of what Ansible reads in an inventory, and check it."""

from __future__ import annotations

import re
import shlex
from collections.abc import Mapping
from difflib import get_close_matches
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from pydantic import ValidationError

from scaler.clients import dns
from scaler.clients.local import text
from scaler.clients.local.places import inventory_of, own_file, passed_over
from scaler.clients.timeouts import set_factor
from scaler.errors import InputError, ScalerError, all_mistakes
from scaler.inventory import ansible, groups, host_values, hosts, ignored, scopes, sources
from scaler.inventory.ansible import ReadOptions
from scaler.inventory.groups import GROUPS
from scaler.inventory.selection import PATHS, REQUIRED
from scaler.model import imported_images
from scaler.model.base import input_error
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster, Host, Settings
from scaler.model.redaction.known import SECRETS
from scaler.model.summaries import FEW, host_list, shown
lazy from scaler.inventory.sources import Sources

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.inventory.ansible import RawInventory

    Variables = Mapping[str, Mapping[str, Any]]

# What differs between hosts with the same mistake: the value that was given, any quoted text, numbers and addresses.
_VALUES = re.compile(r"\(given: .*|'[^']*'|\"[^\"]*\"|\S*\d\S*")
_SHOWN = 10
_FIX = "rename or delete what is not used"


class Inspected(NamedTuple):
    """What can be read of an inventory, even if it has mistakes.

    ``cluster`` is None if it has ``mistakes``, or if it belongs to other playbooks and lacks the variables ``missing``.
    ``ignored`` are the hosts that are not in ``groups``: they are in no known group, or have a mistake. While
    variables are missing, the mistakes of hosts only make them ``unusable``.
    """

    path: Path
    directory: Path
    groups: Mapping[str, Sequence[Host]]
    ignored: Sequence[ignored.IgnoredHost]
    warnings: Sequence[Finding]
    mistakes: Sequence[ScalerError]
    raw: RawInventory
    cluster: Cluster | None = None
    unusable: Sequence[InputError] = ()

    @property
    def missing(self) -> Sequence[str]:
        """Return the required variables that a team's inventory lacks."""
        return self.raw.selection.missing

    @property
    def incomplete(self) -> InputError | None:
        """Return the error of commands that need the ``missing`` variables."""
        if not self.missing:
            return None
        # scaler then ignores all variables of the cluster in other files.
        needed = "them" if len(self.missing) == len(REQUIRED) else ", ".join(REQUIRED)
        master = "" if self.groups["masters"] else " MASTER"
        return InputError(
            f"{self.path} lacks the cluster's variables: {', '.join(self.missing)}",
            hint=f"put {needed} into {own_file(self.directory)}; or read them from the running cluster: "
            f"scaler adopt{master} --cluster {shlex.quote(str(self.path))}",
        )

    @property
    def errors(self) -> list[ScalerError]:
        """Return all reasons why there is no ``cluster``."""
        return [*self.mistakes, *filter(None, [self.incomplete])]

    def must_be_valid(self) -> Cluster:
        """Return the cluster; raises InputError with every mistake and its path."""
        if self.cluster is None:
            raise all_mistakes(self.errors)
        return self.cluster


def read(place: Path) -> Cluster:
    """Read the inventory in the directory or file ``place``; raises InputError with every mistake and its path."""
    return inspect(place).must_be_valid()


def inspect(place: Path, options: ReadOptions | None = None) -> Inspected:
    """Read as much as possible of the inventory ``place``; raises InputError if not even its hosts can be read."""
    options = options or ReadOptions()
    path = place if options.whole_directory else inventory_of(place)
    try:
        files = sources.Sources(path, path if path.is_dir() else path.parent, options.texts)
        files.must_own_its_file()
        found = _inspect(ansible.read(files, options))
        others = [
            sources.ignored_file(other, f"scaler reads only {path.name}")
            for other in passed_over(place)
            if path != place
        ]
        return found._replace(warnings=[*others, *found.warnings])
    except OSError as e:
        raise InputError(f"{e.filename or path}: {e.strerror}") from e


def _inspect(found: RawInventory) -> Inspected:
    files, output, chosen = found.files, found.evaluated.groups, found.selection
    mistakes = list(chosen.mistakes)
    if not found.members["masters"]:
        mistakes.insert(0, ignored.no_masters(files.path, output, ini=sources.SourceKind.INI in files.kinds.values()))
    mistakes += files.layout.missing_groups(output, files.own_file)
    failed = host_values.evaluation_errors(found)
    by_host, as_workers = host_values.complete(found)
    SECRETS.learn_inventory(by_host)
    SECRETS.learn_inventory(as_workers)
    built, invalid = _build_hosts(found, by_host, as_workers)
    wrong = list(map(found.evaluated.without_secrets, invalid))
    members = {group: tuple(built[name] for name in names if name in built) for group, names in found.members.items()}
    warnings = [
        *ignored.warnings(output, found.group_names, found.members, is_mapped=bool(files.layout.file)),
        *ignored.become_warnings(by_host),
        *chosen.warnings,
        *files.warnings,
        *files.layout.missing_hosts(groups.members(output, "all"), files.own_file),
        *check_unused_files(output, files),
    ]
    by_group = {group: members[group] for group in GROUPS}
    others = ignored.hosts(output, found.evaluated.addresses, built)
    inspected = Inspected(files.path, files.directory, by_group, others, warnings, mistakes, found)
    if chosen.missing:
        # What scaler cannot use is no mistake in the inventory of another tool.
        problems = [*failed, *wrong]
        warnings += [Finding.action("unusable-value", e.message, fix=e.hint or "correct it") for e in problems]
        return inspected._replace(unusable=problems)
    mistakes += [*failed, *wrong]
    # The validation would report a variable without a value again.
    if failed or not found.members["masters"]:
        return inspected
    mistakes += map(found.evaluated.without_secrets, scopes.conflicts(found))
    try:
        settings = _with_imported_images(_build_settings(found, by_host))
        cluster = None if mistakes else _build_cluster(found, settings, members, others)
    except InputError as e:
        mistakes.append(found.evaluated.without_secrets(e))
        return inspected
    if cluster is None:
        return inspected
    return inspected._replace(cluster=cluster, groups={group: getattr(cluster, group) for group in GROUPS})


def _build_hosts(
    found: RawInventory, by_host: Variables, as_workers: Variables
) -> tuple[dict[str, Host], list[InputError]]:
    """Return the hosts without a mistake, and the mistakes; one that many hosts share is reported once."""
    built = dict[str, Host]()
    # By the problem without its values, and by the whole problem: the hosts, and the hint.
    wrong, hints = dict[str, dict[str, list[str]]](), dict[str, str]()
    builder = hosts.Builder(found.files.path, found.files.directory)
    for name, values in by_host.items():
        errors = found.values.errors.get(name, {})
        if errors and not errors.keys().isdisjoint(hosts.NEEDED):
            continue
        try:
            built[name] = builder.build_spare(name, values, as_workers.get(name, values), errors)
        except InputError as e:
            for line in e.message.splitlines():
                problem = line.removeprefix(f"{found.files.path}: host {name}: ")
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


def _with_place(found: RawInventory, problem: str, names: Sequence[str]) -> str:
    """Return ``problem`` with the line of a group's variable that causes it, or else with the hosts that have it."""
    variable, path = problem.split(maxsplit=1)[0].rstrip(":").partition(".")[0], found.files.path
    if place := found.files.shared_place(variable, names[0]) or found.other_place(variable):
        return f"{place}: {problem}"
    own = found.place(variable, names[0])
    where = own if len(names) == 1 and not own.startswith(f"{path}:") else path
    return f"{where}: host{'s' * (len(names) > 1)} {ignored.some(names)}: {problem}"


def _build_cluster(
    found: RawInventory,
    settings: Settings,
    members: Mapping[str, Collection[Host]],
    others: Sequence[ignored.IgnoredHost],
) -> Cluster:
    set_factor(settings.timeout_factor)
    fields = {
        "directory": found.files.directory,
        "hosts_file": found.files.path,
        "hosts_digest": sources.digest(found.files.path),
        "group_names": {group: name for group, name in found.group_names.items() if name != group},
        "settings": settings,
        "other_hosts": tuple(host.name for host in others),
        "variable_names": hosts.SYNONYMS.intersection(found.selection.places),
        "has_templates": found.evaluated.has_templates,
    }
    try:
        return dns.resolve_all(Cluster.model_validate({**fields, **members}))
    except ValidationError as e:
        raise input_error(str(found.files.path), e) from e


def _with_imported_images(settings: Settings) -> Settings:
    """Add the imported images in the manifest of binaries to ``images``; the store reports faults of that file."""
    try:
        lines = [line.strip() for line in text.read(settings.binaries_manifest).splitlines()]
    except OSError, InputError:
        return settings
    imported = imported_images.among(line for line in lines if not line.startswith("#"))
    paths = [image.path() for image in imported.values() if image.path() not in settings.images]
    return settings.model_copy(update={"images": (*settings.images, *paths)}) if paths else settings


def _build_settings(found: RawInventory, by_host: Variables) -> Settings:
    directory, master = found.files.directory, found.members["masters"][0]
    first = scopes.cluster_values(by_host)
    # A host without its own value gets the default, not the value of the master.
    shared = {name for name in hosts.OF_EACH_HOST if all(name in values for values in by_host.values())}
    first |= {name: (master, by_host[master][name]) for name in {*shared, "kubernetes_arch"} & by_host[master].keys()}
    known = {name: value for name, (_, value) in first.items()}
    for name, default in PATHS.items():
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
        places = {name: found.place(name, host) for name, (host, _) in first.items()} | found.files.own_places
        home = directory / "group_vars" / "all.yml" if found.files.own is None else found.files.own_file
        raise input_error(str(home), e, places=places, model=Settings) from e


def check_unused_files(inventory: Mapping[str, Any], files: Sources) -> Iterator[Finding]:
    """Yield the warnings; raises the mistake in a file whose owner only Ansible's output ``inventory`` shows."""
    owners = {
        "group_vars": {*groups.GROUPS, *inventory},
        "host_vars": {"localhost", *groups.members(inventory, "all")},
    }
    unused = []
    for path, name in files.unmatched.items():
        if name in owners[path.parent.name]:
            if path in files.deferred:
                raise files.deferred[path]
        # The files of the working directory may be for other inventories.
        elif path.parents[1] == files.directories[0]:
            unused.append((path, name))
    for path, name in unused[:_SHOWN]:
        kind = path.parent.name.removesuffix("_vars")
        message = f"{path} is ignored: the inventory has no {kind} '{name}'"
        yield Finding.action("file-without-owner", message, fix=_suggestion(path, name, owners) or _FIX)
    if len(unused) > _SHOWN:
        message = f"{len(unused) - _SHOWN} more files in group_vars and host_vars belong to no group or host"
        yield Finding.action("file-without-owner", message, fix=_FIX)


def _suggestion(path: Path, name: str, owners: Mapping[str, set[str]]) -> str:
    directory = next((each for each, names in owners.items() if name in names), path.parent.name)
    near = get_close_matches(name.lower(), owners[directory], n=1)
    return f"did you mean {directory}/{near[0]}{'' if path.is_dir() else '.yml'}?" if near else ""
