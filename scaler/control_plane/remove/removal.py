"""Check a cluster before masters or members of etcd are removed: the rest is healthy, and the removal is safe."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.clock import wait_while
from scaler.control_plane import endpoint
from scaler.control_plane.add import addition
from scaler.control_plane.api_clients import checks as api_clients
from scaler.control_plane.down_hosts import with_down_host_hints
from scaler.control_plane.etcd import health as etcd_health
from scaler.control_plane.etcd import state as etcd_state
from scaler.control_plane.etcd import watch
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.remove import recipe
from scaler.control_plane.remove.recipe import Removal
from scaler.control_plane.steps import membership
from scaler.drain.check import check_drain
from scaler.engine import unknown_names
from scaler.engine.own_members import member_ids_added_by_scaler
from scaler.errors import GuardError, InputError, PreflightError, UnreachableError
from scaler.model import quorum
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.membership import RowKind
from scaler.model.plans.changes import REMOVE_COMMANDS
from scaler.model.state import NO_CLUSTER
from scaler.model.status import MemberState
from scaler.nodes import networks
from scaler.nodes.leave.checks import (
    must_be_lost,
    must_be_same,
    must_have_old_addresses,
    running_host_hint,
    with_host_hints,
)
from scaler.session import addresses
from scaler.session.refusals import must_be_possible

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.install.masters import Group
    from scaler.model.drain import Drain
    from scaler.model.etcd import EtcdState
    from scaler.model.inventory import Cluster, Host
    from scaler.model.membership import MembershipTable
    from scaler.model.state import ClusterState
    from scaler.session.session import Session

# The API may not answer for a moment after a load balancer lost a master, or while a VIP moves.
API_SECONDS = 30.0
# The wait for etcd if the members that are not named as dead are too few for a quorum.
_MINORITY_SECONDS = 5.0
RESTORE = (
    "without quorum no member can be removed and nothing can be written. Start the failed members if you can; "
    "otherwise restore the control plane: scaler restore --plan"
)


@with_down_host_hints
def inspect(
    session: Session,
    names: Sequence[str],
    *,
    group: Group,
    drain: Drain,
    dead: bool,
    progress: Callable[[str], None],
    joining: Sequence[Host] = (),
    allow_even: bool = True,
) -> Removal:
    """Check the cluster and the hosts called ``names``, and return what the removal needs to know.

    Raises InputError, GuardError or PreflightError if the removal is not possible. ``joining`` are hosts that are added
    to the group before any is removed.
    """
    session.require_local_files()
    cluster = session.cluster
    addresses.must_be_known(cluster.control_plane.values())
    names = [host.name if (host := cluster.host_named(name)) else name for name in names]
    hosts = choose(cluster, names, group)
    must_be_possible(session.without(hosts) if dead else session, REMOVE_COMMANDS[group], dead=dead)
    absent = tuple(name for name in names if name not in {host.name for host in hosts})
    with_new_balancers = cluster.with_balancers(session.planning.earlier_rounds.joining("loadbalancers"))
    recipe.refuse_the_last(with_new_balancers, group, [host.name for host in hosts], joining=bool(joining))
    moves = endpoint.prepare(session, hosts, joining, dead=dead) if group == "masters" else ()
    remaining = session.without(hosts) if dead else session
    wait_for_etcd = partial(_wait_for_etcd, remaining, () if joining else hosts, group)
    etcd = wait_for_etcd(min_stable_seconds=0, timeout=_etcd_timeout(cluster, remaining.cluster))
    voting = frozenset(host.name for host in hosts if etcd.at(peer_url(host)))
    _check_number(cluster, Removal(hosts, voting, len(etcd.voting_members)), allow_even=allow_even or bool(joining))
    progress(f"reading cluster {cluster.name}, and watching etcd for {etcd_health.HOLD_SECONDS:g} s")
    with watch.watching(partial(wait_for_etcd, min_stable_seconds=etcd_health.HOLD_SECONDS)):
        session.planning.keep(etcd_health.STABLE_AT, session.clock.monotonic())
        try:
            state = kube.inspect(remaining.kube)
        except UnreachableError:
            if not dead or joining or absent or voting != {host.name for host in hosts} or _api_answers(remaining):
                plan_checks.raise_if_balancers_cause_outage(remaining.context_for_planning(REMOVE_COMMANDS[group]))
                raise
            return _without_api(session, etcd, hosts, group)
        staying = [master for master in cluster.masters if master not in hosts]
        session.installer.masters.must_be_changeable(session.ssh, cluster.settings, staying)
        with with_host_hints(session, state, () if dead else hosts, group=group):
            table = _read_membership(remaining, hosts, group, dead=dead)
        must_have_old_addresses(etcd, table, state, hosts)
        _must_be_absent(table, etcd, state, absent, group)
        # add-master cannot repair a Node while a host of the control plane is lost, so the removal comes first.
        without_node = _lacking_nodes(table, staying, cluster) if dead and not joining else ()
        warnings = _check_membership(table, cluster, hosts, joining, without_node)
        unlisted = [name for name in absent if name not in cluster.hosts()]
        members = [host.name for host in getattr(cluster, group)]
        unknown_names.must_be_known(session, unlisted, "etcd members" if group == "etcd" else group, members)
        new = [host for host in joining if etcd.at(peer_url(host)) is None]
        ordered = _in_order(etcd, hosts, new, session)
        if dead:
            seen = must_be_lost(session, state, hosts, group=group)
            _members_must_be_lost(etcd, hosts)
        else:
            seen = must_be_same(session, state, hosts, group=group, warn=warnings.append)
        if group == "masters":
            warnings += endpoint.warnings(cluster, hosts, moves)
            warnings += api_clients.may_leave(
                session, endpoint.for_clients(cluster, hosts, moves), state, hosts, dead=dead
            )
        nodes = [host.name for host in hosts if group == "masters"]
        network = networks.may_leave(remaining, nodes, state, hosts if dead and cluster.has_stacked_etcd else ())
        gets_room = bool(joining) or session.planning.earlier_rounds.adds_room(cluster)
        drained = check_drain(session, state, nodes, drain, dead=dead, joining=gets_room)
        return Removal(
            hosts=tuple(ordered),
            voting=voting,
            voting_members=len(etcd.voting_members) + len(new),
            dead=dead,
            absent=absent,
            identities=seen,
            pods=drained.pods,
            warnings=(*warnings, *drained.warnings, *_lost_host_warnings(session, hosts if dead else (), group)),
            network=network.needs_leave_step,
            entries=session.installer.workers.entries_to_remove(cluster, state, hosts) if group == "masters" else None,
            endpoint_moves=moves,
        )


def _etcd_timeout(cluster: Cluster, without_lost: Cluster) -> float:
    is_minority = len(without_lost.etcd) < quorum.quorum(len(cluster.etcd))
    return _MINORITY_SECONDS if is_minority else etcd_health.TIMEOUT_SECONDS


def _check_number(cluster: Cluster, removal: Removal, *, allow_even: bool) -> None:
    """Raise GuardError for an even number of voting members, without the wait that comes before the recipe's check."""
    # If etcd differs from the inventory, the later checks decide.
    if removal.voting_members == len(cluster.etcd):
        recipe.quorum_warnings(removal, allow_even=allow_even)


