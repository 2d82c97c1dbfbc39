"""Move hosts between the groups of an inventory; only their lines change."""

from __future__ import annotations

import hashlib
import os
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from yaml import YAMLError

from scaler.errors import InputError
from scaler.gateways.inventory import connections
from scaler.gateways.inventory.folding import Folded
from scaler.gateways.inventory.groups import GROUPS
from scaler.gateways.inventory.ini_file import IniFile
from scaler.gateways.inventory.sources import SourceKind, Sources, digest, kind_of
from scaler.gateways.inventory.yaml_file import YamlFile
from scaler.gateways.local.files import replace
from scaler.plan.standby import natural_key

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

    from scaler.gateways.inventory.yaml_file import Place
    from scaler.model.inventory import Cluster, Host

    File = YamlFile | IniFile
    # The groups of each moved host after the change.
    Wanted = Mapping[str, set[str]]
    # Returns the name and more variables for a host that is not in the file yet.
    NewEntry = Callable[[Host], tuple[str, Mapping[str, Any]]]


def move(
    cluster: Cluster, hosts: Iterable[Host], group: str, *, write: bool = True, entry: NewEntry | None = None
) -> str:
    """Move ``hosts`` from standby, or a new master from the workers, to ``group``; return the new digest.

    If etcd is stacked (runs on the masters), a new master is also added to the group etcd. Raises InputError if the
    file was changed since it was read, or if a host is on standby there without being written by its own name.
    ``entry`` is for the inventory of another tool. Without ``write``, only check the change.
    """
    hosts, known = list(hosts), cluster.hosts()
    groups = [group, "etcd"] if group == "masters" and cluster.has_stacked_etcd else [group]
    groups += ["loadbalancers"] if group == "masters" and cluster.settings.masters_are_loadbalancers else []
    masters, workers, standby = map(cluster.group_name, ("masters", "workers", "standby"))

    usual = _usual_connection(known.values())

    def new_entry(host: Host) -> tuple[str, dict[str, Any]]:
        name, more = entry(host) if entry and host.name not in known else (host.listed_as or host.name, {})
        way = {} if host.name in known else _way_variables(cluster, host)
        return name, {**_variables(host, usual), **way, **more}

    entries = [new_entry(host) for host in hosts]

    def change(file: File, original: File) -> Wanted:
        wanted = {}
        for host, (name, variables) in zip(hosts, entries, strict=True):
            promoted = group == "masters" and workers in file.groups_of(name) and masters not in file.groups_of(name)
            _is_written(cluster, file, original, host, ["standby", "workers"] if promoted else ["standby"])
            if promoted:
                _part(file, name, {workers}, {workers, standby}, _place(cluster, file, "standby"))
            places = [_place(cluster, file, each) for each in groups]
            # A group with the child group masters gets the hosts from there.
            places[1:] = [place for place in places[1:] if masters not in file.keys((*place[:-1], "children"))]
            wanted[name] = file.groups_of(name) - {standby} | {place[-2] for place in places}
            _join(file, name, variables, places, standby)
            if group == "workers" and (pool := _new_pool(cluster, host, known.get(host.name))):
                file.set_variable(places[0], name, "pool", pool)
        return wanted

    if all(host.name in _names(cluster, each) for host in hosts for each in groups) and not _editable(cluster):
        return cluster.hosts_digest
    names, named = ", ".join(host.name for host in hosts), cluster.group_name(group)
    by_hand = f"the hosts joined; put them under '{named}' by hand" if write else "nothing was changed"
    first = f"put {names} under '{named}' there, then run the same command"
    return _edit(cluster, {name for name, _ in entries}, change, by_hand, first, write=write)


def _new_pool(cluster: Cluster, host: Host, listed: Host | None) -> str | None:
    """Return the pool of ``host``, unless the inventory, which has it as ``listed``, gives it one already."""
    if host.pool is None or (listed and listed.pool):
        return None
    # A resumed run has the pool from its journal.
    if host.pool not in cluster.settings.pools:
        raise InputError(
            f"{host.name}: cluster {cluster.name} has no pool {host.pool}", hint="add it to 'pools' in the inventory"
        )
    return host.pool


