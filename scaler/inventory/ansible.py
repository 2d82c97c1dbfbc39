"""Get from Ansible the hosts of scaler's groups, and those of their variables that scaler uses."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.clients.ansible_reader.client import READERS
from scaler.clients.ansible_reader.evaluated import Evaluated, InventorySource
from scaler.clients.local import places
from scaler.inventory import connections, groups, hosts, ignored, limits, power, selection
from scaler.inventory.groups import GROUPS
from scaler.inventory.sources import SourceKind
from scaler.model.names import canonical

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence
    from pathlib import Path

    from scaler.clients.ansible_reader.client import AnsibleFork
    from scaler.clients.ansible_reader.evaluated import HostVariables
    from scaler.inventory.selection import Selection
    from scaler.inventory.sources import Sources

_PLUGINS = {SourceKind.YAML: "yaml", SourceKind.INI: "ini", SourceKind.PROGRAM: "script"}


class ReadOptions(NamedTuple):
    """How to read an inventory.

    ``texts`` replace the content of files. With ``only``, no other workers and hosts on standby are evaluated.
    ``without_vault`` skips what no password decrypts. ``every_host`` makes all hosts count as workers. ``login``
    has variables for the hosts that lack them. With ``whole_directory``, no file of a directory is preferred.
    """

    texts: Mapping[Path, str] | None = None
    only: Collection[str] | None = None
    without_vault: bool = False
    every_host: bool = False
    whole_directory: bool = False
    login: Mapping[str, Any] | None = None


class RawInventory(NamedTuple):
    """What Ansible has returned. ``members`` has the hosts of scaler's groups, which it has under ``group_names``.

    ``as_workers`` has the variables that describe a host on standby once it is a worker.
    """

    files: Sources
    evaluated: Evaluated
    group_names: dict[str, str]
    members: dict[str, list[str]]
    selection: Selection
    values: HostVariables
    as_workers: dict[str, dict[str, Any]]
    configured: dict[str, tuple[Any, str]]

    def place(self, variable: str, host: str) -> str:
        """Return where ``host`` gets ``variable`` from."""
        return self.files.place(variable, host) or self.other_place(variable) or str(self.files.path)

    def other_place(self, variable: str) -> str:
        """Return the place of a variable in an encrypted file or in ansible.cfg; empty for any other."""
        if variable in self.selection.places:
            place = self.selection.places[variable][1]
            return place if place.rpartition(":")[0] in map(str, self.files.encrypted) else ""
        return self.configured[variable][1] if variable in self.configured else ""


def read(files: Sources, options: ReadOptions) -> RawInventory:
    """Return the inventory of ``files``; raises InputError if Ansible cannot read it."""
    READERS.directory = places.project_directory(files.directory)
    found: RawInventory = READERS.read(files.path, lambda reader: _read(reader, files, options))
    return found


def _read(reader: AnsibleFork, files: Sources, options: ReadOptions) -> RawInventory:
    plugins = {str(file.absolute()): _PLUGINS[kind] for file, kind in files.kinds.items() if kind in _PLUGINS}
    own_file = files.own_file if files.own is not None else None
    playbooks = files.directories[-1]
    source = InventorySource(
        str(files.path.absolute()), playbooks, plugins, own_file, files.texts, options.without_vault
    )
    evaluated = Evaluated(reader, source)
    everyone = groups.members(evaluated.groups, "all")
    limits.check_hosts(files.path, len(everyone))
    group_names, members = groups.of_cluster(files.path, evaluated.groups, files.layout.groups)
    if options.every_host:
        members["workers"] = everyone
    if options.only is not None:
        members |= {
            group: [name for name in members[group] if name in options.only] for group in ("workers", "standby")
        }
    # Other hosts, like a registry of kubeasz, do not concern scaler.
    names = list(dict.fromkeys(name for group in GROUPS for name in members[group]))
    chosen = selection.choose(files, evaluated, names, group_names)
    values = evaluated.values(names, _with_synonyms(chosen.wanted - power.DETAILS), chosen.own)
    _add_power(evaluated, values, chosen)
    as_workers = _as_workers(evaluated, members["standby"], group_names["workers"], chosen)
    members["site_balancers"] = _site_balancers(values, everyone)
    _add(values, evaluated.values(members["site_balancers"], _with_synonyms(connections.NAMES)))
    evaluated.learn_encrypted_files()
    login = options.login or files.layout.login
    configured = evaluated.configured_login() | {name: (value, str(files.own_file)) for name, value in login.items()}
    return RawInventory(files, evaluated, group_names, members, chosen, values, as_workers, configured)


def _with_synonyms(names: Iterable[str]) -> list[Sequence[str]]:
    """Return each of ``names`` with those that mean the same, and the become variables that scaler warns of."""
    synonyms = {name: each for each in connections.VARIABLES.values() for name in each}
    return list({synonyms.get(name, (name,)) for name in (*names, *ignored.BECOME_VARIABLES)})


def _add(values: HostVariables, more: HostVariables) -> None:
    for host, found in more.by_host.items():
        values.by_host.setdefault(host, {}).update(found)
    for host, errors in more.errors.items():
        values.errors.setdefault(host, {}).update(errors)


def _add_power(evaluated: Evaluated, values: HostVariables, chosen: Selection) -> None:
    """Evaluate the details only for hosts with a driver: other tools have variables like power_password too."""
    if power.DETAILS.isdisjoint(chosen.places):
        return
    pools = next((each["pools"] for each in values.by_host.values() if "pools" in each), None)
    powered = [host for host, each in values.by_host.items() if power.has_driver(each, pools)]
    _add(values, evaluated.values(powered, [[name] for name in power.DETAILS]))


def _as_workers(
    evaluated: Evaluated, standby: Sequence[str], workers: str, chosen: Selection
) -> dict[str, dict[str, Any]]:
    """Return the variables of the hosts on ``standby`` in the groups that they came from, or else in ``workers``."""
    left = evaluated.values(standby, [[groups.STANDBY_FROM]]).by_host
    joining = {host: groups.split(left[host].get(groups.STANDBY_FROM)) or [workers] for host in standby}
    names = set(hosts.NAMES) - hosts.MARKS - (set() if "power" in chosen.places else power.NAMES)
    return evaluated.values(standby, _with_synonyms(names), joining=joining).by_host


def _site_balancers(values: HostVariables, everyone: Iterable[str]) -> list[str]:
    """Return the hosts that only ``worker_backends`` makes known."""
    entries = next((each["worker_backends"] for each in values.by_host.values() if "worker_backends" in each), None)
    names: set[str] = set()
    # The validation of the settings reports a value of another shape.
    with suppress(TypeError, AttributeError):
        for entry in entries or ():
            names.update(map(canonical, entry.get("hosts", ())))
    return [name for name in everyone if canonical(name) in names and name not in values.by_host] if names else []
