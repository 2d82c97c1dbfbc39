"""Refuse an inventory that lacks what a run on another machine has written into its own copy."""

from __future__ import annotations

import shlex
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.applied.record import read_available
from scaler.applied.working_copy import WorkingCopy
from scaler.clients import kube
from scaler.errors import GuardError, InputError, PreflightError, ScalerError
from scaler.model.endpoints import join_host_port
from scaler.model.etcd import peer_url
from scaler.model.plans.changes import ADD_COMMANDS, REMOVE_COMMANDS
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import Tag
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.summaries import host_list

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from scaler.clients.kube.applied import AppliedRecord
    from scaler.clients.kube.journals import InventoryChange, JournalSummary
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import AnyPlan
    from scaler.session.session import Session

    # The runs with the last change of each host and of the endpoint, oldest first.
    Runs = Mapping[str, JournalSummary]

# With more names, one list is faster than a request for each.
_FEW = 20
_GROUPS = ("workers", "masters", "etcd", "loadbalancers")


class OutdatedInventoryError(InputError):
    """The inventory lacks a change that a run has made; nothing was changed."""


class RecordedChange(NamedTuple):
    """A ``change`` that ``run`` has written into its inventory."""

    run: str
    change: InventoryChange


def must_be_current(session: Session, plan: AnyPlan) -> None:
    """Raise OutdatedInventoryError if the inventory lacks a change that was made from another machine.

    Such a change is a new API endpoint, or added or removed hosts. A ``plan`` that repeats the change is allowed.
    """
    new_endpoint = plan.new_endpoint if isinstance(plan, Plan) else ""
    applied = read_available(session)
    if error := _outdated_endpoint_error(session, applied.runs, planned=new_endpoint):
        raise error
    unseen, edited = _split_missing_changes(session, WorkingCopy(session.cluster), applied)
    missing_host_changes = unseen | edited
    if not missing_host_changes or _repairs_inventory(plan, set(missing_host_changes)):
        return
    # The first check excused an outdated endpoint that the plan corrects. Without ``planned``, it reports that case.
    plan_corrects_endpoint = bool(new_endpoint) and _outdated_endpoint_error(session, applied.runs) is not None
    if plan_corrects_endpoint:
        # A later command can correct the hosts.
        return
    raise _hosts_error(session.cluster, unseen) if unseen else _edits_error(session.cluster, edited)


def describe_unseen_changes(session: Session, copy: WorkingCopy, applied: AppliedRecord) -> list[str]:
    """Return a line for each change of hosts that ``copy`` lacks, and may never have had.

    Raises OutdatedInventoryError if it lacks a new API endpoint.
    """
    if error := _outdated_endpoint_error(session, applied.runs):
        raise error
    unseen, _ = _split_missing_changes(session, copy, applied)
    return _describe_changes(copy.cluster, unseen)


def _split_missing_changes(
    session: Session, copy: WorkingCopy, applied: AppliedRecord
) -> tuple[dict[str, RecordedChange], dict[str, RecordedChange]]:
    """Return the missing changes that ``copy`` may never have had, and those that an edit has reversed."""
    missing = missing_changes(session, applied.runs)
    if not missing or not applied.inventories or copy.lacks(applied):
        return missing, {}
    if any(copy.find_overruled_edit(applied, inventory) for inventory in applied.inventories):
        return missing, {}
    unseen = {name: record for name, record in missing.items() if not applied.covers(record.run)}
    edited = {name: record for name, record in missing.items() if applied.covers(record.run)}
    return unseen, edited


def _repairs_inventory(plan: AnyPlan, outdated: set[str]) -> bool:
    """Return whether ``plan`` writes all ``outdated`` hosts into the inventory, or changes no other host."""
    # The hosts of a plan for a number of workers were chosen from the outdated inventory.
    if not isinstance(plan, Plan) or plan.sizing is not None:
        return False
    written = set(plan.hosts_of(Tag.ADDS_TO_INVENTORY, Tag.REMOVES_FROM_INVENTORY))
    if not written:
        return False
    planned = {host.name for host in plan.hosts}
    return outdated <= written or planned <= outdated


@contextmanager
def explaining_refusals(session: Session, *, applies_edits: bool = False) -> Iterator[None]:
    """If the block refuses a change and the inventory is out of date, add that likely cause to the error.

    An edit that is not applied yet is such a cause too, except for the command that ``applies_edits``.
    """
    try:
        yield
    except OutdatedInventoryError:
        raise
    except (InputError, PreflightError, GuardError) as refusal:
        # A failed search for the cause must not hide the refusal.
        with suppress(ScalerError):
            if cause := _find_outdated(session, applies_edits=applies_edits):
                refusal.message = f"{cause.message}\n{refusal.message}"
                refusal.hint = f"{cause.hint}; otherwise: {refusal.hint}" if refusal.hint else cause.hint
        raise


