"""Find evidence that this copy of the inventory had the change of a run, and was edited afterwards.

An inventory that lists a running node on standby looks the same whether it was edited or is out of date.
"""

from __future__ import annotations

from datetime import UTC, datetime
from functools import cache
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import InputError
from scaler.gateways.inventory import definitions, limits
from scaler.gateways.inventory.entries import InventoryEntries
from scaler.gateways.inventory.sources import files_of
from scaler.model.names import canonical

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.app.applied.working_copy import WorkingCopy
    from scaler.gateways.kube.journals import InventoryChange, InventoryOrigin, JournalSummary
    from scaler.gateways.local.git import GitCommit

_NEVER = datetime.min.replace(tzinfo=UTC)


class PastInventory(NamedTuple):
    """The inventory of a run that ``started`` at that time; a journal that was uploaded late has no ``origin``."""

    started: datetime
    origin: InventoryOrigin | None


class HostHistory:
    """What git and the recorded ``runs`` show of the groups that ``copy`` had."""

    def __init__(self, copy: WorkingCopy, runs: Mapping[str, JournalSummary]) -> None:
        self._copy = copy
        self._cluster = copy.cluster
        self._git = copy.git
        self._hosts = copy.cluster.hosts()
        self._groups_at = cache(self._read_groups)
        # When each host last joined, and last left, each group.
        self._moved_at: dict[tuple[str, str, bool], datetime] = {}
        for summary in runs.values():
            for change in summary.inventory:
                self._moved_at |= {(name, change.group, change.joins): summary.order for name in change.hosts}
        self.moved_hosts = {name for name, _, _ in self._moved_at}

    def had(self, past: PastInventory, change: InventoryChange, name: str) -> bool:
        """Return whether this copy once listed the host ``name`` as ``past`` did after its ``change``."""
        # A commit from before this time can only show an earlier addition or removal of the same host.
        reversed_at = self._moved_at.get((name, change.group, not change.joins), _NEVER)
        if self._was_edited_here(past) or self._follows_commit_of(past, reversed_at):
            return True
        return self._was_committed(past.started, reversed_at, change, name)

    def _was_edited_here(self, past: PastInventory) -> bool:
        """Return whether ``past`` was this hosts file, and git has not discarded its change."""
        origin = past.origin
        if origin is None or not self._copy.is_at(origin):
            return False
        if not self._git.may_be_tracked():
            return True
        return self._copy.has_only_commits_since(origin) and self._git.differs_from(origin.commit)

    def _follows_commit_of(self, past: PastInventory, reversed_at: datetime) -> bool:
        """Return whether ``past`` was a commit, and this copy comes from a later one.

        That also covers a shallow clone, and a generated inventory whose hosts git does not know.
        """
        origin = past.origin
        if not (origin and origin.is_as_committed and self._git.contains(origin.commit)):
            return False
        if self._copy.is_dynamic:
            return True
        if (origin.committed_at or _NEVER) < reversed_at:
            return False
        if self._git.may_be_tracked():
            return True
        return self._copy.origin.commit != origin.commit and self._is_newer_than(past.started)

    def _is_newer_than(self, time: datetime) -> bool:
        """Return whether the list of hosts was generated after ``time``."""
        return any(file.stat().st_mtime > time.timestamp() for file in files_of(self._cluster.hosts_file))

    def _was_committed(self, started: datetime, reversed_at: datetime, change: InventoryChange, name: str) -> bool:
        """Return whether the hosts file in git had ``change`` of the host when its run ``started``, or got it later."""

        def has_change(commit: GitCommit) -> bool:
            return commit.authored >= reversed_at and self._shows(commit.id, change, name)

        in_force = self._git.last_change_before(started)
        if in_force and has_change(in_force):
            return True
        # A later commit must make the change itself: one on an old branch may only have inherited the host's line.
        later = self._git.changes_since(started)
        return any(has_change(commit) and not self._shows(f"{commit.id}^", change, name) for commit in later)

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
        entries = InventoryEntries()
        try:
            for file in files_of(self._cluster.hosts_file):
                definitions.add_entries(entries, file, self._git.text_at(revision, file.resolve()))
            members = limits.members(entries)
        except InputError:
            return {}
        return {group: set(map(_without_port, names)) for group, names in members.items()}


def _without_port(name: str) -> str:
    """Return the canonical name of a host that may be written as HOST:PORT."""
    return canonical(name.partition(":")[0] if name.count(":") == 1 else name)
