"""Read the cluster's record of what was applied last, and add an inventory to it."""

from __future__ import annotations

import hashlib
from contextlib import suppress
from datetime import timedelta
from typing import TYPE_CHECKING, TypeGuard

from scaler.applied.working_copy import WorkingCopy
from scaler.clients.kube import ForbiddenError, InvalidError, applied
from scaler.clients.kube.applied import AppliedInventory, AppliedRecord
from scaler.engine import history, lock
from scaler.engine.shared import last_changes
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from scaler.clients.kube.journals import StoredJournal
    from scaler.engine.run import Outcome
    from scaler.engine.run_summary import Run
    from scaler.engine.runner import Runner
    from scaler.model.plans.plan import AnyPlan

# With more copies that do not descend from each other, the record has a gap.
_MAX_INVENTORIES = 20


def read(session: Runner) -> AppliedRecord:
    """Return the record with the changes in the journals; raises ScalerError if one of them cannot be read."""
    journals = session.shared_journals
    if journals and journals.error and not journals.stored:
        raise journals.error
    record = last_changes.merge(applied.read(session.kube), journals_of(session))
    return _without_restored_runs(record, session.name) if record.runs else record


def _without_restored_runs(record: AppliedRecord, cluster: str) -> AppliedRecord:
    """Return ``record`` without the runs from a snapshot, if its restore was interrupted before it reviewed them."""
    restores = [run for run in history.runs(cluster) if _has_brought_snapshot(run)]
    if not restores or _has_tag(restores[-1].completed, Tag.DROPS_OLD_RECORDS):
        return record
    later = {run: summary for run, summary in record.runs.items() if summary.order > restores[-1].sort_time}
    return record.model_copy(update={"runs": later})


def _has_brought_snapshot(run: Run) -> bool:
    """Return whether ``run`` has replaced etcd's data by a snapshot, or continues a run that has."""
    if not run.plan or not run.plan.has_step(Tag.DROPS_OLD_RECORDS):
        return False
    return not run.plan.has_step(Tag.REPLACES_DATA) or _has_tag(run.begun, Tag.REPLACES_DATA)


def _has_tag(steps_by_host: Mapping[str, list[str]], tag: Tag) -> bool:
    return any(step_matches(step, tag) for steps in steps_by_host.values() for step in steps)


def read_available(session: Runner) -> AppliedRecord:
    """Return the record, or what the journals have of it if it cannot be read."""
    if session.shared_journals:
        with suppress(ScalerError):
            return read(session)
    return last_changes.merge(AppliedRecord(), journals_of(session))


def read_last_run(session: Runner) -> str:
    """Return the run that has recorded its inventory last; empty if there is none, or the record is not accessible."""
    try:
        return applied.read(session.kube).last_run
    except ForbiddenError, InvalidError:
        return ""


def journals_of(session: Runner) -> Mapping[str, StoredJournal]:
    """Return the journals that the cluster has, by run."""
    return session.shared_journals.stored if session.shared_journals else {}


def is_round_of_apply(plan: AnyPlan) -> TypeGuard[Plan]:
    """Return whether ``plan`` is reviewed and recorded; a removal with --dead also works on the hosts that run."""
    return isinstance(plan, Plan) and plan.applies_inventory and not (plan.dead or plan.rolls_back or plan.without_api)


def _moves_hosts(plan: AnyPlan) -> bool:
    """Return whether ``plan`` installs or removes hosts of a running cluster, and writes that into the inventory."""
    if not isinstance(plan, Plan) or plan.creates_cluster or plan.without_api:
        return False
    return plan.has_step(Tag.ADDS_TO_INVENTORY, Tag.REMOVES_FROM_INVENTORY)


def add_run(session: Runner, plan: AnyPlan, run: str) -> list[Finding]:
    """Record the inventory that ``run`` gives to hosts. Return a warning if the cluster forbids that to apply."""
    copy = WorkingCopy(session.cluster)
    if not is_round_of_apply(plan):
        if _moves_hosts(plan):
            _add_beside_others(session, copy, run)
        return []
    try:
        applied.update(session.kube, lambda record: _with_apply(_with_lines(record, copy, plan), session, copy, run))
    except (ForbiddenError, InvalidError) as e:
        unrecorded = Finding.action(
            "applied-not-recorded",
            f"the applied inventory is not recorded, so another checkout may undo it: {e.message}",
            fix="allow scaler to write the Secret kube-system/scaler-applied, then run: scaler apply",
        )
        return [unrecorded]
    return []


def _add_beside_others(session: Runner, copy: WorkingCopy, run: str) -> None:
    # Without the record, the change in the run's journal needs a person.
    with suppress(ScalerError):
        applied.update(session.kube, lambda record: _with_other_run(record, session, copy, run))