def _api_answers(session: Session) -> bool:
    """Return whether the API becomes ready within 30 s, through its endpoint or any remaining master."""
    settings = session.cluster.settings
    servers = [settings.endpoint_for(master, master=True) for master in session.cluster.masters]
    clients = [session.kube, *(session.kube.at(server) for server in servers)]

    def none_is_ready() -> bool:
        return all(client.within(5).why_not_ready() for client in clients)

    return not wait_while(session.clock, none_is_ready, timeout=API_SECONDS, every=2.0)


def _without_api(session: Session, etcd: EtcdState, hosts: Sequence[Host], group: Group) -> Removal:
    """Return the removal of dead hosts from etcd only, for a cluster whose API does not answer.

    SSH and the other members must show that the hosts are dead, since the state of their Nodes cannot be read.
    """
    seen = must_be_lost(session, NO_CLUSTER, hosts, group=group)
    _members_must_be_lost(etcd, hosts)
    message = "the API does not answer: no Lease is held, and only etcd's list of members is changed"
    return Removal(
        hosts=tuple(_in_order(etcd, hosts, [], session)),
        voting=frozenset(seen),
        voting_members=len(etcd.voting_members),
        dead=True,
        identities=seen,
        warnings=(Finding.impact("without-api", message), *_lost_host_warnings(session, hosts, group)),
        api=False,
    )


def choose(cluster: Cluster, names: Sequence[str], group: Group) -> tuple[Host, ...]:
    """Return the hosts of ``group`` called ``names``; a name that is in no group of the cluster is left out."""
    members = {host.name: host for host in getattr(cluster, group)}
    for name in names:
        if names.count(name) > 1:
            raise InputError(f"{name} is given twice")
        other = next((g for g in REMOVE_COMMANDS if any(name == host.name for host in getattr(cluster, g))), "")
        if name not in members and other:
            raise InputError(
                f"{name} is one of the {other} in {cluster.hosts_file}", hint=f"scaler {REMOVE_COMMANDS[other]} {name}"
            )
    return tuple(members[name] for name in names if name in members)


