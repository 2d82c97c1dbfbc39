"""Combine the state that each member of etcd reports about itself; no member reports about another."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

from scaler.clients.etcd import etcdctl_line
from scaler.clients.parallel import run_each
from scaler.clients.probes.etcd_data import QUOTA_BYTES
from scaler.clients.ssh.errors import AccessError
from scaler.control_plane import host_state
from scaler.control_plane.host_state import HostSnapshot
from scaler.errors import ScalerError
from scaler.model.endpoints import join_host_port
from scaler.model.etcd import Member, MemberStatus, client_url, peer_url
from scaler.model.quorum import tolerance
from scaler.model.status import (
    EtcdSnapshot,
    MemberSnapshot,
    MemberState,
    Unknown,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session

_ALARM = re.compile(r"memberID:(\d+)\s+alarm:(\w+)")


def inspect(session: Session) -> EtcdSnapshot:
    """Query each member on its own host, in parallel, and return the state of etcd."""
    hosts = {host.name: host for host in session.cluster.etcd}
    snapshots = {name: HostSnapshot() for name in hosts}
    run_each(
        hosts,
        lambda name: host_state.inspect(session, hosts[name], None, snapshots[name]),
        seconds=host_state.SECONDS,
    )
    return combine(session.cluster, snapshots)[0]


def combine(cluster: Cluster, snapshots: Mapping[str, HostSnapshot]) -> tuple[EtcdSnapshot, list[Unknown]]:
    """Return the state of etcd, and what is unknown; without a member list, the inventory's hosts are used instead."""
    status = {h.name: own for h in cluster.etcd if isinstance(own := snapshots[h.name].member, MemberStatus)}
    outsiders = _outsiders(status, snapshots)
    status = {name: own for name, own in status.items() if name not in outsiders}
    listed, unknown = _listed(cluster, snapshots, outsiders)
    listed = [(member, host) for member, host in listed if not (host and host.name in outsiders)]
    newest = max((s.raft_index for s in status.values()), default=0)
    raised = {found for s in status.values() for error in s.errors for found in _ALARM.findall(error)}
    # A member that is cut off may still report itself, or no leader at all: only healthy members count.
    healthy = {name for name in status if snapshots[name].etcd_healthy}
    leaders = {status[name].leader for name in healthy}
    if raised and not healthy:
        # One alarm makes every member report itself as unhealthy, though they keep their leader.
        leaders = {s.leader for s in status.values() if s.leader}
    leader = leaders.pop() if len(leaders) == 1 else 0
    members = []
    for member, host in listed:
        alarms = tuple(sorted(alarm for owner, alarm in raised if int(owner) == member.id))
        base = MemberSnapshot(
            name=host.name if host else member.called,
            id=member.hex if member.id else "",
            url=(*member.client_urls, *member.peer_urls, "")[0],
            learner=member.learner,
            leader=bool(leader) and member.id == leader,
            alarms=alarms,
        )
        if host is None:
            unknown.append(
                Unknown(
                    what=f"etcd member {base.name}",
                    why="its host is not in the inventory's group etcd",
                    next="finish an unfinished run (scaler runs list), or add the host to that group",
                    part_of=urlsplit(base.url).hostname or "",
                )
            )
            members.append(base)
        else:
            state = _reported_state(snapshots[host.name], newest, learner=member.learner)
            members.append(base.model_copy(update={**state, "etcdctl": etcdctl_line(cluster.settings, host)}))
            if members[-1].healthy is None and not snapshots[host.name].ssh_error:
                unknown.append(
                    Unknown(
                        what=f"etcd member {base.name}",
                        why=members[-1].why,
                        next=_hint(snapshots[host.name]),
                        part_of=host.name,
                    )
                )
    members += outsiders.values()
    return EtcdSnapshot(members=tuple(members), leader=next((m.name for m in members if m.leader), "")), unknown


def _outsiders(status: Mapping[str, MemberStatus], snapshots: Mapping[str, HostSnapshot]) -> dict[str, MemberSnapshot]:
    """Return the members of another cluster than the one with the highest revision.

    A first member that was emptied founds a cluster with the old ID, so the member lists are compared too.
    """
    newest = max(status, key=lambda name: status[name].header.revision, default="")
    found = {}
    for name, own in status.items():
        main, members = status[newest].header, snapshots[name].members
        alone = not isinstance(members, ScalerError) and all(each.id != main.member_id for each in members)
        if own.header.cluster_id != main.cluster_id or (alone and own.leader not in {0, status[newest].leader}):
            found[name] = MemberSnapshot(
                name=name,
                id=f"{own.header.member_id:x}",
                healthy=False,
                why=f"cluster {own.header.cluster_id:x} at revision {own.header.revision}; "
                f"{newest} has cluster {main.cluster_id:x} at revision {main.revision}",
                version=own.version,
                cluster_id=f"{own.header.cluster_id:x}",
                outsider=True,
            )
    return found