def leave(
    cluster: Cluster, existing: Iterable[Host], lost: Iterable[Host], groups: Iterable[str], *, write: bool = True
) -> str:
    """Remove hosts from ``groups``; return the new digest. Without ``write``, only check the change.

    A host of ``existing`` that is in no other group moves to standby with its variables. A host of ``lost`` is
    permanently lost and is removed from all groups. Raises InputError if the file was changed since it was read, or if
    a host is not written there by its own name.
    """
    existing, lost, left = list(existing), list(lost), set(groups)
    own = {cluster.group_name(group) for group in GROUPS}
    leaving = {cluster.group_name(group) for group in left}
    standby = cluster.group_name("standby")

    def change(file: File, original: File) -> Wanted:
        wanted: dict[str, set[str]] = {}
        for host in existing:
            if _is_written(cluster, file, original, host, left):
                name = host.listed_as or host.name
                stays = file.groups_of(name) - leaving
                wanted[name] = stays if stays & own else stays | {standby}
                _part(file, name, leaving, own, _place(cluster, file, "standby"))
        for host in lost:
            if _is_written(cluster, file, original, host, GROUPS):
                wanted[host.listed_as or host.name] = set()
                _drop(file, host.listed_as or host.name)
        return wanted

    there = {name for group in (GROUPS if lost else left) for name in _names(cluster, group)}
    if not there & {host.name for host in (*existing, *lost)} and not _editable(cluster):
        return cluster.hosts_digest
    by_hand = "the hosts have left; take them out of their groups by hand" if write else "nothing was changed"
    first = "move its hosts into a hosts.yml: ansible-inventory --list --yaml --export prints them in that format"
    if left == {"workers"} and existing:
        names = ", ".join(host.name for host in existing)
        first = f"move {names} from '{cluster.group_name('workers')}' to '{standby}' there, then run the same command"
    return _edit(
        cluster, {host.listed_as or host.name for host in (*existing, *lost)}, change, by_hand, first, write=write
    )


def _editable(cluster: Cluster) -> bool:
    return kind_of(cluster.hosts_file) in {SourceKind.YAML, SourceKind.INI}


def _edit(
    cluster: Cluster,
    names: Collection[str],
    change: Callable[[File, File], Wanted],
    by_hand: str,
    first: str,
    *,
    write: bool,
) -> str:
    """Write the file if ``change`` puts the hosts ``names`` into the groups that it returns, and changes nothing else.

    ``change`` gets the file to edit, which lacks most other hosts, and the original.
    ``first`` is what to do before the change of the cluster if scaler cannot edit this kind of inventory.
    """
    path = cluster.hosts_file
    if digest(path) != cluster.hosts_digest:
        raise InputError(
            f"{path} was changed during this run; it is left as it is",
            hint=f"{by_hand}, or run the same command again",
        )
    kind = kind_of(path)
    if kind not in {SourceKind.YAML, SourceKind.INI}:
        raise InputError(f"{path} is {kind.value}, which scaler cannot edit", hint=first)
    if not os.access(path.resolve().parent, os.W_OK):
        raise InputError(f"{path.resolve().parent} is not writable, so {path.name} cannot be changed", hint=by_hand)
    parse = YamlFile if kind is SourceKind.YAML else IniFile
    old, folded = _fold(parse, path.read_bytes().decode(), frozenset(names))
    try:
        short = parse(folded.text)
        wanted = change(short, old)
        unfolded = _unfold(old, folded, str(short), frozenset(names), frozenset(wanted))
    except YAMLError as e:
        raise _unsafe_edit_error(path, by_hand) from e
    if unfolded is None:
        raise _unsafe_edit_error(path, by_hand)
    edited, folded_again = unfolded
    before, after = parse(folded.text), parse(folded_again)
    for name, groups in wanted.items():
        known = before.variables(name)
        if after.groups_of(name) != groups or (groups and known and not _are_kept(known, after.variables(name))):
            raise _unsafe_edit_error(path, by_hand)
    if write:
        replace(path, edited)
    return hashlib.sha256(edited).hexdigest()


def _are_kept(before: Mapping[str, Any], after: Mapping[str, Any]) -> bool:
    """Return whether a host has the same variables after an edit; one without a pool may have got one."""
    ignored = {"pool": None} if before.get("pool") is None else {}
    return {**before, **ignored} == {**after, **ignored}


# A change checks its edit when it is planned and when it starts, and then writes it: parse the whole file once.
@lru_cache(maxsize=1)
def _fold(parse: type[File], text: str, names: frozenset[str]) -> tuple[File, Folded]:
    """Return the file ``text``, which must not be edited, and its short form for an edit of the hosts ``names``."""
    file = parse(text)
    return file, Folded(file, names)


@lru_cache(maxsize=1)
def _unfold(
    old: File, folded: Folded, short: str, names: frozenset[str], moved: frozenset[str]
) -> tuple[bytes, str] | None:
    """Return the whole file for the edited text ``short``, and its short form; None if more than ``moved`` differ."""
    new = type(old)(folded.unfold(short))
    return (str(new).encode(), Folded(new, names).text) if others_are_equal(old, new, moved) else None


def others_are_equal(old: File, new: File, names: Collection[str]) -> bool:
    """Return whether two files mean the same, apart from the hosts ``names``."""
    before, after = old.outline(names), new.outline(names)
    return {place: inside for place, inside in after.items() if inside or place in before} == before


def _unsafe_edit_error(path: object, by_hand: str) -> InputError:
    return InputError(f"{path}: cannot be changed without changing other hosts; it is left as it is", hint=by_hand)