def _wait_for_etcd(
    session: Session,
    hosts: Sequence[Host],
    group: Group,
    *,
    min_stable_seconds: float,
    timeout: float = etcd_health.TIMEOUT_SECONDS,
    is_refused: Callable[[], bool] = lambda: False,
) -> EtcdState:
    """Wait until etcd is stable for ``min_stable_seconds``, apart from the leaving members; return its state."""
    going = [peer_url(host) for host in hosts] if group == "etcd" or session.cluster.has_stacked_etcd else []
    try:
        return etcd_health.wait_until_stable(
            session.etcd,
            session.clock,
            member_ids_added_by_scaler(session.name, session.etcd),
            min_stable_seconds=min_stable_seconds,
            leaving_urls=going,
            timeout=timeout,
            is_refused=is_refused,
        )
    except etcd_health.UnstableError as e:
        if e.reason not in {etcd_health.Reason.UNKNOWN, etcd_health.Reason.NO_QUORUM}:
            raise
        # A member that is cut off from the others reports no quorum either: query each member on its own host.
        etcd = etcd_state.inspect(session)
        if not etcd_state.lost_quorum(etcd):
            raise
        unknown = ", ".join(member.name for member in etcd.voting_members if member.state is MemberState.UNKNOWN)
        first = f"make sure that etcd does not run on {unknown}, which scaler cannot query; " if unknown else ""
        raise GuardError(e.message, hint=first + RESTORE) from e


def _in_order(etcd: EtcdState, hosts: Sequence[Host], new: Sequence[Host], session: Session) -> list[Host]:
    """Return the hosts in the order of removal; raises GuardError with the quorum if one cannot be removed."""
    members = {host.name: etcd.at(peer_url(host)) for host in hosts}
    called = {member.called: name for name, member in members.items() if member}
    every = [
        *etcd_health.quorum_members(etcd, member_ids_added_by_scaler(session.name, session.etcd)),
        *(quorum.MemberHealth(host.name) for host in new),
    ]
    order, refusal = quorum.order_removals(every, list(called))
    if refusal:
        raise GuardError(f"not all of them can leave: {refusal}", hint="nothing was changed")
    rank = [called[name] for name in order]
    # A host whose member was already removed comes first.
    return sorted(hosts, key=lambda host: rank.index(host.name) if host.name in rank else -1)


def _members_must_be_lost(etcd: EtcdState, hosts: Sequence[Host]) -> None:
    for host in hosts:
        member = etcd.at(peer_url(host))
        if member and member.id in etcd.healthy:
            hint = running_host_hint(host, "etcd")
            raise PreflightError(f"{host.name} is not dead: its member of etcd is healthy", hint=hint)


def _read_membership(session: Session, hosts: Sequence[Host], group: Group, *, dead: bool) -> MembershipTable:
    names = tuple(host.name for host in hosts) if dead else ()
    context = session.context_for_planning(REMOVE_COMMANDS[group], hosts, adds_to=group, dead=names)
    with plan_checks.as_preflight_error():
        return membership.inspect(context, query_workers=False, include_down_backends=True)


def _lacking_nodes(table: MembershipTable, masters: Sequence[Host], cluster: Cluster) -> tuple[str, ...]:
    """Return the ``masters`` that should have a Node with the control-plane role, and have none."""
    if all(row.kind is not RowKind.NODES for row in table.rows):
        return ()
    accounted_for = table.hosts_of(RowKind.NODES) | cluster.surplus_masters()
    return tuple(master.name for master in masters if master.name not in accounted_for)


def _check_membership(
    table: MembershipTable,
    cluster: Cluster,
    leaving: Sequence[Host],
    joining: Sequence[Host],
    without_node: Sequence[str],
) -> list[Finding]:
    """Compare ``table`` with the inventory, as if the masters ``without_node`` had their Nodes; return the warnings."""
    rows = [
        row.model_copy(update={"hosts": (*row.hosts, *without_node)}) if row.kind is RowKind.NODES else row
        for row in table.rows
    ]
    repaired = table.model_copy(update={"rows": tuple(rows)})
    joining_names, leaving_names = [host.name for host in joining], {host.name for host in leaving}
    warnings = addition.check_membership(repaired, cluster, joining_names, leaving_names)
    return [*warnings, *map(_missing_node, without_node)]


def _missing_node(name: str) -> Finding:
    message = "it has no control-plane Node"
    fix = f"after the removal, repair the Node: scaler add-master {name}"
    return Finding.action("missing-master-node", message, fix=fix, subject=name)


def _must_be_absent(
    table: MembershipTable, etcd: EtcdState, state: ClusterState, names: Sequence[str], group: Group
) -> None:
    """Raise PreflightError if the cluster still has a host that is not in the inventory's ``group``."""
    for name in names:
        found = next((f"{row.title} has it" for row in table.rows if name in row.hosts), "")
        if not found and any(member.called == name for member in etcd.members):
            found = "etcd's member list has it"
        if not found and state.node(name) and group == "masters":
            found = "a Node exists"
        if found:
            raise PreflightError(
                f"{name} is not in inventory group {group}, but {found}",
                hint=f"put it under '{group}' in the inventory, then run the same command again; or remove all hosts "
                "that you have moved to standby: scaler apply --prune --plan; nothing was changed",
            )


def _lost_host_warnings(session: Session, hosts: Sequence[Host], group: Group) -> Iterator[Finding]:
    for host in hosts:
        yield session.installer.masters.lost_host_warning(session.cluster.settings, host, group)
