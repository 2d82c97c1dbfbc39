"""The files of an inventory that scaler can edit, with an edit of some hosts that changes nothing else."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING, Any

from scaler.inventory.editing.folding import Folded
from scaler.inventory.editing.ini_file import IniFile
from scaler.inventory.editing.yaml_file import YamlFile
from scaler.inventory.sources import SourceKind, files_of, kind_of
from scaler.model.names import natural_key

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Sequence
    from pathlib import Path

    from scaler.inventory.editing.yaml_file import Place

File = YamlFile | IniFile
_PARSERS: dict[SourceKind, type[File]] = {SourceKind.YAML: YamlFile, SourceKind.INI: IniFile}


class UnsafeEditError(Exception):
    """The edit would change more than the groups of its hosts."""


class Edit:
    """An edit of the hosts ``names`` in the inventory ``path``; new groups are written next to ``own_groups``.

    ``files`` lack most other hosts. ``others`` has the kind of each file that scaler cannot edit.
    """

    def __init__(self, path: Path, names: Collection[str], own_groups: Collection[str]) -> None:
        self._names, self._own_groups = frozenset(names), own_groups
        kinds = {file: kind_of(file) for file in files_of(path)}
        self.others = {file: kind for file, kind in kinds.items() if kind not in _PARSERS}
        self._originals = {
            file: _fold(kind, file.read_bytes().decode(), self._names)
            for file, kind in kinds.items()
            if kind in _PARSERS
        }
        self.files = {file: type(old)(folded.text) for file, (old, folded) in self._originals.items()}
        self._variables = {name: self._variables_of(self.files.values(), name) for name in names}
        self._set: dict[str, set[str]] = {name: set() for name in names}

    def below(self, groups: Iterable[str]) -> set[str]:
        """Return ``groups`` and their child groups, at any depth."""
        found = list(groups)
        for group in found:
            found += {child for file in self.files.values() for child in file.children(group)} - set(found)
        return set(found)

    def groups_of(self, name: str) -> set[str]:
        """Return the groups in which the host ``name`` is written, by its name or in a range."""
        return {group for file in self.files.values() for group in file.groups_of(name)}

    def text_of(self, name: str, variable: str) -> str:
        """Return a variable that is written beside the host ``name``."""
        value = self._variables_of(self.files.values(), name).get(variable, "")
        return str(value[1] if isinstance(value, tuple) else value or "")

    def relocate(self, name: str, leaving: Collection[str], target: str, *, by_name: bool) -> None:
        """Move a host with its variables from the groups ``leaving`` to ``target``; ``by_name``: keep that sorted.

        It stays in its file, so that no interruption can leave it in two groups or in none.
        """
        wanted = self.groups_of(name).difference(leaving) | {target}
        homes = [file for file in self.files.values() if not file.groups_of(name).isdisjoint(leaving)]
        for file in homes:
            file.split(name, {*leaving, target})
            left = [place for place in file.places(name) if place[-2] in leaving]
            there = next((place for place in file.places(name) if place[-2] == target), None)
            kept = there or max(left, key=lambda place: len(file.keys((*place, name))))
            for place in left:
                if place != kept:
                    file.merge(name, place, kept)
            if there is None:
                entry, place = file.take(kept, name), place_of(file, target, self._own_groups)
                file.put(place, entry, _index_in(file.keys(place), name) if by_name else None)
        self.add(name, target)
        if self.groups_of(name) != wanted:
            raise UnsafeEditError

    def add(self, name: str, group: str) -> None:
        """Write a host into ``group``, unless it is there: in the file that has the host, or else that group."""
        if group not in self.groups_of(name):
            file = max(self.files.values(), key=lambda file: _suitability(file, name, group))
            file.put(place_of(file, group, self._own_groups), file.entry(name, {}))

    def add_new(self, name: str, group: str, variables: dict[str, Any]) -> None:
        """Write a host that no file has yet."""
        file = max(self.files.values(), key=lambda file: _suitability(file, name, group))
        file.put(place_of(file, group, self._own_groups), file.entry(name, variables))
        self._set[name].update(variables)

    def drop(self, name: str) -> None:
        """Remove a host from all groups."""
        for file in self.files.values():
            file.split(name, file.groups_of(name))
            while places := file.places(name):
                file.take(places[0], name)

    def set_variable(self, name: str, variable: str, value: object) -> None:
        """Set a variable beside a host, where it is written already or else with its others; None deletes it."""
        self._set[name].add(variable)
        if value is None and variable not in self._variables_of(self.files.values(), name):
            return
        for file in self.files.values():
            file.split(name, file.groups_of(name) if variable in file.variables(name) else ())
        if not any(file.places(name) for file in self.files.values()):
            for file in self.files.values():
                file.split(name, file.groups_of(name))
        places = [(file, place) for file in self.files.values() for place in file.places(name)]
        written = [(file, place) for file, place in places if variable in file.keys((*place, name))]
        for file, place in written or [max(places, key=lambda each: len(each[0].keys((*each[1], name))))]:
            file.set_variable(place, name, variable, value)

    def texts(self) -> dict[Path, str]:
        """Return the whole text of each changed file; raises UnsafeEditError."""
        texts, after = {}, []
        for path, (old, folded) in self._originals.items():
            short = str(self.files[path])
            if short != folded.text:
                texts[path], short = _unfold(old, folded, short, self._names)
            after.append(type(old)(short))
        for name, before in self._variables.items():
            groups = {group for file in after for group in file.groups_of(name)}
            changed = dict.fromkeys(self._set[name])
            is_kept = not groups or before | changed == self._variables_of(after, name) | changed
            if groups != self.groups_of(name) or not is_kept:
                raise UnsafeEditError
        return texts

    @staticmethod
    def _variables_of(files: Iterable[File], name: str) -> dict[str, Any]:
        return {variable: value for file in files for variable, value in file.variables(name).items()}


def _suitability(file: File, name: str, group: str) -> tuple[bool, int, int]:
    hosts = [len(file.keys((*place, "hosts"))) + 1 for place, _ in file.groups() if place[-1] == group]
    return bool(file.groups_of(name)), sum(hosts), sum(1 for _ in file.host_lines())


# A change checks its edit when it is planned and when it starts, and then writes it: parse each whole file once.
@lru_cache(maxsize=16)
def _fold(kind: SourceKind, text: str, names: frozenset[str]) -> tuple[File, Folded]:
    """Return the file ``text``, which must not be edited, and its short form for an edit of the hosts ``names``."""
    file = _PARSERS[kind](text)
    return file, Folded(file, names)


@lru_cache(maxsize=4)
def _unfold(old: File, folded: Folded, short: str, names: frozenset[str]) -> tuple[str, str]:
    """Return the whole file for the edited text ``short``, and its short form."""
    new = type(old)(folded.unfold(short))
    if not others_are_equal(old, new, names):
        raise UnsafeEditError
    return str(new), Folded(new, names).text


def others_are_equal(old: File, new: File, names: Collection[str]) -> bool:
    """Return whether two files mean the same, apart from the hosts ``names``."""
    before, after = old.outline(names), new.outline(names)
    return {place: inside for place, inside in after.items() if inside or place in before} == before


def place_of(file: File, name: str, others: Iterable[str]) -> Place:
    """Return the place for the hosts of the group ``name``: the existing one, or a new one next to the ``others``."""
    known = [place for place, _ in file.groups() if place[-1] == name]
    if known:
        return (*max(known, key=lambda place: ("hosts" in file.keys(place), len(file.keys(place)))), "hosts")
    # Groups are below 'all', or at the top level of the file.
    top = any(each in file.keys(()) for each in others) or not file.keys(("all",))
    return (name, "hosts") if top else ("all", "children", name, "hosts")


def _index_in(names: Sequence[str], name: str) -> int:
    """Return the index for ``name``: by its name if the hosts are sorted by name, otherwise the end.

    So the file is as before when a host returns to its group.
    """
    there = [natural_key(other) for other in names]
    return sum(other < natural_key(name) for other in there) if there == sorted(there) else len(there)
