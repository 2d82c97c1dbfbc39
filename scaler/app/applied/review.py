"""Find what ``apply`` may undo. Only a person who sees that list, or --allow-outdated, accepts it."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING

from scaler.app.applied import record as records
from scaler.app.applied.host_history import HostHistory, PastInventory
from scaler.app.applied.settings_history import SettingsHistory
from scaler.app.applied.values import by_host, names_in
from scaler.app.applied.working_copy import WorkingCopy
from scaler.app.inventory.groups import names_by_group
from scaler.app.runs import checkout
from scaler.errors import ScalerError
from scaler.gateways.inventory.definitions import GROUPS
from scaler.gateways.kube.applied import AppliedRecord
from scaler.gateways.kube.journals import InventoryChange
from scaler.gateways.local.scaler_process import runs_as_job
from scaler.model.findings import Finding
from scaler.model.summaries import host_list, shown
from scaler.plan.plan import Plan

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.app.session import Session
    from scaler.gateways.kube.applied import AppliedInventory
    from scaler.gateways.kube.journals import InventoryOrigin

_CONFIRM = "run the command in a terminal without --yes, or use: scaler apply --allow-outdated"


class InventoryReview:
    """Compares the inventory of ``session``, whose cluster has the hosts that run, with the cluster's ``record``.

    ``lacks_hosts`` and ``doubts`` have a line for each change that the inventory may never have had.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._copy = WorkingCopy(session.cluster)
        self.doubts: list[str] = []
        # The record does not say which values the hosts have.
        self._lacks_values = True
        try:
            self.record = records.read(session)
        except ScalerError as e:
            self.record = AppliedRecord()
            self.doubts.append(f"the record of what was applied last cannot be read: {e.message}")
        else:
            self.doubts += self._find_doubts()
        self.lacks_hosts = checkout.describe_unseen_changes(session, self._copy, self.record.runs)

    @property
    def lines(self) -> list[str]:
        """All reasons why the inventory may be out of date."""
        return [*self.lacks_hosts, *self.doubts]

    @property
    def update_advice(self) -> str:
        """How the inventory gets the missing changes."""
        if not self._copy.origin.commit:
            return "copy the inventory that was applied last"
        if self._copy.git.is_shallow():
            return "git pull; this clone may also lack the history: git fetch --unshallow"
        return "git pull if the applied change was pushed, or else copy or merge it"

    def error(self) -> checkout.OutdatedInventoryError:
        """Return the refusal of a command that nobody watches."""
        confirm = "review and confirm it in a terminal: scaler apply" if runs_as_job() else _CONFIRM
        return checkout.OutdatedInventoryError(
            "\n".join([f"{self._copy.cluster.directory} may be out of date, so it is not applied:", *self.lines]),
            hint=f"{self.update_advice}; to apply this inventory as it is, {confirm}",
        )

    def annotate[P: Plan](self, plan: P, *, is_reviewed: bool) -> P:
        """Return ``plan`` with each change that it may undo; refuse it unless it ``is_reviewed``."""
        if not self.lines or self.is_settled_by(plan):
            return plan
        if not is_reviewed and not plan.empty:
            raise self.error()
        if plan.empty:
            messages = [f"this inventory may be out of date: {line}" for line in self.lines]
            findings = [Finding.action("inventory-outdated", message, fix=self.update_advice) for message in messages]
        else:
            findings = [Finding.impact("undoes-change", f"this plan may undo a change: {line}") for line in self.lines]
            findings.append(Finding.impact("undoes-change", f"to keep what was applied: {self.update_advice}"))
        return plan.with_warnings(*findings)

    def is_settled_by(self, plan: Plan) -> bool:
        """Return whether ``plan`` shows that the cluster has this inventory, where the record could not."""
        has_same_hosts = names_by_group(self._session.cluster) == names_by_group(self._copy.cluster)
        return self._lacks_values and plan.empty and not plan.skipped and has_same_hosts and not self.lacks_hosts

    def _find_doubts(self) -> Iterator[str]:
        record = self.record
        if record.has_gap:
            yield "the cluster has no record of the inventory that was applied last"
            return
        unrecorded = self._unrecorded_apply()
        self._lacks_values = bool(unrecorded) or not record.inventories
        if unrecorded:
            run, origin = unrecorded
            if not self._follows(origin):
                yield f"run {run} applied settings{_describe_origin(origin)}, which this inventory may lack"
        if record.inventories:
            yield from self._describe_settings()
            yield from self._describe_groups()

    def _unrecorded_apply(self) -> tuple[str, InventoryOrigin | None] | None:
        """Return the last run that has applied settings, if it could not add its inventory to the record."""
        journals = records.read_journals(self._session)
        if not self.record.inventories and journals:
            # The summary does not show a run that has failed, or has changed only labels.
            for run in reversed(self._session.all_runs()):
                is_apply = isinstance(run.plan, Plan) and run.plan.applies_inventory and run.plan.reconfigured_hosts
                if is_apply and run.name in journals:
                    return run.name, journals[run.name].origin
        name = records.unrecorded_run(self.record)
        return (name, self.record.runs[name].origin) if name else None

    def _follows(self, origin: InventoryOrigin | None) -> bool:
        """Return whether this copy comes after all settings of ``origin``."""
        copy = self._copy
        if origin is None:
            return False
        if origin == copy.origin or not copy.is_in_git:
            return copy.is_at(origin)
        return origin.is_as_committed and copy.git.contains(origin.commit) and not copy.untracked - {GROUPS, "images"}

    def _describe_settings(self) -> Iterator[str]:
        missing = SettingsHistory(self._copy, self.record.inventories, is_job=runs_as_job()).missing()
        for join in self.record.joins:
            recorded = names_in(by_host(join.hosts))
            of_join = SettingsHistory(self._copy, [join], is_job=runs_as_job()).missing()
            missing |= dict.fromkeys(recorded.intersection(of_join), join)
        names_by_source = defaultdict(list)
        for name, inventory in sorted(missing.items()):
            names_by_source[_describe(inventory, is_committed=name not in inventory.uncommitted)].append(name)
        for source, names in names_by_source.items():
            yield f"{source} has other values for {', '.join(names)}"

    def _describe_groups(self) -> Iterator[str]:
        """Yield the hosts that would join or leave although no run has moved them, unless that is a later edit."""
        inventories = self.record.inventories
        listings = [by_host(inventory.hosts) for inventory in inventories]
        history = HostHistory(self._copy, self.record.runs)
        running = names_by_group(self._session.cluster)
        for group, listed in names_by_group(self._copy.cluster).items():
            doubtful = []
            for name in sorted((listed ^ running[group]) - history.moved_hosts):
                change = InventoryChange.model_validate({"group": group, "joins": name not in listed, "hosts": [name]})
                holders = []
                for inventory, listing in zip(reversed(inventories), reversed(listings), strict=True):
                    if ((group, name) in listing) != change.joins:
                        break
                    holders.append(PastInventory(inventory.at, inventory.origin))
                if holders and not any(history.had(holder, change, name) for holder in holders):
                    doubtful.append(name)
            if doubtful:
                source = _describe(inventories[-1], is_committed=GROUPS not in inventories[-1].uncommitted)
                yield f"{source} differs in '{self._copy.cluster.group_name(group)}': {shown(host_list(doubtful))}"


def _describe(inventory: AppliedInventory, *, is_committed: bool) -> str:
    origin = inventory.origin.model_copy(update={"is_as_committed": is_committed})
    when = f"in run {inventory.run}" if inventory.run else f"on {inventory.at:%Y-%m-%d}"
    return f"the inventory that {inventory.operator} applied {when}{_describe_origin(origin)}"


def _describe_origin(origin: InventoryOrigin | None) -> str:
    if origin is None or not origin.commit:
        return ""
    edits = "" if origin.is_as_committed else "edits after "
    return f" ({edits}commit {origin.commit[:12]})"
