"""Refuse an inventory that lacks what a run on another machine has written into its own copy."""

from __future__ import annotations

import shlex
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import GuardError, InputError, PreflightError, ScalerError
from scaler.gateways import kube
from scaler.model.endpoints import join_host_port
from scaler.model.summaries import host_list
from scaler.plan.plan import Plan
from scaler.plan.recipes.add_node import RUN_ANNOTATION
from scaler.steps.etcd.health import peer_url

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping

    from scaler.app.session import Session
    from scaler.gateways.kube.journals import InventoryChange
    from scaler.plan.plan import AnyPlan

# With more names, one list is faster than a request for each.
_FEW = 20
_NOUNS = {"workers": "node", "masters": "master", "etcd": "etcd", "loadbalancers": "loadbalancer"}


class OutdatedInventoryError(InputError):
    """The inventory lacks a change that a run has made; nothing was changed."""


class MissingChange(NamedTuple):
    """A ``change`` that ``run`` has written into its inventory."""

    run: str
    change: InventoryChange


def must_be_current(session: Session, plan: AnyPlan) -> None:
    """Raise an error if the inventory lacks changes of hosts, unless ``plan`` writes just these hosts, or all."""
    move = plan.endpoint if isinstance(plan, Plan) else None
    if error := _endpoint_error(session, move.new if move else ""):
        raise error
    missing = missing_changes(session)
    written = set(plan.hosts_of("adds-to-inventory", "removes-from-inventory"))
    # The hosts of a plan for a number of workers were chosen from the outdated inventory.
    named = isinstance(plan, Plan) and plan.sizing is None
    repairs = named and written and (written >= missing.keys() or {host.name for host in plan.hosts} <= missing.keys())
    # An inventory that lacks the endpoint too gets that first.
    if missing and not (repairs or (move and _endpoint_error(session))):
        raise _error(session, missing)


@contextmanager
def explaining_refusals(session: Session) -> Iterator[None]:
    """Add to a refusal that the inventory lacks changes, which is the likely cause."""
    try:
        yield
    except (InputError, PreflightError, GuardError) as e:
        with suppress(ScalerError):
            if not isinstance(e, OutdatedInventoryError) and (cause := _cause(session)):
                e.message, e.hint = (
                    f"{cause.message}\n{e.message}",
                    "; otherwise: ".join(filter(None, (cause.hint, e.hint))),
                )
        raise


def _cause(session: Session) -> OutdatedInventoryError | None:
    missing = missing_changes(session)
    return _endpoint_error(session) or (_error(session, missing) if missing else None)


def _endpoint_error(session: Session, planned: str = "") -> OutdatedInventoryError | None:
    """Return the error if the inventory has a former endpoint, and the last one answers and is not ``planned``."""
    stored = session.shared.stored.values() if session.shared else ()
    moves = [(each.run, each.summary.endpoint) for each in stored if each.summary.endpoint]
    present = session.cluster.settings.api_endpoint
    if not any(move.old == present for _, move in moves):
        return None
    run, last = moves[-1]
    if last.new in {present, planned} or not _answers(session, last.new):
        return None
    alone = last.installs_balancers and not last.is_vip
    command = f"scaler set-endpoint --loadbalancers {','.join(last.balancers)}" if alone else last.command
    return OutdatedInventoryError(
        f"{session.cluster.directory} is out of date: run {run} changed api_endpoint from {last.old} to {last.new}",
        hint=f"git pull; if the change was never pushed, repeat it here: {command}",
    )


def _answers(session: Session, server: str) -> bool:
    with suppress(ScalerError):
        return bool(session.kube.at(server).within(5).version())
    return False