def _find_outdated(session: Session, *, applies_edits: bool) -> OutdatedInventoryError | None:
    """Return the error for an outdated endpoint, or else for outdated hosts; None if the inventory is current."""
    applied = read_available(session)
    unseen, edited = _split_missing_changes(session, WorkingCopy(session.cluster), applied)
    if error := _outdated_endpoint_error(session, applied.runs):
        return error
    if unseen:
        return _hosts_error(session.cluster, unseen)
    return _edits_error(session.cluster, edited) if edited and not applies_edits else None


def _outdated_endpoint_error(session: Session, runs: Runs, planned: str = "") -> OutdatedInventoryError | None:
    """Return an error if a run has moved the cluster away from the inventory's API endpoint.

    Returns None if the new endpoint does not answer, or if it is the ``planned`` endpoint of this command.
    """
    moves = [(run, summary.endpoint) for run, summary in runs.items() if summary.endpoint]
    inventory_endpoint = session.cluster.settings.api_endpoint
    cluster_has_moved_away = any(move.old == inventory_endpoint for _, move in moves)
    if not cluster_has_moved_away:
        return None
    run, move = moves[-1]
    has_moved_back = move.new == inventory_endpoint
    plan_repeats_move = move.new == planned
    if has_moved_back or plan_repeats_move or not _answers(session, move.new):
        return None
    command = move.command
    # Without a VIP, move.command has only --address, which would not add the load balancers to the inventory.
    if move.installs_balancers and not move.is_vip:
        command = f"scaler set-endpoint --loadbalancers {','.join(move.balancers)}"
    return OutdatedInventoryError(
        f"{session.cluster.directory} is out of date: run {run} changed api_endpoint from {move.old} to {move.new}",
        hint=f"git pull; if the change was never pushed, repeat it here: {command}",
    )


def _answers(session: Session, server: str) -> bool:
    """Return whether the API answers at ``server``, which is HOST:PORT."""
    with suppress(ScalerError):
        return bool(session.kube.at(server).within(5).version())
    return False


def missing_changes(session: Session, runs: Runs) -> dict[str, RecordedChange]:
    """Return the additions and removals of hosts that ``runs`` have made but the inventory lacks, by host name.

    A change counts only if the cluster still shows it, since people can undo it without a record.
    """
    return _missing_balancers(session, runs) | _missing_members(session, runs)


def _missing_balancers(session: Session, runs: Runs) -> dict[str, RecordedChange]:
    """Return the recorded additions and removals of load balancers that the inventory lacks, by host name.

    An addition counts only if the host still serves the API, and a removal only if it does not.
    """
    cluster = session.cluster.listed or session.cluster
    hosts = cluster.hosts()
    listed = {host.name for host in cluster.loadbalancers}
    missing = {}
    for name, record in _last_balancer_changes(runs).items():
        was_added = record.change.joins
        is_listed = name in listed
        inventory_has_change = is_listed == was_added
        if inventory_has_change:
            continue
        # A host that the inventory lacks cannot be probed, and counts as serving.
        serves = name not in hosts or _answers(session, join_host_port(hosts[name].address, cluster.settings.api_port))
        change_still_holds = serves == was_added
        if change_still_holds:
            missing[name] = record
    return missing


def _last_balancer_changes(runs: Runs) -> dict[str, RecordedChange]:
    """Return the last recorded addition or removal of each load balancer, by the host's name."""
    records: dict[str, RecordedChange] = {}
    for run, summary in runs.items():
        # A move of the endpoint can replace the load balancers, so it outdates all earlier records.
        moved_endpoint = bool(summary.endpoint)
        if moved_endpoint:
            records.clear()
        # A host that joins or leaves the cluster can gain or lose a load balancer, which outdates its record.
        joined_or_left = _records_by_host(run, _membership_changes(summary))
        for name in joined_or_left:
            records.pop(name, None)
        balancer_changes = [change for change in summary.inventory if change.group == "loadbalancers"]
        records |= _records_by_host(run, balancer_changes)
    return records


def _membership_changes(summary: JournalSummary) -> list[InventoryChange]:
    """Return a run's changes of workers, masters and etcd members."""
    return [change for change in summary.inventory if change.group != "loadbalancers"]


def _records_by_host(run: str, changes: Collection[InventoryChange]) -> dict[str, RecordedChange]:
    """Return the ``changes`` of ``run`` by the names of their hosts."""
    records = {}
    for change in changes:
        for name in change.hosts:
            records[name] = RecordedChange(run, change)
    return records


def _missing_members(session: Session, runs: Runs) -> dict[str, RecordedChange]:
    """Return the recorded additions and removals of workers, masters and etcd members that the inventory lacks.

    Only the last change of each host counts, and only if the running cluster still shows it.
    """
    records: dict[str, RecordedChange] = {}
    for run, summary in runs.items():
        records |= _records_by_host(run, _membership_changes(summary))
    unwritten = _unwritten_records(session.cluster.listed or session.cluster, records)
    if not unwritten:
        return {}
    group_by_host = {name: record.change.group for name, record in unwritten.items()}
    names_in_cluster = _present_hosts(session, group_by_host)
    missing = {}
    for name, record in unwritten.items():
        is_present = name in names_in_cluster
        was_added = record.change.joins
        change_still_holds = is_present == was_added
        if change_still_holds:
            missing[name] = record
    return missing


