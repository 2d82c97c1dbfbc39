"""Work out the text of an inventory once hosts have joined or left its groups; nothing is written."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from yaml import YAMLError

from scaler.errors import InputError
from scaler.inventory import groups
from scaler.inventory.editing.edits import Edit, UnsafeEditError
from scaler.inventory.editing.literals import as_text
from scaler.inventory.groups import GROUPS, STANDBY_FROM

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence
    from pathlib import Path

    from scaler.model.inventory import Cluster, Host


class CannotEditError(InputError):
    """scaler cannot make this edit of the inventory."""


class Entry(NamedTuple):
    """A joining host by its ``name`` in the inventory: its ``addresses`` if it is new, and ``variables`` to set."""

    name: str
    addresses: Mapping[str, Any]
    variables: Mapping[str, Any]


class Moved(NamedTuple):
    """The new ``texts`` of files; with ``has_others``, a plugin or a program also has a say in the groups."""

    texts: dict[Path, str]
    has_others: bool


def roles_with(cluster: Cluster, group: str) -> list[str]:
    """Return the groups that a host joins with ``group``; a master can be an etcd member and a load balancer too."""
    if group != "masters":
        return [group]
    more = {"etcd": cluster.has_stacked_etcd, "loadbalancers": cluster.settings.masters_are_loadbalancers}
    return [group, *filter(more.get, more)]


def join(cluster: Cluster, entries: Sequence[Entry], group: str) -> Moved:
    """Return the files with ``entries`` in ``group``; they leave standby, and a new master leaves the workers."""
    names = ", ".join(entry.name for entry in entries)
    hint = f"put {names} under '{cluster.group_name(group)}' there, then run the same command"
    with _editing(cluster, [entry.name for entry in entries], hint) as edit:
        for entry in entries:
            _join(cluster, edit, entry, group)
        return Moved(edit.texts(), bool(edit.others))


def _join(cluster: Cluster, edit: Edit, entry: Entry, group: str) -> None:
    name, roles = entry.name, roles_with(cluster, group)
    is_promoted = group == "masters" and edit.groups_of(name).isdisjoint(_below(cluster, edit, ["masters"]))
    leaving = _below(cluster, edit, ["standby", "workers"] if is_promoted else ["standby"])
    leaving -= _below(cluster, edit, roles)
    # A former master does not return to the masters as a worker, even if those are a child group of the workers.
    allowed = _below(cluster, edit, roles) - _below(cluster, edit, {"masters", "etcd"} - set(roles))
    former = [each for each in groups.split(edit.text_of(name, STANDBY_FROM)) if each in allowed]
    variables = as_text(dict(entry.variables))
    for role in roles:
        inside = _below(cluster, edit, [role])
        targets = sorted(edit.groups_of(name) & inside) or [each for each in former if each in inside]
        first, *others = targets or [cluster.group_name(role)]
        if entry.addresses and not edit.groups_of(name):
            edit.add_new(name, first, {**as_text(dict(entry.addresses)), **variables})
            variables = {}
        edit.relocate(name, leaving, first, by_name=first in former)
        for other in others:
            edit.add(name, other)
    for variable, value in {**variables, STANDBY_FROM: None}.items():
        edit.set_variable(name, variable, value)


def leave(cluster: Cluster, existing: Sequence[Host], lost: Sequence[Host], roles: Collection[str]) -> Moved:
    """Return the files without the hosts ``existing`` in ``roles``, and without the ``lost`` ones at all."""
    hint = "move its hosts into a hosts.yml: ansible-inventory --list --yaml --export prints them in that format"
    if set(roles) == {"workers"} and existing:
        names = ", ".join(host.name for host in existing)
        workers, standby = cluster.group_name("workers"), cluster.group_name("standby")
        hint = f"move {names} from '{workers}' to '{standby}' there, then run the same command"
    with _editing(cluster, [host.listed_as or host.name for host in (*existing, *lost)], hint) as edit:
        for host in existing:
            _must_be_written(cluster, edit, host, roles, hint)
            _leave(cluster, edit, host.listed_as or host.name, roles)
        for host in lost:
            _must_be_written(cluster, edit, host, GROUPS, hint)
            edit.drop(host.listed_as or host.name)
        return Moved(edit.texts(), bool(edit.others))


def _leave(cluster: Cluster, edit: Edit, name: str, roles: Collection[str]) -> None:
    before, leaving = edit.groups_of(name), _below(cluster, edit, roles)
    if before.isdisjoint(leaving):
        return
    kept_roles = [role for role in GROUPS if role not in roles and before & _below(cluster, edit, [role])]
    stays = sorted((before - leaving) & _below(cluster, edit, kept_roles))
    # One child group can have given the host two roles.
    stays += [cluster.group_name(role) for role in kept_roles if _below(cluster, edit, [role]).isdisjoint(stays)]
    if leaving.intersection(stays):
        raise UnsafeEditError
    first, *others = stays or [cluster.group_name("standby")]
    edit.relocate(name, leaving, first, by_name=True)
    for other in others:
        edit.add(name, other)
    if not stays and (children := (before & leaving) - set(map(cluster.group_name, GROUPS))):
        edit.set_variable(name, STANDBY_FROM, ",".join(sorted(children)))


def _below(cluster: Cluster, edit: Edit, roles: Collection[str]) -> set[str]:
    return edit.below(map(cluster.group_name, roles))


def _must_be_written(cluster: Cluster, edit: Edit, host: Host, roles: Collection[str], hint: str) -> None:
    """Refuse a host that has one of the ``roles`` from something other than a line which scaler can edit."""
    name = host.listed_as or host.name
    for role in roles:
        is_member = any(member.name == host.name for member in getattr(cluster, role))
        if is_member and edit.groups_of(name).isdisjoint(_below(cluster, edit, [role])):
            raise CannotEditError(
                f"{cluster.hosts_file}: {name} is one of the {role}, but not by a line that scaler can edit", hint=hint
            )


@contextmanager
def _editing(cluster: Cluster, names: Collection[str], hint: str) -> Iterator[Edit]:
    try:
        edit = Edit(cluster.hosts_file, names, [cluster.group_name(group) for group in GROUPS])
        if not edit.files:
            kinds = " and ".join(sorted({kind.value for kind in edit.others.values()})) or "missing"
            raise CannotEditError(f"{cluster.hosts_file} is {kinds}, which scaler cannot edit", hint=hint)
        yield edit
    except (YAMLError, UnsafeEditError) as e:
        problem = "cannot be changed without changing other hosts or groups; it is left as it is"
        raise CannotEditError(f"{cluster.hosts_file}: {problem}", hint=hint) from e
