"""Find evidence that this copy of the inventory had the change of a run, and was edited afterwards.

An inventory that lists a running node on standby looks the same whether it was edited or is out of date.
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache
from typing import TYPE_CHECKING

from scaler.engine.journal import run_names, runs_dir
from scaler.engine.shared.origin import path_digest
from scaler.errors import InputError
from scaler.gateways.inventory import limits
from scaler.gateways.inventory.entries import InventoryEntries
from scaler.gateways.inventory.sources import SourceKind, kind_of, kind_of_text
from scaler.gateways.local.git import FileHistory
from scaler.gateways.local.places import inventory_files
from scaler.model.names import canonical

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from scaler.gateways.kube.journals import InventoryChange, StoredJournal
    from scaler.gateways.local.git import GitCommit
    from scaler.model.inventory import Cluster

_NEVER = datetime.min.replace(tzinfo=UTC)


class InventoryHistory:
    """What the shared ``journals``, this machine's runs and git show of the inventory's past."""

    def __init__(self, cluster: Cluster, journals: Sequence[StoredJournal]) -> None:
        self._cluster = cluster
        self._hosts = cluster.hosts()
        self._summaries = {journal.run: journal.summary for journal in journals}
        self._git = FileHistory(cluster.hosts_file)
        # The hosts of a run share these results.
        self._had_run = cache(lambda run: self._was_used_by(run) or self._follows_commit_of(run))
        self._last_change_before = cache(self._git.last_change_before)
        self._changes_since = cache(self._git.changes_since)
        self._groups_at = cache(self._read_groups)

    def had(self, run: str, change: InventoryChange, name: str) -> bool:
        """Return whether this inventory once listed the host ``name`` as the ``change`` of ``run`` left it."""
        return self._had_run(run) or self._was_committed(run, change, name)

    def _was_used_by(self, run: str) -> bool:
        """Return whether ``run`` used this hosts file on this machine, and git has not discarded its change."""
        own_runs = run_names(self._cluster.name)
        if run not in own_runs:
            return False
        ended = _modified_at(runs_dir(self._cluster.name) / f"{run}.jsonl")
        origin = self._summaries[run].origin
        if origin:
            is_same_file = origin.path_digest == path_digest(self._cluster)
        else:
            # Older releases did not record the path.
            is_same_file = not self._used_another_path(own_runs) and self._is_newer_than(ended)
        if not is_same_file:
            return False
        if not self._git.may_be_tracked():
            return True
        commit_of_run = origin.commit if origin else ""
        return self._git.differs_from(commit_of_run or "HEAD") and self._git.has_only_commits_since(ended)

    def _used_another_path(self, runs: set[str]) -> bool:
        """Return whether one of ``runs`` is known to have used another hosts file."""
        origins = [summary.origin for run, summary in self._summaries.items() if run in runs]
        return any(origin.path_digest != path_digest(self._cluster) for origin in origins if origin)

    def _follows_commit_of(self, run: str) -> bool:
        """Return whether ``run`` only did what a commit asked for, and this inventory comes from a later commit.

        That also covers a generated inventory, whose hosts git does not know.
        """
        summary = self._summaries[run]
        origin = summary.origin
        if not (origin and origin.is_as_committed and self._git.contains(origin.commit)):
            return False
        head = self._git.head()
        has_later_commit = head is not None and head.id != origin.commit
        return (has_later_commit or self._is_dynamic()) and self._is_newer_than(summary.order)

    def _is_dynamic(self) -> bool:
        """Return whether a program or a plugin lists the hosts for each command."""
        return kind_of(self._cluster.hosts_file) in {SourceKind.PROGRAM, SourceKind.PLUGIN}

    def _is_newer_than(self, time: datetime) -> bool:
        """Return whether the list of hosts was written or generated after ``time``."""
        path = self._cluster.hosts_file
        files = inventory_files(path) if path.is_dir() else [path]
        return self._is_dynamic() or any(_modified_at(file) > time for file in files)

    def _was_committed(self, run: str, change: InventoryChange, name: str) -> bool:
        """Return whether the hosts file in git had ``change`` of the host ``name`` at ``run``, or got it later."""
        started = self._summaries[run].order
        reversed_at = self._last_opposite_change(change, name)

        def has_change(commit: GitCommit) -> bool:
            # An older version shows an earlier addition or removal of the same host.
            return commit.authored >= reversed_at and self._shows(commit.id, change, name)

        in_force = self._last_change_before(started)
        if in_force and has_change(in_force):
            return True
        # A later commit must make the change itself: one on an old branch may only have inherited the host's line.
        later = self._changes_since(started)
        return any(has_change(commit) and not self._shows(f"{commit.id}^", change, name) for commit in later)

    def _last_opposite_change(self, change: InventoryChange, name: str) -> datetime:
        """Return when a run last removed the host that ``change`` adds, or added the host that it removes."""
        time = _NEVER
        for summary in self._summaries.values():
            for other in (*summary.inventory, *summary.balancers):
                if other.group == change.group and other.joins != change.joins and name in other.hosts:
                    time = max(time, summary.order)
        return time

    def _shows(self, revision: str, change: InventoryChange, name: str) -> bool:
        """Return whether the hosts file of ``revision`` lists the host ``name`` as ``change`` left it."""
        groups = self._groups_at(revision)
        if not groups.get(self._cluster.group_name("masters")):
            return False
        host = self._hosts.get(name)
        listed_as = host.listed_as if host else ""
        is_listed = canonical(listed_as or name) in groups.get(self._cluster.group_name(change.group), ())
        return is_listed == change.joins

    def _read_groups(self, revision: str) -> dict[str, set[str]]:
        """Return the hosts of each group in the hosts file of ``revision``; none if that cannot be parsed."""
        path = self._cluster.hosts_file
        text = self._git.text_at(revision).removeprefix("\N{BYTE ORDER MARK}")
        kind = kind_of_text(path, text)
        entries = InventoryEntries()
        try:
            if kind is SourceKind.YAML:
                entries.add_yaml(path, text)
            elif kind is SourceKind.INI:
                entries.add_ini(path, text)
            members = limits.members(entries)
        except InputError:
            return {}
        return {group: set(map(_without_port, names)) for group, names in members.items()}


def _without_port(name: str) -> str:
    """Return the canonical name of a host that may be written as HOST:PORT."""
    return canonical(name.partition(":")[0] if name.count(":") == 1 else name)


def _modified_at(path: Path) -> datetime:
    return datetime.fromtimestamp(path.stat().st_mtime, UTC)