def hosts_by_url(cluster: Cluster, hosts: Iterable[Host]) -> dict[str, Host]:
    """Return ``hosts`` by each URL that their members may have; a single member may know only loopback."""
    by_address = {host.address: host for host in hosts}
    if len(cluster.etcd) == 1:
        by_address |= dict.fromkeys(("127.0.0.1", "localhost"), cluster.etcd[0])
    client = cluster.settings.etcd_client
    scheme = client.scheme if client else "https"
    by_url: dict[str, Host] = {}
    for address, host in by_address.items():
        by_url |= {f"{scheme}://{join_host_port(address, port)}": host for port in (2379, 2380)}
    return by_url


def _listed(
    cluster: Cluster, snapshots: Mapping[str, HostSnapshot], outsiders: Collection[str]
) -> tuple[list[tuple[Member, Host | None]], list[Unknown]]:
    """Return the members with their hosts; the list of a healthy member is preferred."""
    order = sorted(cluster.etcd, key=lambda host: (host.name in outsiders, not snapshots[host.name].etcd_healthy))
    by_url = hosts_by_url(cluster, cluster.etcd)
    for host in order:
        members = snapshots[host.name].members
        if not isinstance(members, ScalerError):
            return [
                (m, next((by_url[u] for u in (*m.client_urls, *m.peer_urls) if u in by_url), None)) for m in members
            ], []
    from_inventory: list[tuple[Member, Host | None]] = [
        (
            Member(
                id=_id(snapshots[host.name].member),
                name=host.name,
                peer_urls=(peer_url(host),),
                client_urls=(client_url(host),),
                learner=isinstance(result := snapshots[host.name].member, MemberStatus) and result.learner,
            ),
            host,
        )
        for host in cluster.etcd
    ]
    failed = next((m for h in order if isinstance(m := snapshots[h.name].members, ScalerError)), None)
    why, hint = (failed.message, failed.hint) if failed else ("the inventory's group etcd is empty", "")
    refusal = failed.kind if isinstance(failed, AccessError) else ""
    return from_inventory, [Unknown(what="etcd's member list", why=why, next=hint, refusal=refusal)]


def _hint(snapshot: HostSnapshot) -> str:
    """Return what to do about a member that could not be queried."""
    failed = snapshot.member if isinstance(snapshot.member, ScalerError) else snapshot.health
    return failed.hint if isinstance(failed, ScalerError) else ""


def _id(status: MemberStatus | ScalerError) -> int:
    return status.header.member_id if isinstance(status, MemberStatus) else 0


def _reported_state(snapshot: HostSnapshot, newest: int, *, learner: bool) -> dict[str, object]:
    """Return the state that a member reports; if it could not be queried, its health is unknown, not bad."""
    status = snapshot.member
    if isinstance(status, ScalerError):
        if not isinstance(snapshot.running, ScalerError) and not snapshot.running.etcd_listens:
            return {"healthy": False, "state": MemberState.STOPPED, "why": "nothing listens on port 2379"}
        return {"why": status.message}
    quota = snapshot.running.quota if not isinstance(snapshot.running, ScalerError) else 0
    return {
        **_health(snapshot, learner=learner),
        "state": MemberState.HAS_LEADER if status.leader else MemberState.NO_LEADER,
        "version": status.version,
        "cluster_id": f"{status.header.cluster_id:x}",
        "db_bytes": status.db_size,
        "quota_bytes": status.quota or quota or QUOTA_BYTES,
        "term": status.header.raft_term,
        "lag": max(0, newest - status.raft_index),
    }


def _health(snapshot: HostSnapshot, *, learner: bool) -> dict[str, object]:
    health = snapshot.health
    if learner:
        # A learner does not serve linearizable reads, so its status response must be enough.
        return {"healthy": True}
    if isinstance(health, ScalerError):
        return {"healthy": None, "why": health.message}
    if not health.status:
        return {"healthy": None, "why": f"no answer from /health: {health.error}"}
    return {"healthy": snapshot.etcd_healthy, "why": health.error and f"/health: {health.error}"}


def lost_quorum(etcd: EtcdSnapshot) -> bool:
    """Return whether etcd has lost quorum. A member that could not be queried does not count as failed."""
    states = [member.state for member in etcd.voting_members]
    if not states or MemberState.HAS_LEADER in states:
        return False
    return MemberState.NO_LEADER in states or states.count(MemberState.STOPPED) > tolerance(len(states))