def add_outcome(session: Runner, plan: Plan, outcome: Outcome) -> None:
    """Record the inventory as the run has left it."""
    if plan.creates_cluster and not outcome.failed:
        add_matching(session, AppliedRecord())
    has_repaired_api = plan.without_api and plan.has_step(Tag.CONFIGURES_UNHEALTHY) and not outcome.failed
    if not (is_round_of_apply(plan) or _moves_hosts(plan) or has_repaired_api):
        return
    copy = WorkingCopy(session.cluster)
    if has_repaired_api:
        # Nothing could be read or recorded before this run, and it has changed only the services that were down.
        session.download_journals()
        _add_beside_others(session, copy, outcome.run)

    def edit(record: AppliedRecord) -> AppliedRecord:
        if record.last_run != outcome.run or not record.inventories:
            return record
        *others, before = record.inventories
        after = before
        if before.digest != copy.digest:
            after = _describe(session, copy, outcome.run)
        elif others:
            # The run may have reversed a change that comes after its commit, so only a new commit counts.
            after = before.model_copy(update={"commit": "", "written": _before_next_commit(session)})
        return record.model_copy(update={"inventories": (*others, after), "has_last_run_ended": True})

    with suppress(ScalerError):
        applied.update(session.kube, edit)


def add_matching(session: Runner, reviewed: AppliedRecord | None) -> None:
    """Record that the cluster matches the inventory, which then counts as applied.

    No Lease is held, so it replaces only the inventories of the ``reviewed`` record, or itself.
    """
    copy = WorkingCopy(session.cluster)

    def edit(record: AppliedRecord) -> AppliedRecord:
        is_recorded = [inventory.digest for inventory in record.inventories] == [copy.digest]
        if is_recorded or (reviewed and record.last_run == reviewed.last_run):
            return _with_apply(record, session, copy, run="")
        return record

    with suppress(ScalerError):
        applied.update(session.kube, edit)


def digest_line(line: str) -> str:
    """Return the digest of a line in a plan, which has no secrets."""
    return hashlib.sha256(line.encode()).hexdigest()[:16]


def _with_lines(record: AppliedRecord, copy: WorkingCopy, plan: Plan) -> AppliedRecord:
    """Return the record with the lines that ``plan`` deletes against the rule, and without those that it writes."""
    lines = set(record.overruled_lines)
    if copy.lacks(record):
        lines.update(map(digest_line, plan.changed_lines("-")))
    lines.difference_update(map(digest_line, plan.changed_lines("+")))
    return record.model_copy(update={"overruled_lines": frozenset(lines)})


def _with_apply(record: AppliedRecord, session: Runner, copy: WorkingCopy, run: str) -> AppliedRecord:
    """Return the record in which ``copy`` replaces all inventories."""
    record = _with_run(record, session, run)
    update: dict[str, object] = {"inventories": (_successor(record, session, copy, run),), "has_gap": False}
    if copy.lacks(record):
        update["overruled_at"] = session.clock.now()
    return record.model_copy(update=update)


def _with_other_run(record: AppliedRecord, session: Runner, copy: WorkingCopy, run: str) -> AppliedRecord:
    """Return the record with ``copy`` beside the inventories that it lacks, since other hosts keep those."""
    record = _with_run(record, session, run)
    lacking = copy.lacks(record)
    kept = [each for each in record.inventories if each in lacking or _must_stay(record, each, copy)]
    if len(kept) >= _MAX_INVENTORIES:
        return record.with_gap()
    own = _successor(record, session, copy, run)
    return record.model_copy(update={"inventories": (*kept, own)})


def _must_stay(record: AppliedRecord, inventory: AppliedInventory, copy: WorkingCopy) -> bool:
    """Return whether an apply would learn less from ``copy`` than from the ``inventory`` that it descends from."""
    lacks_commit = bool(inventory.commit) and copy.is_in_git and not copy.find_commit(inventory)
    return lacks_commit or bool(copy.find_other_values(inventory) or copy.find_overruled_edit(record, inventory))


def _with_run(record: AppliedRecord, session: Runner, run: str) -> AppliedRecord:
    """Return the record that has all earlier runs, with ``run`` as the last one."""
    stored = {name: journal for name, journal in journals_of(session).items() if name != run}
    record = last_changes.merge(record, stored)
    if record.find_unrecorded_apply():
        record = record.with_gap()
    orders = [journal.summary.order for journal in stored.values()]
    update: dict[str, object] = {"applied_after": max(orders, default=record.applied_after)}
    if run:
        update |= {"last_run": run, "has_last_run_ended": False}
    return record.model_copy(update=update)


def _successor(record: AppliedRecord, session: Runner, copy: WorkingCopy, run: str) -> AppliedInventory:
    """Return the description of ``copy``; the same files from an older commit do not replace the recorded commit."""
    own = _describe(session, copy, run)
    for recorded in record.inventories:
        if recorded.digest != own.digest:
            continue
        if not run:
            own = own.model_copy(update={"run": recorded.run, "operator": recorded.operator})
        if not (own.commit and copy.find_commit(recorded)):
            origin = {"commit": recorded.commit, "written": recorded.written, "untracked": recorded.untracked}
            return own.model_copy(update=origin)
    return own


def _describe(session: Runner, copy: WorkingCopy, run: str) -> AppliedInventory:
    process = lock.this_process("apply", session.clock.now())
    commit = copy.last_commit
    return AppliedInventory(
        run=run,
        operator=f"{process.user}@{process.host}",
        digest=copy.digest,
        directory=copy.directory,
        commit=commit.id if commit else "",
        written=commit.authored if commit else _before_next_commit(session),
        untracked=copy.untracked_digest,
        environment=copy.environment,
    )


def _before_next_commit(session: Runner) -> datetime:
    """Return a time before any commit from now on; those have whole seconds, and --commit follows at once."""
    return session.clock.now().replace(microsecond=0) - timedelta(seconds=1)
