"""This copy of the inventory: where it comes from, and how it defines each setting on the disk and in commits."""

from __future__ import annotations

from functools import cache, cached_property
from typing import TYPE_CHECKING

from scaler.app.applied.values import InventoryValues, digest, read_text
from scaler.engine.shared.origin import read_origin
from scaler.gateways.inventory import connections, definitions, power, variables
from scaler.gateways.inventory.definitions import GROUPS, UNREADABLE
from scaler.gateways.inventory.sources import SourceKind, files_of, kind_of
from scaler.gateways.local.git import FileHistory

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from scaler.gateways.kube.journals import InventoryOrigin
    from scaler.model.inventory import Cluster


class WorkingCopy:
    """Reads the files and the history of ``cluster`` on demand, each once."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster.listed or cluster
        self.git = FileHistory(cluster.hosts_file)
        self.definitions_at = cache(self._read_commit)
        self._read_text = cache(read_text)

    @cached_property
    def origin(self) -> InventoryOrigin:
        """Where this copy comes from."""
        return read_origin(self.cluster)

    @cached_property
    def values(self) -> InventoryValues:
        """The settings of its hosts."""
        return InventoryValues(self.cluster)

    @cached_property
    def is_dynamic(self) -> bool:
        """Whether a program or a plugin lists the hosts for each command."""
        return any(
            kind_of(file) in {SourceKind.PROGRAM, SourceKind.PLUGIN} for file in files_of(self.cluster.hosts_file)
        )

    @cached_property
    def is_in_git(self) -> bool:
        """Whether git may have written files of the inventory."""
        return self.git.may_be_tracked() or len(self._untracked_files) < len(self._existing_files)

    def is_at(self, origin: InventoryOrigin) -> bool:
        """Return whether ``origin`` is this directory on this machine, and no older files were restored since."""
        own = self.origin
        is_same_machine = origin.machine_digest == own.machine_digest
        return is_same_machine and origin.path_digest == own.path_digest and origin.modified_ns <= own.modified_ns

    def has_only_commits_since(self, origin: InventoryOrigin) -> bool:
        """Return whether there was no clone, checkout, pull, reset or stash here since ``origin``."""
        return bool(origin.reflog_digest) and origin.reflog_digest == self.origin.reflog_digest

    def commits_since(self, origin: InventoryOrigin) -> list[str]:
        """Return the commits of this copy that may have the files of ``origin``: its own commit, and later ones."""
        if origin.committed_at is None:
            return []
        earlier = (origin.commit, *origin.recent_ancestors)
        paths = {*self._roots.values(), *self._existing_files}
        later = self.git.commits_after(origin.committed_at, earlier, paths)
        return [origin.commit, *later] if self.git.contains(origin.commit) else later

    @cached_property
    def definitions(self) -> dict[str, str]:
        """The digest of each setting's text on the disk."""
        return self._digests(self._files, {})

    @cached_property
    def looked_up(self) -> frozenset[str]:
        """The settings with a lookup, whose values may differ between a shell and a timer."""
        found = definitions.read({label: self._read_text(path) for label, path in self._files.items()})
        return frozenset(name for name, text in found.items() if definitions.has_lookup(text))

    @cached_property
    def untracked(self) -> frozenset[str]:
        """The settings in files that git does not track."""
        return differing(self.definitions, self._digests(self._files, dict.fromkeys(self._untracked_files, "")))

    @cached_property
    def uncommitted(self) -> frozenset[str]:
        """The settings whose text is not that of the last commit."""
        return self.untracked | differing(self.definitions, self.definitions_at("HEAD") or {})

    @cached_property
    def _roots(self) -> dict[Path, Path]:
        return {label: path.resolve() for label, path in definitions.roots_of(self.cluster).items()}

    @cached_property
    def _files(self) -> dict[Path, Path]:
        return {label: path.resolve() for label, path in definitions.paths_of(self.cluster).items()}

    @cached_property
    def _named_files(self) -> dict[str, set[Path]]:
        """The files whose content is part of a setting, by its name."""
        named = self.values.files | {"images": {self.cluster.settings.binaries_manifest}}
        return {name: {path.resolve() for path in paths} for name, paths in named.items()}

    @cached_property
    def _existing_files(self) -> set[Path]:
        paths = set(self._files.values()).union(*self._named_files.values())
        return {path for path in paths if self._read_text(path)}

    @cached_property
    def _untracked_files(self) -> set[Path]:
        return self._existing_files - self.git.tracked_files()

    def _read_commit(self, commit: str) -> dict[str, str] | None:
        """Return the definitions in ``commit``, with untracked files as they are now; None if the clone lacks it."""
        changed = self.git.files_changed_since(commit)
        if changed is None:
            return None
        files = {}
        for path in changed:
            for label, root in self._roots.items():
                if path.is_relative_to(root) and definitions.may_have_variables(label / path.relative_to(root)):
                    files[label / path.relative_to(root)] = path
        files |= self._files
        relevant = changed & {*files.values(), *self._existing_files}
        return self._digests(files, {path: self.git.text_at(commit, path) for path in relevant})

    def _digests(self, files: Mapping[Path, Path], other_texts: Mapping[Path, str]) -> dict[str, str]:
        """Return the definitions in ``files``; ``other_texts`` replace those on the disk."""

        def text_of(path: Path) -> str:
            return other_texts[path] if path in other_texts else self._read_text(path)

        found = definitions.read({label: text_of(path) for label, path in files.items()})
        texts = {name: text for name, text in found.items() if name in _setting_names()}
        for name, paths in self._named_files.items():
            if content := "".join(sorted(map(text_of, paths))):
                texts[name] = texts.get(name, "") + content
        return {name: digest(self.cluster.name, text) for name, text in texts.items()}


def differing(first: Mapping[str, str], second: Mapping[str, str]) -> frozenset[str]:
    """Return the names whose digests differ, or that only one side has."""
    return frozenset(name for name, _ in first.items() ^ second.items())


@cache
def _setting_names() -> frozenset[str]:
    """Return the variables that can become files or labels; logins differ between machines."""
    return variables.all_names().difference(connections.NAMES, power.NAMES) | {GROUPS, UNREADABLE}