def _join(file: File, name: str, variables: Mapping[str, Any], places: Sequence[Place], standby: str) -> None:
    """Add a host at ``places``; the first one gets its variables from standby, or else ``variables``."""
    first, *others = places
    file.split(name, {standby})
    waiting = [place for place in file.places(name) if place[-2] == standby]
    if name not in file.keys(first):
        known = bool(file.variables(name))
        entry = file.take(waiting.pop(0), name) if waiting else file.entry(name, {} if known else variables)
        file.put(first, entry)
    for place in waiting:
        file.merge(name, place, first)
    for place in others:
        if name not in file.keys(place):
            file.put(place, file.entry(name, {}))


def _part(file: File, name: str, leaving: Collection[str], own: Collection[str], standby: Place) -> None:
    """Remove a host from the groups ``leaving``; its variables move to another one of ``own``, or to standby."""
    file.split(name, own)
    places = file.places(name)
    left = [place for place in places if place[-2] in leaving]
    stays = [place for place in places if place[-2] in own and place not in left]
    kept = max(stays or left, key=lambda place: len(file.keys((*place, name))))
    for place in left:
        if place != kept:
            file.merge(name, place, kept)
    if not stays:
        entry = file.take(kept, name)
        file.put(standby, entry, _place_in(file.keys(standby), name))


def _drop(file: File, name: str) -> None:
    """Remove a host from all groups."""
    file.split(name, file.groups_of(name))
    while places := file.places(name):
        file.take(places[0], name)


def _is_written(cluster: Cluster, file: File, original: File, host: Host, groups: Collection[str]) -> bool:
    """Return whether ``host`` is written in one of ``groups``; refuse one that is only there through a child group."""
    name, named = host.listed_as or host.name, {cluster.group_name(group): group for group in groups}
    if file.groups_of(name) & set(named):
        return True
    known = [group for group, own in named.items() if host.name in _names(cluster, own)]
    if known:
        raise InputError(
            f"{cluster.hosts_file}:{original.line_of(name, known)}: {name} is in '{known[0]}', but is not written "
            "there by its own name; the file is left as it is",
            hint="write the hosts of that range or inner group one by one, then run the same command again",
        )
    return False


def _names(cluster: Cluster, group: str) -> set[str]:
    return {host.name for host in getattr(cluster, group)}


def _place(cluster: Cluster, file: File, group: str) -> Place:
    return place_of(file, cluster.group_name(group), map(cluster.group_name, GROUPS))


def place_of(file: File, name: str, others: Iterable[str]) -> Place:
    """Return the place for the hosts of the group ``name``: the existing one, or a new one next to the ``others``."""
    known = [place for place, _ in file.groups() if place[-1] == name]
    if known:
        return (*max(known, key=lambda place: ("hosts" in file.keys(place), len(file.keys(place)))), "hosts")
    # Groups are below 'all', or at the top level of the file.
    top = any(each in file.keys(()) for each in others) or not file.keys(("all",))
    return (name, "hosts") if top else ("all", "children", name, "hosts")


def _place_in(names: Sequence[str], name: str) -> int:
    """Return the index for ``name`` on standby: by its name if the hosts there are sorted by name, otherwise the end.

    So the file is as before when hosts return to standby.
    """
    there = [natural_key(other) for other in names]
    return sum(other < natural_key(name) for other in there) if there == sorted(there) else len(there)


def _usual_connection(hosts: Collection[Host]) -> dict[str, set[object]]:
    """Return the users and the ports that ``hosts`` have."""
    return {field: {getattr(host.connection, field) for host in hosts} for field in ("user", "port")}


def _variables(host: Host, usual: Mapping[str, set[object]]) -> dict[str, Any]:
    connection = host.connection
    given = connection.model_dump(mode="json", exclude_defaults=True, exclude={"way", "explicit"})
    # A default has to be written too if the host would get another value from a group.
    for field, others in usual.items():
        if connection.sets(field) and (connection.ssh_config or others - {getattr(connection, field)}):
            given[field] = getattr(connection, field)
    found = {connections.VARIABLES[field][0]: value for field, value in given.items()}
    return found | ({"node_ip": host.node_ip} if host.node_ip else {})


def _way_variables(cluster: Cluster, host: Host) -> dict[str, str]:
    """Return the variables for the way to a new host; none if it inherits them from the group all."""
    way = host.connection.way
    if way is None:
        return {}
    files = Sources(cluster.hosts_file, cluster.directory)
    of_all = [files.shared_place(variable, "") for variable in connections.WAY_NAMES]
    alike = (other.listed_as or other.name for other in cluster.hosts().values() if other.connection.way == way)
    for name in alike:
        if [files.place(variable, name) for variable in connections.WAY_NAMES] == of_all:
            return {}
    if way.proxy_command:
        raise InputError(
            f"{host.name} would not inherit the ProxyCommand of the other hosts, which may have a secret",
            hint=f"set it in group_vars/all.yml, or put {host.name} with it under '{cluster.group_name('standby')}'",
        )
    return way.variables
