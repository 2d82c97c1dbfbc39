"""This copy of the inventory: what its files contain on the disk, and what they contained in its commits."""

from __future__ import annotations

import hashlib
import json
import os
import socket
from collections import defaultdict
from contextlib import suppress
from functools import cache, cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.local.git import FileHistory
from scaler.inventory import definitions, node_inputs

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from scaler.clients.kube.applied import AppliedInventory, AppliedRecord
    from scaler.clients.local.git import GitCommit
    from scaler.model.inventory import Cluster

# These say how scaler works, and may differ between machines. Passwords of registries are compared by themselves.
_LOCAL_SETTINGS = frozenset(
    {
        *("pki_dir", "admin_kubeconfig", "known_hosts", "binaries", "binaries_manifest", "worker_model", "api_tunnel"),
        *("installer_inventory", "timeout_factor", "lease_seconds", "reconnect_seconds", "peer_transfer", "hooks"),
    }
)


class WorkingCopy:
    """Reads the files and the history of ``cluster`` on demand, each once."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster.listed or cluster
        self.git = FileHistory(cluster.hosts_file)
        self._read_text = cache(read_text)
        self._digest_at = cache(self._read_digest_at)

    def lacks(self, record: AppliedRecord) -> list[AppliedInventory]:
        """Return the applied inventories from which this copy does not descend. This is the rule of the manual."""
        return [applied for applied in record.inventories if not self._descends_from(applied)]

    def _descends_from(self, applied: AppliedInventory) -> bool:
        if applied.digest == self.digest:
            return True
        if self.is_in_git:
            return bool(self.find_commit(applied))
        return applied.directory == self.directory

    def find_commit(self, applied: AppliedInventory) -> str:
        """Return the commit in this copy's history that has the ``applied`` inventory; empty if there is none."""
        if applied.untracked == self.untracked_digest and self.git.contains(applied.commit):
            return applied.commit
        for commit in self.git.changes(self._paths):
            # An older commit with the same files comes before the changes that were applied in between.
            is_later = commit.authored >= applied.written and commit.committed > applied.written
            if is_later and self._digest_at(commit.id) == applied.digest:
                return commit.id
        return ""

    def find_overruled_edit(self, record: AppliedRecord, applied: AppliedInventory) -> str:
        """Return a commit that changes the ``applied`` inventory, and is older than a person's decision; or ""."""
        if record.overruled_at is None or applied.digest == self.digest:
            return ""
        base = self.find_commit(applied)
        edits = self.git.changes(self._paths, after=base) if base else []
        return next((edit.id for edit in edits if edit.authored <= record.overruled_at), "")

    def find_other_values(self, applied: AppliedInventory) -> list[str]:
        """Return the names of the values from the environment that differ from the ``applied`` ones."""
        shared = applied.environment.keys() & self.environment.keys()
        return sorted(name for name in shared if applied.environment[name] != self.environment[name])

    @cached_property
    def digest(self) -> str:
        """The digest of all files; it is the same on every machine, with or without git."""
        return self._digest_files(self._files, {})

    @cached_property
    def untracked_digest(self) -> str:
        """The digest of the files that git does not track; empty if there are none."""
        files = [(label, path) for label, path in self._files if path in self.untracked]
        return self._digest_files(files, {}) if files else ""

    @cached_property
    def directory(self) -> str:
        """A digest of this machine and this directory, with its inode: containers can share a name and a path."""
        machine = [socket.gethostname()]
        with suppress(OSError):
            machine.append(str(self.cluster.directory.stat().st_ino))
            machine.append(Path("/etc/machine-id").read_bytes().hex())
        return _hash(" ".join(machine))[:16] + _hash(str(self.cluster.hosts_file.resolve()))[:16]

    @cached_property
    def environment(self) -> dict[str, str]:
        """The digests of the values that no file has, by name: passwords of registries, and results of lookups."""
        cluster = self.cluster
        texts = {label: self._read_text(path) for label, path in definitions.paths_of(cluster).items()}
        looked_up = definitions.find_lookups(texts) - _LOCAL_SETTINGS
        settings = cluster.written_settings.model_dump(mode="json", include=looked_up)
        values = defaultdict(set)
        for host in cluster.hosts().values():
            variables = settings | host.variables | host.model_dump(mode="json", include=looked_up)
            for name in looked_up & variables.keys():
                values[name].add(json.dumps(variables[name], sort_keys=True))
            for access in cluster.registries_of(host).values():
                if access.password_variable:
                    values[f"${access.password_variable}"].add(os.environ.get(access.password_variable, ""))
        return {name: self._digest_texts(found) for name, found in values.items()}

    @cached_property
    def is_in_git(self) -> bool:
        """Whether git tracks a file of the inventory, or cannot read the repository around it."""
        return self.git.may_be_tracked() or len(self.untracked) < len({path for _, path in self._files})

    @cached_property
    def untracked(self) -> set[Path]:
        """The files that git does not track."""
        return {path for _, path in self._files} - self.git.tracked_files()

    @cached_property
    def uncommitted(self) -> list[Path]:
        """The tracked files that differ from the last commit."""
        return sorted({path for _, path in self._changed_since("HEAD")})

    @cached_property
    def last_commit(self) -> GitCommit | None:
        """The last commit that has changed the inventory; None if the files differ from it."""
        return None if self.uncommitted or not self.is_in_git else self.git.last_change(self._paths)

    @cached_property
    def _roots(self) -> dict[Path, Path]:
        return {label: path.resolve() for label, path in definitions.roots_of(self.cluster).items()}

    @cached_property
    def _files(self) -> set[tuple[Path, Path]]:
        """Each file that is not empty, with a label that is the same in every copy."""
        labelled = {*definitions.paths_of(self.cluster).items(), *_named_files(self.cluster)}
        return {(label, path.resolve()) for label, path in labelled if self._read_text(path)}

    @cached_property
    def _paths(self) -> set[Path]:
        """The files and directories whose history is that of the inventory."""
        return {*self._roots.values(), *(path for _, path in self._files)}

    def _changed_since(self, commit: str) -> set[tuple[Path, Path]]:
        """Return the files that differ between ``commit`` and the disk, also deleted ones."""
        changed = self.git.files_changed_since(commit) or set()
        files = {(label, path) for label, path in self._files if path in changed}
        for label, root in self._roots.items():
            below = {(label / path.relative_to(root), path) for path in changed if path.is_relative_to(root)}
            files.update(file for file in below if definitions.may_have_variables(file[0]))
        return files

    def _read_digest_at(self, commit: str) -> str:
        """Return the digest of the inventory in ``commit``, with untracked files as they are now."""
        if self.git.files_changed_since(commit) is None:
            return ""
        changed = self._changed_since(commit)
        texts = {path: self.git.text_at(commit, path) for _, path in changed}
        return self._digest_files(self._files | changed, texts)

    def _digest_files(self, files: Iterable[tuple[Path, Path]], other_texts: Mapping[Path, str]) -> str:
        """Return the digest of ``files``; ``other_texts`` replace those on the disk."""
        contents = []
        for label, path in files:
            if text := other_texts.get(path, self._read_text(path)):
                contents.append(f"{label}\n{text}")
        return self._digest_texts(contents)

    def _digest_texts(self, texts: Iterable[str]) -> str:
        """Return a salted digest that is slow to compute, because ``texts`` may have a password."""
        joined = json.dumps(sorted(texts)).encode()
        return hashlib.scrypt(joined, salt=self.cluster.name.encode(), n=512, r=8, p=1, dklen=12).hex()


def _named_files(cluster: Cluster) -> Iterator[tuple[Path, Path]]:
    """Yield the files that variables name, each after its path on the hosts."""
    settings = cluster.settings
    groups = [settings.kube_apiserver_files, settings.etcd_files]
    groups += [node_inputs.files_of(cluster, host) for host in cluster.hosts().values()]
    groups += [node_inputs.files_of(cluster, host, master=True) for host in cluster.masters]
    for files in groups:
        yield from ((Path(target), source) for target, source in files.items())
    if settings.images:
        yield Path("images"), settings.binaries_manifest


def read_text(path: Path) -> str:
    """Return a file as it would be read from git's output; empty if it cannot be read."""
    try:
        return path.read_text(encoding="utf-8", errors="replace") if path.is_file() else ""
    except OSError:
        return ""


def _hash(text: str) -> str:
    return hashlib.sha256(text.encode(errors="surrogateescape")).hexdigest()