def _missing_balancers(session: Session) -> dict[str, MissingChange]:
    """Return the last change of each load balancer that the inventory lacks, unless the host shows the opposite."""
    cluster, last = session.cluster, dict[str, MissingChange]()
    for each in session.shared.stored.values() if session.shared else ():
        # A new endpoint, and a master that joins or leaves, can change the group too.
        others = {name for change in each.summary.inventory for name in change.hosts}
        last = {name: change for name, change in last.items() if name not in others and not each.summary.endpoint}
        last |= {name: MissingChange(each.run, change) for change in each.summary.balancers for name in change.hosts}
    known, listed = cluster.hosts(), {host.name for host in cluster.loadbalancers}

    def serves(name: str) -> bool:
        return name not in known or _answers(session, join_host_port(known[name].address, cluster.settings.api_port))

    return {name: each for name, each in last.items() if (name in listed) != each.change.joins == serves(name)}


def missing_changes(session: Session) -> dict[str, MissingChange]:
    """Return the last change of each host that the inventory lacks, and that still holds in the cluster.

    People and older releases change clusters without a record, so the record alone proves nothing.
    """
    return _missing_balancers(session) | _missing_members(session)


def _missing_members(session: Session) -> dict[str, MissingChange]:
    last = {
        name: MissingChange(each.run, change)
        for each in (session.shared.stored.values() if session.shared else ())
        for change in each.summary.inventory
        for name in change.hosts
    }
    listed = {group: {host.name for host in getattr(session.cluster, group)} for group in _NOUNS}
    differing = {name: each for name, each in last.items() if (name in listed[each.change.group]) != each.change.joins}
    if not differing:
        return {}
    groups = {name: each.change.group for name, each in differing.items()}
    members = {name for name, group in groups.items() if group == "etcd" or not _is_node(session, group)}
    present = _nodes(session, groups.keys() - members) | _in_control_plane(session, {n: groups[n] for n in members})
    return {name: each for name, each in differing.items() if (name in present) == each.change.joins}


def _is_node(session: Session, group: str) -> bool:
    return group == "workers" or session.cluster.settings.masters_are_nodes


def _nodes(session: Session, names: Collection[str]) -> set[str]:
    """Return those of ``names`` whose Node exists and has finished joining."""
    if not names:
        return set()
    found = kube.nodes(session.kube, names) if len(names) <= _FEW else kube.node_metadata(session.kube)
    return {node.name for node in found if node.name in names and RUN_ANNOTATION not in node.metadata.annotations}


def _in_control_plane(session: Session, groups: Mapping[str, str]) -> set[str]:
    """Return the hosts that are voting members of etcd; with an external etcd, the masters that run an API server."""
    cluster, found = session.cluster, set()
    known = cluster.hosts()
    members = {name for name, group in groups.items() if group == "etcd" or cluster.own_etcd}
    for member in session.etcd.members() if members else ():
        own = {name for name in members & known.keys() if peer_url(known[name]) in member.peer_urls}
        found |= set() if member.learner else own | ({member.name} & members)
    for name in (groups.keys() - members) & known.keys():
        if _answers(session, cluster.settings.endpoint_for(known[name], master=True)):
            found.add(name)
    return found


def _error(session: Session, missing: Mapping[str, MissingChange]) -> OutdatedInventoryError:
    cluster, hosts_of = session.cluster, dict[MissingChange, list[str]]()
    for name, each in missing.items():
        hosts_of.setdefault(each, []).append(name)
    lines = [
        f"run {run} {'added' if change.joins else 'removed'} {host_list(names)} {'to' if change.joins else 'from'} "
        f"'{cluster.group_name(change.group)}'"
        for (run, change), names in hosts_of.items()
    ]
    (_, change), names = next(iter(hosts_of.items()))
    verb = f"{'add' if change.joins else 'remove'}-{_NOUNS[change.group]}"
    repair = f"repeat it here: scaler {verb} {shlex.join(names)}{' --dead' * change.dead}"
    if not cluster.hosts().keys() >= set(names):
        repair = f"put {host_list(names)} under '{cluster.group_name(change.group)}' by hand"
    return OutdatedInventoryError(
        "\n".join([f"{cluster.hosts_file} is out of date:", *lines]),
        hint=f"git pull; if the change was never pushed, {repair}",
    )
