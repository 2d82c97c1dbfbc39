"""Read the cluster's record of what was applied last, and add an inventory to it."""

from __future__ import annotations

from contextlib import suppress
from itertools import pairwise
from typing import TYPE_CHECKING, TypeGuard

from scaler.app.applied.settings_history import SettingsHistory
from scaler.app.applied.values import by_host
from scaler.app.applied.working_copy import WorkingCopy
from scaler.engine import lock
from scaler.engine.journal import run_names
from scaler.engine.shared import last_changes
from scaler.engine.shared.origin import read_machine_digest
from scaler.errors import ScalerError
from scaler.gateways.kube import ForbiddenError, InvalidError, applied
from scaler.gateways.kube.applied import AppliedInventory, AppliedRecord, HostValues
from scaler.migrations.origins import add_machine
from scaler.model.findings import Finding
from scaler.plan.plan import Plan
from scaler.steps.base import hosts_except

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.run import Outcome
    from scaler.engine.runner import Runner
    from scaler.gateways.kube.journals import JournalSummary, StoredJournal
    from scaler.model.inventory import Host
    from scaler.plan.plan import AnyPlan

# The older inventories are evidence for copies that have not been used since.
_MAX_INVENTORIES = 20
_MAX_WITHOUT_RUN = 5
# Each host with its own variables has a set of values in each inventory.
_MAX_VALUE_SETS = 2000


def read(session: Runner) -> AppliedRecord:
    """Return the record with the changes in the journals; raises ScalerError if one of them cannot be read."""
    journals = session.shared_journals
    if journals and journals.error and not journals.stored:
        raise journals.error
    record = last_changes.merge(applied.read(session.kube), _journals_of(session))
    return record.model_copy(update={"runs": _migrate(session, record.runs)})


def read_runs(session: Runner) -> dict[str, JournalSummary]:
    """Return the runs with the last change of each host and of the endpoint, as far as they can be read."""
    if session.shared_journals:
        with suppress(ScalerError):
            return read(session).runs
    return _migrate(session, last_changes.merge(AppliedRecord(), _journals_of(session)).runs)


def read_journals(session: Runner) -> dict[str, JournalSummary]:
    """Return the summaries of all journals that the cluster has, by run."""
    return _migrate(session, {run: journal.summary for run, journal in _journals_of(session).items()})


def _migrate(session: Runner, summaries: Mapping[str, JournalSummary]) -> dict[str, JournalSummary]:
    return add_machine(summaries, run_names(session.name), read_machine_digest(session.cluster))


def read_last_run(session: Runner) -> str:
    """Return the run that has recorded its inventory last; empty if there is none, or the record is not accessible."""
    try:
        return applied.read(session.kube).last_run
    except ForbiddenError, InvalidError:
        return ""


def unrecorded_run(record: AppliedRecord) -> str:
    """Return the last run that has applied settings, if it could not add its inventory to the record."""
    for run, summary in reversed(record.runs.items()):
        is_replaced = record.applied_after is not None and summary.order <= record.applied_after
        if summary.applied_settings and not is_replaced and run != record.last_run:
            return run
    return ""


def is_round_of_apply(plan: AnyPlan) -> TypeGuard[Plan]:
    """Return whether ``plan`` is reviewed and recorded; a removal with --dead also works on the hosts that run."""
    return isinstance(plan, Plan) and plan.applies_inventory and not (plan.dead or plan.rolls_back or plan.without_api)


def add_run(session: Runner, run: str) -> list[Finding]:
    """Record that ``run`` applies the inventory. Return a warning if the cluster forbids that; raise other errors."""
    copy = WorkingCopy(session.cluster)
    try:
        applied.update(session.kube, lambda record: _with_inventory(record, session, copy, run))
    except (ForbiddenError, InvalidError) as e:
        unrecorded = Finding.action(
            "applied-not-recorded",
            f"the applied inventory is not recorded, so another checkout may undo it: {e.message}",
            fix="allow scaler to write the Secret kube-system/scaler-applied, then run: scaler apply",
        )
        return [unrecorded]
    return []


def add_outcome(session: Runner, plan: Plan, outcome: Outcome) -> None:
    """Record the settings of the hosts that another command than apply has installed."""
    installed = set(outcome.succeeded).difference(plan.present)
    hosts = [host for host in plan.joining if host.name in installed]
    if plan.creates_cluster and not outcome.failed:
        add_matching(session, AppliedRecord())
    elif hosts and plan.adds_to and not (plan.applies_inventory or plan.without_api):
        _add_join(session, outcome.run, plan.adds_to, hosts)


