"""Read the inventory of an installer, and add or delete the lines of hosts; all other bytes stay."""

from __future__ import annotations

import os
import stat
from itertools import chain
from typing import TYPE_CHECKING, NamedTuple

from yaml import YAMLError

from scaler.clients.local import text
from scaler.clients.local.files import replace, write_atomically
from scaler.errors import InputError
from scaler.inventory import limits, ranges, sources
from scaler.inventory.editing import edits
from scaler.inventory.editing.ini_file import IniFile
from scaler.inventory.editing.yaml_file import YamlEntry, YamlFile
from scaler.inventory.entries import InventoryEntries
from scaler.inventory.installers.update import InventoryLine
from scaler.model.names import canonical, is_address

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence
    from pathlib import Path

    from scaler.inventory.editing.edits import File
    from scaler.inventory.installers.base import ClusterTool, RoleChange, Variables
    from scaler.model.inventory import Host

ROLES = ("masters", "etcd", "workers")
# Where a host is only defined.
_DEFINITIONS = ("all", "ungrouped")
# Ansible skips files with this ending if it reads the whole directory.
_BACKUP = ".scaler.bak"
# Other variables of a host are never printed: they can be passwords.
_SHOWN = ("k8s_nodename", "ansible_host", "ip", "ip6", "etcd_member_name", "ansible_port", "ansible_user")


class InventoryFile(NamedTuple):
    """An inventory as it was read. Bytes of ``content`` that are not UTF-8, as in old comments, are surrogates."""

    path: Path
    content: str
    ini: bool
    entries: InventoryEntries

    @property
    def groups(self) -> set[str]:
        """The names of all groups."""
        return {place[-1] for place, _ in self.file().groups()}

    def file(self) -> File:
        """Return the text for editing."""
        return IniFile(self.content) if self.ini else YamlFile(self.content)


def read(path: Path) -> InventoryFile:
    """Read the inventory ``path``; raises InputError if it is not one file in INI format or YAML."""
    try:
        if not stat.S_ISREG(path.stat().st_mode):
            raise InputError(f"{path} is not a file", hint="name the file that has the hosts")
        data = text.read_bytes(path)
        content = data.decode(errors="surrogateescape")
        kind = sources.kind_of_text(path, content.removeprefix("\ufeff"))
        ini = kind is sources.SourceKind.INI
        plain = content if ini and text.encoding_of(data).startswith("utf-8") else text.read_utf8(path)
    except OSError as e:
        raise InputError(f"{path}: {e.strerror}") from e
    if kind not in {sources.SourceKind.INI, sources.SourceKind.YAML}:
        raise InputError(f"{path} is {kind.value}, which scaler cannot edit")
    entries = InventoryEntries()
    (entries.add_ini if ini else entries.add_yaml)(path, plain)
    return InventoryFile(path, content, ini, entries)