def _unwritten_records(cluster: Cluster, records: Mapping[str, RecordedChange]) -> dict[str, RecordedChange]:
    """Return the ``records`` of hosts that joined a group and are not listed in it, or left it and still are."""
    names_by_group = {}
    for group in _GROUPS:
        names_by_group[group] = {host.name for host in getattr(cluster, group)}
    unwritten = {}
    for name, record in records.items():
        is_listed = name in names_by_group[record.change.group]
        should_be_listed = record.change.joins
        if is_listed != should_be_listed:
            unwritten[name] = record
    return unwritten


def _present_hosts(session: Session, group_by_host: Mapping[str, str]) -> set[str]:
    """Return the hosts that serve in the cluster; each is found by its Node, its etcd member or its API server."""
    cluster = session.cluster
    nodes = set()
    members = set()
    api_servers = set()
    for name, group in group_by_host.items():
        if group == "workers" or (group != "etcd" and cluster.settings.masters_are_nodes):
            nodes.add(name)
        elif group == "etcd" or cluster.has_stacked_etcd:
            members.add(name)
        else:
            api_servers.add(name)
    return _joined_nodes(session, nodes) | _voting_members(session, members) | _serving_masters(session, api_servers)


def _joined_nodes(session: Session, names: Collection[str]) -> set[str]:
    """Return the hosts among ``names`` whose Node exists and has finished joining."""
    if not names:
        return set()
    nodes = kube.nodes(session.kube, names) if len(names) <= _FEW else kube.node_metadata(session.kube)
    return {node.name for node in nodes if node.name in names and RUN_ANNOTATION not in node.metadata.annotations}


def _voting_members(session: Session, names: set[str]) -> set[str]:
    """Return the hosts among ``names`` that have the name or the peer URL of a voting member of etcd."""
    if not names:
        return set()
    hosts = [host for name, host in session.cluster.hosts().items() if name in names]
    voting = set()
    for member in session.etcd.members():
        if not member.learner:
            voting.add(member.name)
            voting.update(host.name for host in hosts if peer_url(host) in member.peer_urls)
    return voting & names


def _serving_masters(session: Session, names: Collection[str]) -> set[str]:
    """Return the hosts among ``names`` that are in the inventory and run an API server."""
    settings = session.cluster.settings
    hosts = [host for name, host in session.cluster.hosts().items() if name in names]
    return {host.name for host in hosts if _answers(session, settings.endpoint_for(host, master=True))}


def _hosts_error(cluster: Cluster, missing: Mapping[str, RecordedChange]) -> OutdatedInventoryError:
    """Return the error that lists the ``missing`` changes, and says how to repeat the first one."""
    lines = [f"{cluster.hosts_file} is out of date:", *_describe_changes(cluster, missing)]
    advice = _repair_advice(cluster, missing)
    return OutdatedInventoryError("\n".join(lines), hint=f"git pull; if the change was never pushed, {advice}")


def _edits_error(cluster: Cluster, edited: Mapping[str, RecordedChange]) -> OutdatedInventoryError:
    """Return the error that lists the changes that an edit has reversed, and says how to apply the edit."""
    lines = [f"{cluster.hosts_file} has an edit that is not applied yet. It reverses:"]
    lines += _describe_changes(cluster, edited)
    removes_hosts = any(record.change.joins for record in edited.values())
    command = "scaler apply --prune" if removes_hosts else "scaler apply"
    if deleted := sorted(edited.keys() - cluster.hosts().keys()):
        command = f"put {host_list(deleted)} under '{cluster.group_name('standby')}', then run: {command}"
    advice = _repair_advice(cluster, edited)
    return OutdatedInventoryError("\n".join(lines), hint=f"{command}; to keep the run's change, {advice}")


def _describe_changes(cluster: Cluster, missing: Mapping[str, RecordedChange]) -> list[str]:
    """Return a line for each of the ``missing`` changes."""
    lines = []
    for record, names in _hosts_by_record(missing).items():
        group = cluster.group_name(record.change.group)
        if record.change.joins:
            lines.append(f"run {record.run} added {host_list(names)} to '{group}'")
        else:
            lines.append(f"run {record.run} removed {host_list(names)} from '{group}'")
    return lines


def _hosts_by_record(missing: Mapping[str, RecordedChange]) -> dict[RecordedChange, list[str]]:
    hosts_by_record: dict[RecordedChange, list[str]] = {}
    for name, record in missing.items():
        hosts_by_record.setdefault(record, []).append(name)
    return hosts_by_record


def _repair_advice(cluster: Cluster, missing: Mapping[str, RecordedChange]) -> str:
    """Return how the operator gets the first of the ``missing`` changes into this inventory."""
    record, names = next(iter(_hosts_by_record(missing).items()))
    change = record.change
    if not set(names).issubset(cluster.hosts()):
        return f"put {host_list(names)} under '{cluster.group_name(change.group)}' by hand"
    commands = ADD_COMMANDS if change.joins else REMOVE_COMMANDS
    dead = " --dead" if change.dead else ""
    return f"repeat it here: scaler {commands[change.group]} {shlex.join(names)}{dead}"
