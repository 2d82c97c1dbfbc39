"""Decide whether a setting differs from its applied value by a later edit, or because this copy is out of date.

The rule: a copy may replace an applied value only if it once had that value. It had the value if it was applied from
this directory, or if a commit of this copy has it that is not older than the applied one.
"""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from scaler.app.applied.values import ENVIRONMENT, by_host, names_in
from scaler.app.applied.working_copy import differing
from scaler.gateways.inventory.definitions import GROUPS, UNREADABLE

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.app.applied.values import ValuesByHost
    from scaler.app.applied.working_copy import WorkingCopy
    from scaler.gateways.kube.applied import AppliedInventory

    HostKeys = Collection[tuple[str, str]]

# The settings that say which values of the others a host gets.
_ASSIGNMENTS = frozenset(
    {GROUPS, "pool", "pools", "worker_files", "registries", "kube_apiserver_files", "etcd_files"},
)


class SettingsHistory:
    """Compares ``copy`` with the applied ``inventories``, of which there is at least one."""

    def __init__(self, copy: WorkingCopy, inventories: Sequence[AppliedInventory], *, is_job: bool = False) -> None:
        self._copy = copy
        self._is_job = is_job
        self._own = by_host(copy.values.hosts)
        self._newest_first = [(inventory, by_host(inventory.hosts)) for inventory in reversed(inventories)]
        _, self._applied = self._newest_first[0]
        self._changed = _differences(self._own, self._applied)

    def missing(self) -> dict[str, AppliedInventory]:
        """Return the settings whose applied value this copy may never have had, each with the inventory that set it."""
        missing = {}
        for name, hosts in self._changed.items():
            holders = self._holders(name, hosts)
            is_former = self._has_former_value(name, hosts)
            if not any(self._had(holder, name, needs_order=is_former) for holder in holders):
                missing[name] = _source_of(name, holders)
        return missing

    def unordered(self) -> frozenset[str]:
        """Return the settings of which this copy may have missed a change, even if it has their applied value.

        A commit after this copy's can still come before such a change.
        """
        varied: dict[str, HostKeys] = {}
        for _, values in self._newest_first:
            varied = _differences(self._own, values) | varied
        names = set()
        for name, hosts in varied.items():
            holders = self._holders(name, hosts)
            if name not in self._changed:
                holders = [holder for holder in holders if name not in holder.unordered]
            if not any(self._was_edited_here(holder, {name}) or self._is_in_git(holder, {name}) for holder in holders):
                names.add(name)
        return frozenset(names)

    def _holders(self, name: str, hosts: HostKeys) -> list[AppliedInventory]:
        """Return the inventories since the last change of the setting ``name`` on ``hosts``, newest first."""
        holders: list[AppliedInventory] = []
        for inventory, values in self._newest_first:
            if holders and not all(_agree(values, self._applied, host, name) for host in hosts):
                break
            holders.append(inventory)
        return holders

    def _has_former_value(self, name: str, hosts: HostKeys) -> bool:
        for _, values in self._newest_first:
            for host in hosts:
                if _agree(values, self._own, host, name):
                    return True
        return False

    def _had(self, applied: AppliedInventory, name: str, *, needs_order: bool) -> bool:
        """Return whether this copy once had the setting ``name`` as ``applied`` had it."""
        copy = self._copy
        if name.startswith(ENVIRONMENT) and name in names_in(self._own) and name in names_in(self._applied):
            # Git does not know the password, and a timer has another environment than a shell.
            return not self._is_job and copy.is_at(applied.origin)
        edited = differing(copy.definitions, applied.definitions)
        causes = edited & {name, UNREADABLE}
        if name not in causes or name.startswith("/"):
            causes |= edited & _ASSIGNMENTS
        if not causes and name in copy.looked_up:
            return not self._is_job and copy.is_at(applied.origin)
        if self._was_edited_here(applied, causes):
            return True
        if needs_order and name in applied.unordered:
            return False
        if not causes:
            # Only a program can give other values for the same files.
            return copy.is_dynamic and applied.origin.is_as_committed and copy.git.contains(applied.origin.commit)
        return self._is_in_git(applied, causes)

    def _was_edited_here(self, applied: AppliedInventory, names: Collection[str]) -> bool:
        """Return whether ``applied`` was this directory, and git has not replaced the text of ``names`` since."""
        copy = self._copy
        origin = applied.origin
        if not copy.is_at(origin):
            return False
        if not copy.is_in_git:
            return True
        if not copy.has_only_commits_since(origin):
            return bool(names) and copy.uncommitted.issuperset(names) and copy.git.contains(origin.commit)
        if not self._is_job:
            return True
        # A job cannot know whether somebody has reverted an uncommitted edit, or a script has cleaned the checkout.
        committed = copy.definitions_at(origin.commit) or {}
        return (differing(copy.definitions, committed) | copy.untracked).issuperset(names)

    def _is_in_git(self, applied: AppliedInventory, names: Collection[str]) -> bool:
        """Return whether the history of this copy has the text that ``applied`` had for each of ``names``."""
        copy = self._copy
        wanted = set(names)
        if copy.git.contains(applied.origin.commit):
            wanted &= applied.uncommitted | copy.untracked
        for commit in copy.commits_since(applied.origin) if wanted else ():
            if wanted and (definitions := copy.definitions_at(commit)) is not None:
                wanted &= differing(definitions, applied.definitions)
        return not wanted


def _source_of(name: str, holders: Sequence[AppliedInventory]) -> AppliedInventory:
    """Return the oldest of ``holders``, with the first commit that has its value, as after --commit."""
    oldest = holders[-1]
    committed = next((holder for holder in reversed(holders) if name not in holder.uncommitted), oldest)
    return oldest.model_copy(update={"origin": committed.origin, "uncommitted": committed.uncommitted})


def _differences(first: ValuesByHost, second: ValuesByHost) -> dict[str, HostKeys]:
    """Return the settings that differ, each with its hosts; a host that only one side lists does not count."""
    hosts_by_name = defaultdict(list)
    for host in first.keys() & second.keys():
        for name in differing(first[host], second[host]):
            hosts_by_name[name].append(host)
    return dict(hosts_by_name)


def _agree(first: ValuesByHost, second: ValuesByHost, host: tuple[str, str], name: str) -> bool:
    return host in first and host in second and first[host].get(name) == second[host].get(name)
