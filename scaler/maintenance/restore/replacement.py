"""Decide which members have the cluster's data, and whose data a restore must not replace."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.model.quorum import quorum
from scaler.model.versions import parts

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.etcd_data import DataSummary, LogEnd, MemberFiles


class Survivor(NamedTuple):
    """A member whose data can be read."""

    name: str
    data: DataSummary
    log: LogEnd

    @property
    def cluster(self) -> tuple[int, str]:
        """Its etcd cluster; an emptied first member has the old cluster ID, but not the old kube-system."""
        return self.log.cluster_id, self.data.uid

    @property
    def is_listed(self) -> bool:
        """Whether it is in its own member list; etcd cannot continue from a member that was removed."""
        return any(member.id == self.log.member_id for member in self.data.members)


def protected(members: Mapping[str, MemberFiles], size: int, *, names_file: bool, source: str = "") -> list[str]:
    """Return those of ``members`` whose data must not be replaced; the inventory has ``size`` members.

    The invariant: data that a quorum serves is replaced only by a file that the running command names. Neither a
    journal, nor the record of an earlier restore, nor a higher revision on another member is a reason.

    A minority can serve an etcd cluster of its own. It is protected too, unless the restore continues from that very
    data, the member ``source``, or it was emptied and has none of the cluster's data.
    """
    if names_file:
        return []
    names = serving(members)
    readable = _readable(members)
    if len(names) >= quorum(size) or source not in readable:
        return names
    return [name for name in names if name not in readable or _would_lose_data(readable[name], readable[source])]


def _would_lose_data(member: Survivor, source: Survivor) -> bool:
    was_emptied = member.data.uid != source.data.uid and member.data.revision < source.data.revision
    return member.cluster != source.cluster and not was_emptied


def serving(members: Mapping[str, MemberFiles]) -> list[str]:
    """Return the members that have quorum, or may have: a busy member, or one in an election, reports no leader."""
    names = {name for name, files in members.items() if files.has_leader or files.is_written}
    for cluster in _clusters(members):
        running = [member.name for member in cluster if members[member.name].runs]
        voters = [member for member in cluster[0].data.members if not member.learner]
        # Before etcd 3.5.20, the database may list a promoted member as a learner.
        promoted = [member for member in cluster[0].data.members if member.learner and member.name]
        if len(running) >= quorum(len(voters) + len(promoted)):
            names.update(running)
    return [name for name in members if name in names]


def split(
    members: Mapping[str, MemberFiles], size: int, fenced: Collection[str]
) -> tuple[list[Survivor], list[Survivor]]:
    """Return the members with the cluster's data, the newest log first, and those with the data of another etcd."""
    readable = _readable(members).values()
    if not readable:
        return [], []
    with_quorum = serving(members)
    # An emptied etcd starts at revision 1. Otherwise revisions say little, since a restore raises or lowers them.
    uid = max(readable, key=lambda member: member.data.revision).data.uid

    def rank(cluster: Sequence[Survivor]) -> tuple[float, ...]:
        newest = cluster[0]
        servers = sum(member.name in with_quorum for member in cluster)
        # Restored data has the term 1 until its first election.
        has_served = newest.log.term > 1
        return (
            servers >= quorum(size),
            newest.data.uid == uid,
            servers > 0,
            has_served,
            any(member.name not in fenced for member in cluster),
            newest.data.written.timestamp() if newest.data.written else 0,
            len(cluster),
            newest.data.revision,
        )

    own = max(_clusters(members), key=rank)
    return own, [member for member in readable if member.cluster != own[0].cluster]


def sound(survivors: Sequence[Survivor]) -> list[Survivor]:
    """Return the survivors for which none of them has the alarm CORRUPT."""

    def is_corrupt(member: Survivor) -> bool:
        return any(other.data.is_corrupt(member.log.member_id) for other in survivors)

    return [member for member in survivors if not is_corrupt(member)]


def trial_host(versions: Mapping[str, str], preferred: str) -> str:
    """Return a member with the oldest minor version: a newer etcd would migrate the data beyond what it can read."""
    return min(versions, key=lambda name: (parts(versions[name])[:2], name != preferred))


def _readable(members: Mapping[str, MemberFiles]) -> dict[str, Survivor]:
    return {name: Survivor(name, files.data, files.log) for name, files in members.items() if files.data and files.log}


def _clusters(members: Mapping[str, MemberFiles]) -> list[list[Survivor]]:
    """Group the members by their etcd cluster, each with the newest log first."""
    clusters: dict[tuple[int, str], list[Survivor]] = {}
    for member in sorted(_readable(members).values(), key=lambda member: member.log.position, reverse=True):
        clusters.setdefault(member.cluster, []).append(member)
    return list(clusters.values())