class Inventory:
    """The hosts in the inventory of ``installer``, and their roles."""

    def __init__(self, installer: ClusterTool, document: InventoryFile) -> None:
        self.installer, self.path, self._document = installer, document.path, document
        self._members = limits.members(document.entries)
        self._variables: dict[str, dict[str, str]] = {}
        for entry in document.entries.hosts:
            # Expressions are not evaluated.
            literal = {each.name: each.text for each in entry.variables if each.text and "{{" not in each.text}
            for name in ranges.expand(entry.pattern):
                self._variables.setdefault(name, {}).update(literal)
        self._by_address = {address: name for name in self._variables if (address := self.address(name))}
        self._by_node = {self.node_name(name): name for name in self._variables}
        self._by_target = {self.target(name): name for name in self._variables}

    def hosts(self, role: str) -> list[str]:
        """Return the hosts with ``role``, by their names in the file."""
        found = set[str]().union(*(self._members.get(group, ()) for group in self.installer.groups.get(role, ())))
        return [name for name in self._variables if name in found]

    def other_groups(self) -> dict[str, list[str]]:
        """Return the hosts of each group that is none of the roles; those without any group are ``ungrouped``."""
        used = self._with_children(chain.from_iterable(self.installer.groups.values()))
        groups = self._members.keys() - {*_DEFINITIONS, *self.installer.cluster_groups}
        grouped = set[str]().union(*(self._members[group] for group in groups))
        others = {group: self._members[group] for group in sorted(groups - used)}
        others["ungrouped"] = self._members["all"] - grouped
        return {group: sorted(names) for group, names in others.items() if names}

    def address(self, name: str) -> str:
        """Return the address in the cluster of the host ``name``; empty if the file does not have it."""
        given = (self._variables[name].get(variable, "") for variable in self.installer.address_variables)
        return next((canonical(each) for each in (*given, name) if is_address(each)), "")

    def node_name(self, name: str) -> str:
        """Return the name of the Node of the host ``name``."""
        return self.installer.node_name(self._variables[name].get(self.installer.name_variable, name).strip("\"'"))

    def find(self, host: Host) -> str:
        """Return the name of ``host`` in the file; empty if it is not there. The address counts before the name."""
        others = (self._by_node.get(host.name), *map(self._by_target.get, (host.connection.address, host.address)))
        return self._by_address.get(host.address) or next((n for n in others if n and not self.address(n)), "")

    def must_be_of(self, hosts: Iterable[Host]) -> None:
        """Raise InputError unless the file has masters, and one of ``hosts`` by more than its name."""
        if not self.hosts("masters"):
            group = self.installer.groups["masters"][0]
            raise InputError(f"{self.path} is not an inventory of {self.installer.name}: it has no hosts in [{group}]")
        for host in hosts:
            name = self.find(host)
            if name and (self.address(name) or not is_address(self.target(name)) or self.target(name) in host.aliases):
                return
        raise InputError(f"{self.path} is the inventory of another cluster: none of its addresses is in this one")

    def line(self, role: str, name: str) -> InventoryLine:
        """Return the line to delete for the host ``name`` with ``role``."""
        return self._line(self.group(role), name, self._variables[name], joins=False)

    def missing(self, role: str, change: RoleChange) -> InventoryLine:
        """Return the line to add for a host that lacks ``role``."""
        name, variables = self._entry(change)
        return self._line(self.group(role), name, variables, joins=True)

    def edit(self, changes: Sequence[RoleChange]) -> tuple[tuple[InventoryLine, ...], str]:
        """Return the lines that ``changes`` need, and the text with them; raises InputError if that is not safe."""
        old, new = self._document.file(), self._document.file()
        try:
            lines = tuple(line for each in changes for line in (self._add if each.joins else self._delete)(new, each))
            safe = edits.others_are_equal(old, new, {line.host for line in lines})
        except YAMLError:
            safe = False
        if not safe:
            raise InputError(f"{self.path} cannot be changed without changing other hosts")
        return lines, str(new)

    def is_current(self) -> bool:
        """Return whether the file still has the content that was read."""
        return self.path.read_bytes().decode(errors="surrogateescape") == self._document.content

    def corrections(self, changes: Sequence[RoleChange]) -> Iterator[InventoryLine]:
        """Yield the lines that ``changes`` still need, also for a host with a name that the installer cannot use."""
        for change in changes:
            name, (usual, variables) = self.find(change.host), self.installer.entry(change)
            if change.joins and name and is_address(usual) and name != usual:
                for role in change.roles:
                    yield self.line(role, name)
                    yield self._line(self.group(role), usual, variables, joins=True)
            elif change.joins:
                yield from (self.missing(role, change) for role in change.roles if name not in self.hosts(role))

    def must_be_writable(self) -> None:
        """Raise InputError if this process cannot replace the file."""
        path = self.path.resolve()
        if not os.access(path.parent, os.W_OK):
            raise InputError(
                f"{path.parent} is not writable, so {path.name} cannot be changed",
                hint="allow this user to write there, and install scaler's jobs and services again",
            )

    def write(self, content: str, *, keep_backup: bool = False) -> Path:
        """Replace the file with ``content``; return the copy of what it had, or with ``keep_backup`` the last copy."""
        path, old = self.path.resolve(), self._document.content.encode(errors="surrogateescape")
        backup, known = path.with_name(path.name + _BACKUP), path.stat()
        if not keep_backup:
            write_atomically(backup, old, mode=stat.S_IMODE(known.st_mode), owner=(known.st_uid, known.st_gid))
        if not self.is_current():
            raise InputError(f"{self.path} was changed after it was read")
        replace(path, content.encode(errors="surrogateescape"))
        return backup

    def _add(self, file: File, change: RoleChange) -> Iterator[InventoryLine]:
        """Add a host at the end of its groups; its first line has the variables."""
        self._must_not_conflict(change)
        name, variables = self._entry(change)
        had = self._roles(file, name)
        defined = [] if file.groups_of(name) else self._definitions()
        for role in (*defined, *change.roles):
            # With [etcd:children], a host can get one role with another.
            if role not in self._roles(file, name):
                group = role if role in defined else self.group(role)
                entry = YamlEntry([self.installer.ini_line(name, variables)], "")
                place = edits.place_of(file, group, self.installer.groups["masters"])
                file.put(place, entry if self._document.ini else file.entry(name, variables))
                yield self._line(group, name, variables, joins=True)
                variables = {}
        # Without the variable, the name of a Node follows from its address.
        by_address = name.replace(".", "-") in change.host.name.replace(".", "-")
        if self.installer.name_variable in variables and not by_address:
            raise InputError(
                f"{self.path} has {name} without {self.installer.name_variable}, but it joins as {change.host.name}",
                hint="delete that line",
            )
        if extra := self._roles(file, name) - had - {*change.roles, "workers"}:
            raise InputError(f"{self.path}: {name} would also be in [{self.group(min(extra))}], through a child group")

    def _delete(self, file: File, change: RoleChange) -> Iterator[InventoryLine]:
        """Delete a host from its groups, and its definition if it is in no other group."""
        if not (name := self.find(change.host)):
            return
        stays = set() if change.dead else self._roles(file, name) - set(change.roles)
        groups = self._with_children(group for role in change.roles for group in self.installer.groups.get(role, ()))
        if not stays:
            groups |= self._with_children(self.installer.cluster_groups)
        if change.dead or file.groups_of(name) <= {*groups, *_DEFINITIONS}:
            groups = file.groups_of(name)
        file.split(name, groups)
        while place := next((each for each in file.places(name) if each[-2] in groups), None):
            own = file.keys((*place, name))
            yield self._line(place[-2], name, {k: v for k, v in self._variables[name].items() if k in own}, joins=False)
            kept = next((each for each in file.places(name) if each[-2] not in groups), None)
            if kept and set(own) - {self.installer.name_variable, *file.keys((*kept, name))}:
                file.merge(name, place, kept)
            else:
                file.take(place, name, comments=False)
        if self._roles(file, name) != stays:
            raise InputError(
                f"{self.path}: {name} is in a child group that it cannot leave alone",
                hint="write the hosts of that group one by one",
            )

    def _must_not_conflict(self, change: RoleChange) -> None:
        """Refuse a host whose name the file has for another address, or whose address for another name."""
        host, name = change.host, self.find(change.host)
        namesake = self._by_node.get(host.name, name)
        renamed = name and not is_address(self.node_name(name)) and self.node_name(name) != host.name
        if namesake == name and not (renamed and change.roles != ("etcd",)):
            return
        raise InputError(
            f"{self.path} has {self.node_name(namesake)} at {self.address(namesake) or self.target(namesake)}, "
            f"but {host.name} joins with {host.address}",
            hint="correct or delete that line",
        )

    def _entry(self, change: RoleChange) -> tuple[str, Variables]:
        """Return the name of a host that joins, and the variables that the file lacks for it."""
        name, variables = self.installer.entry(change)
        if known := self.find(change.host):
            needed = {self.installer.name_variable, "etcd_member_name"} - self._variables[known].keys()
            return known, {key: value for key, value in variables.items() if key in needed}
        return name, variables

    def _line(self, group: str, name: str, variables: Variables, *, joins: bool) -> InventoryLine:
        shown = {key: value for key, value in variables.items() if key in _SHOWN}
        if self._document.ini:
            # A port is read as text, and is written without quotes.
            port = str(shown.get("ansible_port", ""))
            line = self.installer.ini_line(name, shown | ({"ansible_port": int(port)} if port.isdigit() else {}))
        else:
            line = YamlEntry.from_values(name, shown).lines[0]
        return InventoryLine(action="add" if joins else "delete", group=group, host=name, line=line)

    def target(self, name: str) -> str:
        """Return the address or DNS name for SSH of the host ``name``."""
        variables = self._variables[name]
        return canonical(variables.get("ansible_host") or variables.get("ansible_ssh_host") or name)

    def _roles(self, file: File, name: str) -> set[str]:
        groups = file.groups_of(name)
        return {role for role in ROLES if groups & self._with_children(self.installer.groups[role])}

    def _with_children(self, groups: Iterable[str]) -> set[str]:
        found = set(groups)
        while more := {child.name for child in self._document.entries.children if child.parent in found} - found:
            found |= more
        return found

    def _definitions(self) -> list[str]:
        """Return the group in which the hosts of the cluster have their variables, if that is none of their roles."""
        members = {name for role in ROLES for name in self.hosts(role)}
        found = (each for each in self._document.entries.hosts if each.group in _DEFINITIONS)
        return [each.group for each in found if members.intersection(ranges.expand(each.pattern))][:1]

    def group(self, role: str) -> str:
        """Return the group in which a new host with ``role`` is written."""
        names = self.installer.groups[role]
        written = [entry.group for entry in self._document.entries.hosts]
        # The hosts of a group come before those of its children, and a new master must not be the first.
        inner = self._with_children(names) if role == "masters" else names
        if found := next((group for group in reversed(written) if group in inner), None):
            return found
        old = self.installer.groups["masters"][0] not in self._document.groups
        return next((name for name in names if name in self._document.groups), names[-1 if old else 0])
