"""The files of an inventory: which kind each is, mistakes in their text, and the lines of variables."""

from __future__ import annotations

import hashlib
import re
from enum import Enum
from pathlib import Path
from typing import TYPE_CHECKING

import yaml
from pydantic import ValidationError

from scaler.clients.local import safe_yaml, text, vault
from scaler.clients.local.places import IGNORED, OWN_FILE, own_file, playbook_directory
from scaler.errors import InputError
from scaler.inventory import limits, ranges, variables
from scaler.inventory.entries import InventoryEntries, YamlDocument
from scaler.inventory.groups import GROUPS
from scaler.inventory.layout import NAMES as LAYOUT_NAMES
from scaler.inventory.layout import TeamLayout
from scaler.model.base import input_error
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    from scaler.inventory.entries import WrittenVariable

VAULT = vault.HEADER
_SECTION = re.compile(r"^\[[^\]\s]+\]\s*(?:[#;].*)?$", re.MULTILINE)
_PROGRAMS = (b"#!", b"\x7fELF")
# In the order in which Ansible searches them.
_SUFFIXES = ("", ".yml", ".yaml", ".json")
_NO_INVENTORY = re.compile("|".join([*IGNORED, r"^(group_vars|host_vars|vars_plugins)$"]))
# Variables that say which machine a host is.
_ADDRESSES = ("ansible_host", "ansible_ssh_host", "node_ip", "ip")


class SourceKind(Enum):
    """Who wrote an inventory, and how; scaler can edit only the first two kinds."""

    YAML = "yaml"
    INI = "ini"
    PROGRAM = "a program"
    PLUGIN = "the configuration of an inventory plugin"
    ENCRYPTED = "encrypted with Ansible Vault"
    DIRECTORY = "a directory of several inventory files"


def kind_of(path: Path) -> SourceKind:
    """Return the kind of an inventory; Ansible also decides by the content, not by the name."""
    if path.is_dir():
        return SourceKind.DIRECTORY
    with path.open("rb") as file:
        if file.read(4).startswith(_PROGRAMS):
            return SourceKind.PROGRAM
    return kind_of_text(path, text.read_utf8(path))


def kind_of_text(path: Path, content: str) -> SourceKind:
    """Return the kind of the file ``path``, which has ``content``."""
    if content.startswith("#!"):
        return SourceKind.PROGRAM
    if content.startswith(VAULT):
        return SourceKind.ENCRYPTED
    if path.suffix == ".ini" or _SECTION.search(content.replace("\r", "\n")):
        return SourceKind.INI
    return SourceKind.PLUGIN if re.search(r"^plugin\s*:", content, re.MULTILINE) else SourceKind.YAML


def files_of(path: Path) -> list[Path]:
    """Return the file ``path``, or the files that Ansible reads as inventories in the directory ``path``."""
    return _files(path, lambda each: not _NO_INVENTORY.search(each.name))


def digest(path: Path, texts: Mapping[Path, str] | None = None) -> str:
    """Return the SHA-256 of an inventory's file, or of all files if it is a directory; ``texts`` replace files."""
    contents = (texts[file].encode() if texts and file in texts else file.read_bytes() for file in files_of(path))
    return hashlib.sha256(b"".join(contents)).hexdigest()


