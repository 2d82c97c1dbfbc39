"""Decide whether ``apply`` may run unattended. Otherwise a person, or --allow-outdated, confirms the inventory."""

from __future__ import annotations

import shlex
from typing import TYPE_CHECKING

from scaler.applied import checkout
from scaler.applied import record as records
from scaler.applied.groups import names_by_group
from scaler.applied.working_copy import WorkingCopy
from scaler.clients.kube.applied import AppliedRecord
from scaler.clients.local.scaler_process import runs_as_job
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.clients.kube.applied import AppliedInventory
    from scaler.session.session import Session


class InventoryReview:
    """Compares the inventory of ``session``, whose cluster has the hosts that run, with the cluster's ``record``.

    ``lines`` has all reasons why it may be out of date; ``lacks_hosts`` has those that are a run's change of hosts.
    """

    def __init__(self, session: Session, *, prune: bool = False) -> None:
        self._session = session
        self._copy = WorkingCopy(session.cluster)
        self._command = "scaler apply --prune" if prune else "scaler apply"
        try:
            self.record = records.read(session)
        except ScalerError as e:
            self.record = AppliedRecord()
            self._gap = f"the record of what was applied last cannot be read: {e.message}"
        else:
            self._gap = self._describe_gap()
        self.lacks_hosts = checkout.describe_unseen_changes(session, self._copy, self.record)
        self.lines = [*self.lacks_hosts, *self._find_doubts()]

    @property
    def update_advice(self) -> str:
        """How the inventory gets the missing changes."""
        copy = self._copy
        if not copy.is_in_git:
            return "copy the inventory that was applied last"
        lacking = copy.lacks(self.record)
        if lacking and all(copy.git.contains(applied.commit) for applied in lacking):
            # Only the files that git does not track differ.
            if any(applied.untracked for applied in lacking):
                return "copy the files that git does not track from the checkout that applied them"
            files = sorted(map(str, copy.untracked))
            add = shlex.join(["git", "-C", str(copy.cluster.directory), "add", *files])
            return f"encrypt any secret in these files with Ansible Vault, then run: {add} && {self._commit(files)}"
        pull = "git pull --autostash" if copy.uncommitted else "git pull"
        if copy.git.is_shallow():
            return f"{pull}; this clone may also lack the history: git fetch --unshallow"
        return f"{pull}, once whoever applied that inventory has committed and pushed it"

    def _commit(self, files: Sequence[str]) -> str:
        """Return the command that commits ``files``."""
        return shlex.join(
            ["git", "-C", str(self._copy.cluster.directory), "commit", "-m", "Edit the inventory", *files]
        )

    def error(self, lines: list[str]) -> checkout.OutdatedInventoryError:
        """Return the refusal of a command that nobody watches, for the reasons in ``lines``."""
        return self._refusal("may be out of date", lines, self.update_advice)

    def annotate[P: Plan](self, plan: P, *, is_reviewed: bool, commits: bool = False) -> P:
        """Return ``plan`` with each change that it may undo; refuse it unless the rule holds or it ``is_reviewed``."""
        lines = [*self.lines, *self._find_overruled_lines(plan)]
        if not (is_reviewed or plan.empty):
            self._must_follow_rule(lines, commits=commits)
        if not lines or self.accepts_as_applied(plan, is_reviewed=False):
            return plan
        if plan.empty:
            fix = f"{self.update_advice}; if this inventory is current, run in a terminal: {self._command}"
            messages = [f"this inventory may be out of date: {line}" for line in lines]
            findings = [Finding.action("inventory-outdated", message, fix=fix) for message in messages]
        else:
            findings = [Finding.impact("undoes-change", f"this plan may undo a change: {line}") for line in lines]
            findings.append(Finding.impact("undoes-change", f"to keep what was applied: {self.update_advice}"))
        return plan.with_warnings(*findings)

    def accepts_as_applied(self, plan: Plan, *, is_reviewed: bool) -> bool:
        """Return whether ``plan`` has nothing to do, and this inventory may replace those in the record."""
        if not plan.empty:
            return False
        if not self.lines:
            return self._is_clean()
        has_same_hosts = names_by_group(self._session.cluster) == names_by_group(self._copy.cluster)
        is_complete = has_same_hosts and not plan.skipped
        return is_complete and (is_reviewed or self.lines == [self._gap])

    def _must_follow_rule(self, lines: list[str], *, commits: bool) -> None:
        if lines:
            raise self.error(lines)
        # A job must not commit an edit that somebody has left unfinished.
        commits_own_edits = commits and not runs_as_job()
        if not (commits_own_edits or self._is_clean()):
            files = [str(file) for file in self._copy.uncommitted]
            raise self._refusal("has uncommitted changes", files, self._commit(files))

    def _is_clean(self) -> bool:
        """Return whether all edits are committed, or were confirmed in an earlier run."""
        copy = self._copy
        return not copy.uncommitted or any(applied.digest == copy.digest for applied in self.record.inventories)

    def _refusal(self, state: str, lines: list[str], advice: str) -> checkout.OutdatedInventoryError:
        confirm = f"confirm it in a terminal: {self._command}"
        if not runs_as_job():
            confirm = f"run the command in a terminal without --yes, or use: {self._command} --allow-outdated --yes"
        return checkout.OutdatedInventoryError(
            "\n".join([f"{self._copy.cluster.directory} {state}, so it is not applied:", *lines]),
            hint=f"{advice}; to apply this inventory as it is, {confirm}",
        )

    def _describe_gap(self) -> str:
        """Return why the record does not say what was applied last; empty if it does, or if nothing was."""
        if self.record.has_gap:
            return "the cluster has no record of the inventory that was applied last"
        run = self.record.find_unrecorded_apply() or self._find_apply_without_record()
        return f"run {run} applied an inventory that the cluster has no record of" if run else ""

    def _find_apply_without_record(self) -> str:
        """Return an apply that has failed, or has changed only labels: its summary does not show that."""
        journals = records.journals_of(self._session)
        if self.record.inventories or not journals:
            return ""
        for run in reversed(self._session.all_runs()):
            is_apply = isinstance(run.plan, Plan) and run.plan.applies_inventory and run.plan.reconfigured_hosts
            if is_apply and run.name in journals:
                return run.name
        return ""

    def _find_doubts(self) -> Iterator[str]:
        copy = self._copy
        if self._gap:
            yield self._gap
        for applied in copy.lacks(self.record):
            yield self._describe_lack(applied)
        for applied in self.record.inventories:
            if commit := copy.find_overruled_edit(self.record, applied):
                yield f"commit {commit[:12]} is older than an apply that a person has confirmed against other changes"
            # A timer has another environment than a shell.
            may_replace = applied.directory == copy.directory and not runs_as_job()
            names = copy.find_other_values(applied)
            if names and not may_replace:
                yield f"{_describe(applied)} had other values for {', '.join(names)}"

    def _find_overruled_lines(self, plan: Plan) -> Iterator[str]:
        """Yield the lines that ``plan`` would bring back: after a squash, no commit shows that they are old."""
        for line in sorted(plan.changed_lines("+")):
            if records.digest_line(line) in self.record.overruled_lines:
                yield f"a person has confirmed an apply that deleted this line of {line}"

    def _describe_lack(self, applied: AppliedInventory) -> str:
        copy = self._copy
        if not copy.is_in_git:
            return f"{_describe(applied)} has other files, and is in another directory"
        if copy.git.contains(applied.commit):
            untracked = ", ".join(sorted(map(str, copy.untracked))) or "none"
            return f"{_describe(applied)} differs in the files that git does not track; here: {untracked}"
        commit = f"commit {applied.commit[:12]}" if applied.commit else "not committed at that time"
        return f"this checkout's history lacks {_describe(applied)} ({commit})"


def _describe(applied: AppliedInventory) -> str:
    when = f"in run {applied.run}" if applied.run else "last"
    return f"the inventory that {applied.operator} applied {when}"