def add_matching(session: Runner, reviewed: AppliedRecord | None) -> None:
    """Record that the cluster matches the inventory, as evidence for later edits of this copy or its commit.

    No Lease is held, so other values replace only those of the ``reviewed`` record.
    """
    copy = WorkingCopy(session.cluster)

    def edit(record: AppliedRecord) -> AppliedRecord:
        if (reviewed and record.last_run == reviewed.last_run) or _has_values_of(record, copy):
            return _with_inventory(record, session, copy, run="")
        return record

    with suppress(ScalerError):
        applied.update(session.kube, edit)


def _add_join(session: Runner, run: str, group: str, hosts: Sequence[Host]) -> None:
    """Record the values that ``hosts`` got when they joined ``group``, unless an applied inventory had them."""
    names = {host.name for host in hosts}
    others = hosts_except(session.cluster.standby, names)
    members = (*hosts_except(getattr(session.cluster, group), names), *hosts)
    copy = WorkingCopy(session.cluster.model_copy(update={group: members, "standby": tuple(others)}))

    def edit(record: AppliedRecord) -> AppliedRecord:
        new_values = _new_values(record, copy, names) if record.inventories else ()
        if not new_values:
            return record
        join = _describe(AppliedRecord(), session, copy, run).model_copy(update={"hosts": new_values})
        return record.model_copy(update={"joins": (*record.joins, join)[-_MAX_INVENTORIES:]})

    with suppress(ScalerError):
        applied.update(session.kube, edit)


def _new_values(record: AppliedRecord, copy: WorkingCopy, names: set[str]) -> tuple[HostValues, ...]:
    """Return those values of the hosts ``names`` that no recorded inventory has."""
    known: set[tuple[str, str]] = set()
    for inventory in record.inventories:
        known.update(*(alike.values.items() for alike in inventory.hosts))
    found = []
    for alike in copy.values.hosts:
        hosts = tuple(name for name in alike.hosts if name in names)
        values = dict(alike.values.items() - known)
        if hosts and values:
            found.append(HostValues(group=alike.group, hosts=hosts, values=values))
    return tuple(found)


def _journals_of(session: Runner) -> Mapping[str, StoredJournal]:
    return session.shared_journals.stored if session.shared_journals else {}


def _has_values_of(record: AppliedRecord, copy: WorkingCopy) -> bool:
    return bool(record.inventories) and by_host(record.inventories[-1].hosts) == by_host(copy.values.hosts)


def _with_inventory(record: AppliedRecord, session: Runner, copy: WorkingCopy, run: str) -> AppliedRecord:
    record = last_changes.merge(record, _journals_of(session))
    if unrecorded_run(record):
        record = record.with_gap()
    inventories = list(record.inventories)
    is_repeated = _has_values_of(record, copy) and inventories[-1].origin == copy.origin
    if not is_repeated:
        inventories.append(_describe(record, session, copy, run))
    update = {
        "inventories": _most_useful(inventories),
        "joins": (),
        "applied_after": record.merged_until,
        "last_run": run or record.last_run,
        "has_gap": False,
    }
    return record.model_copy(update=update)


def _describe(record: AppliedRecord, session: Runner, copy: WorkingCopy, run: str) -> AppliedInventory:
    now = session.clock.now()
    process = lock.this_process("apply", now)
    has_history = bool(record.inventories and copy.origin.commit)
    return AppliedInventory(
        run=run,
        operator=f"{process.user}@{process.host}",
        at=now,
        origin=copy.origin,
        hosts=copy.values.hosts,
        definitions=copy.definitions,
        uncommitted=copy.uncommitted,
        unordered=SettingsHistory(copy, record.inventories).unordered() if has_history else frozenset(),
    )


def _most_useful(inventories: list[AppliedInventory]) -> tuple[AppliedInventory, ...]:
    """Return the inventories to keep; a job that finds nothing to do must not push out those with changes."""
    repetitions = []
    for previous, inventory in pairwise(inventories):
        if not inventory.run and by_host(inventory.hosts) == by_host(previous.hosts):
            repetitions.append(inventory)
    dropped = repetitions[:-_MAX_WITHOUT_RUN]
    kept = [inventory for inventory in inventories if inventory not in dropped]
    count = min(_MAX_INVENTORIES, 1 + _MAX_VALUE_SETS // len(kept[-1].hosts))
    return tuple(kept[-count:])