class Sources:
    """The files of an inventory, within the limits, and free of mistakes that Ansible would report badly or not at all.

    Only Ansible says what they mean. ``texts`` replace the content of files. ``own`` has the names in scaler.yml if
    there is one, and ``own_places`` their lines. ``directories`` are those with group_vars and host_vars.
    ``unmatched`` has the paths there that apply to none of the hosts in the text, each with the name of its owner.
    They are read only if Ansible may find more hosts, and their mistakes are ``deferred`` until those are known.
    """

    def __init__(self, path: Path, directory: Path, texts: Mapping[Path, str] | None = None) -> None:
        self.path, self.directory = path, directory
        self.kinds = {file: kind_of(file) for file in files_of(path)}
        self.texts = dict(texts or {})
        self.encrypted: list[Path] = []
        self.warnings: list[Finding] = []
        self.unmatched: dict[Path, str] = {}
        self.deferred: dict[Path, InputError] = {}
        self._may_have_more = False
        entries = InventoryEntries()
        for file, kind in self.kinds.items():
            self._add_inventory(entries, file, kind)
        members, values = limits.members(entries), limits.Values()
        # Ansible splits HOST:PORT.
        self._may_have_more |= any(":" in name for name in members["all"])
        self._members, self._of_groups = members, {group: list(each) for group, each in entries.of_groups.items()}
        self._of_hosts: dict[str, list[WrittenVariable]] = {}
        for group, shared in entries.of_groups.items():
            values.add(shared, len(members.get(group, ())))
            _must_be_unambiguous(f"group {group}", shared)
        self._add_hosts(entries, values)
        self.directories = list(dict.fromkeys([directory, playbook_directory(directory) or directory]))
        for each in self.directories:
            self._add_variables(each, values)
        self.own_file = own_file(directory)
        self.own: list[str] | None = None
        self.layout = TeamLayout()
        self.own_places: dict[str, str] = {}
        self._of_own_file: list[WrittenVariable] = []
        if self.own_file.is_file():
            self._add_own(values)
        if (misnamed := (directory / OWN_FILE).with_suffix(".yaml")).exists():
            self.warnings.append(ignored_file(misnamed, f"scaler reads only {OWN_FILE}"))

    def must_own_its_file(self) -> None:
        """Raise InputError if scaler.yml has the variables of another inventory in the same directory."""
        if self.layout.file and self.directory / self.layout.file != self.path:
            raise InputError(
                f"{self.own_file} belongs to {self.directory / self.layout.file}, not to {self.path}",
                hint="scaler needs one directory for each cluster: move this inventory, and link group_vars there",
            )

    def place(self, variable: str, host: str) -> str:
        """Return FILE:LINE where ``host`` gets ``variable`` from; "" if no file shows it."""
        return _last(variable, self._of_hosts.get(host, [])) or self.shared_place(variable, host)

    def definitions(self, variable: str) -> list[WrittenVariable]:
        """Return each definition of a ``variable`` of the cluster, also one that is overridden."""
        owners = [*self._of_groups.values(), *self._of_hosts.values()] if self.own is None else [self._of_own_file]
        return list({each.place: each for written in owners for each in written if each.name == variable}.values())

    def shared_place(self, variable: str, host: str) -> str:
        """Return FILE:LINE where ``host`` gets ``variable`` from a group; "" if it does not."""
        if _last(variable, self._of_hosts.get(host, [])):
            return ""
        groups = [group for group in self._of_groups if group == "all" or host in self._members.get(group, ())]
        # The variables of a child group have priority, and it is the smaller one.
        groups.sort(key=lambda group: (group != "all", -len(self._members[group])))
        return _last(variable, [each for group in groups for each in self._of_groups[group]])

    def _add_inventory(self, entries: InventoryEntries, file: Path, kind: SourceKind) -> None:
        self._may_have_more |= kind not in {SourceKind.YAML, SourceKind.INI}
        if kind is SourceKind.PROGRAM:
            return
        content = self.texts[file].removeprefix("\N{BYTE ORDER MARK}") if file in self.texts else text.read_utf8(file)
        if kind is SourceKind.PLUGIN:
            safe_yaml.check_limits(file, content)
        elif kind is SourceKind.ENCRYPTED:
            self.encrypted.append(file)
        elif kind is SourceKind.YAML:
            entries.add_yaml(file, content)
        else:
            entries.add_ini(file, content)

    def _add_variables(self, directory: Path, values: limits.Values) -> None:
        groups = {"all", "ungrouped", *GROUPS, *(group for group, hosts in self._members.items() if hosts)}
        for group, found in self._variables(directory / "group_vars", groups):
            values.add(found, len(self._members.get(group, ())))
            self._of_groups.setdefault(group, []).extend(found)
        for host, found in self._variables(directory / "host_vars", self._members["all"]):
            values.add(found, 1)
            self.warnings += _replaced_addresses(host, self._of_hosts.get(host, []), found)
            self._of_hosts.setdefault(host, []).extend(found)

    def _add_own(self, values: limits.Values) -> None:
        # Ansible reads only UTF-8.
        content = self.texts[self.own_file] = text.read(self.own_file)
        document = YamlDocument(self.own_file, content)
        self._of_own_file = found = document.variables(document.root)
        values.add(found, len(self._members["all"]))
        self.own = [each.name for each in found]
        self.own_places = {each.name: each.place for each in found}
        nodes = {each.name: each.value for each in found if isinstance(each.value, yaml.Node)}
        layout = {name: yaml.serialize(node) for name, node in nodes.items() if name in LAYOUT_NAMES}
        try:
            self.layout = TeamLayout.model_validate({name: safe_yaml.load(name, each) for name, each in layout.items()})
        except ValidationError as e:
            raise input_error(str(self.own_file), e, places=self.own_places) from e

    def _add_hosts(self, entries: InventoryEntries, values: limits.Values) -> None:
        """Add the variables beside the hosts' names. A host's own line may override those of its range."""
        own: dict[str, list[WrittenVariable]] = {}
        for entry in entries.hosts:
            hosts = ranges.expand(entry.pattern) if entry.variables else []
            values.add(entry.variables, len(hosts))
            for host in hosts:
                self._of_hosts.setdefault(host, []).extend(entry.variables)
                own.setdefault(host, []).extend(v for v in entry.variables if len(hosts) == 1 or v.name in _ADDRESSES)
        for host, written in own.items():
            _must_be_unambiguous(host, written)

    def _variables(self, directory: Path, owners: set[str]) -> Iterator[tuple[str, list[WrittenVariable]]]:
        """Yield the owner and the variables of each plain file that Ansible reads in group_vars or host_vars."""
        by_name = dict[str, list[Path]]()
        for path in sorted(directory.glob("[!.]*"), key=_search_order):
            by_name.setdefault(path.stem if path.suffix in _SUFFIXES else path.name, []).append(path)
        for name, (first, *others) in by_name.items():
            self.warnings += [ignored_file(other, f"Ansible reads only {first.name}") for other in others]
            if name in owners:
                yield from self._read(first, name)
            elif is_variables(first) or not _NO_INVENTORY.search(name):
                self.unmatched[first] = name
                if self._may_have_more and is_variables(first):
                    yield from self._read(first, name)

    def _read(self, path: Path, owner: str) -> Iterator[tuple[str, list[WrittenVariable]]]:
        for file in _files(path, lambda each: is_variables(each) and not (each.suffix and each.is_dir())):
            try:
                content = text.read_utf8(file)
                if content.startswith(VAULT):
                    self.encrypted.append(file)
                else:
                    document = YamlDocument(file, content)
                    yield owner, document.variables(document.root)
            except InputError as e:
                if path not in self.unmatched:
                    raise
                # Ansible may read the file, and has no limits.
                safe_yaml.check_limits(file, text.read_bytes(file).decode(errors="replace"))
                self.deferred.setdefault(path, e)


def _last(variable: str, written: list[WrittenVariable]) -> str:
    return next((each.place for each in reversed(written) if each.name == variable), "")


def _search_order(path: Path) -> tuple[int, str]:
    return _SUFFIXES.index(path.suffix) if path.suffix in _SUFFIXES else 0, path.name


def is_variables(path: Path) -> bool:
    """Return whether Ansible reads variables from a file with this name."""
    return path.suffix in _SUFFIXES and not path.name.startswith(".") and not path.name.endswith("~")


def _files(path: Path, wanted: Callable[[Path], bool]) -> list[Path]:
    """Return the file ``path``, or the ``wanted`` files below the directory ``path``."""
    if not path.is_dir():
        return [path] if path.exists() else []
    return [file for each in sorted(path.iterdir()) if wanted(each) for file in _files(each, wanted)]


def _must_be_unambiguous(owner: str, written: Iterable[WrittenVariable]) -> None:
    """Refuse two values for one of scaler's variables; Ansible would silently take the last one."""
    first: dict[str, WrittenVariable] = {}
    for each in written:
        other = first.setdefault(each.name, each)
        if other.text != each.text and each.name in variables.all_names():
            raise InputError(
                f"{each.place}: {owner} is defined twice, with a different {each.name} at {other.place}",
                hint="delete the value that is wrong",
            )


def ignored_file(path: Path, reason: str) -> Finding:
    """Return the finding for a file that seems meant for the inventory, and has no effect."""
    return Finding.action("file-ignored", f"{path} is ignored: {reason}", fix="move its content, or delete it")


def _replaced_addresses(
    host: str, before: Iterable[WrittenVariable], after: Iterable[WrittenVariable]
) -> Iterator[Finding]:
    old = {each.name: each for each in before if each.name in _ADDRESSES}
    for new in after:
        if (other := old.get(new.name)) and other.text != new.text:
            message = f"{new.place}: {new.name} of {host} is {new.text}, which overrides {other.text} at {other.place}"
            yield Finding.action("address-overridden", message, fix="delete one of them")
