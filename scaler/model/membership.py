"""Compare control-plane membership: etcd, API servers, load balancers, Nodes and the inventory have the same hosts."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING

from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.model.etcd import Member


class RowKind(StrEnum):
    """The source of a row's hosts, so that callers can find a row without comparing titles."""

    OTHER = ""
    VOTERS = "voters"
    ETCD_LIST = "etcd-list"
    BACKENDS = "backends"
    NODES = "nodes"


class MembershipRow(Value):
    """A row of the table: its title in the output, its hosts, and whether the hosts are etcd members or masters.

    ``owner`` is the master whose ``--etcd-servers`` the row shows, or the load balancer whose backends the row shows.
    """

    title: str
    hosts: tuple[str, ...]
    of_etcd: bool = False
    kind: RowKind = RowKind.OTHER
    owner: str = ""


def voting_members(hosts: Iterable[str]) -> MembershipRow:
    """Return the row for the voting members of etcd."""
    return MembershipRow(title="etcd's voters", hosts=_unique(hosts), of_etcd=True, kind=RowKind.VOTERS)


def etcd_list(master: str, hosts: Iterable[str]) -> MembershipRow:
    """Return the row for the etcd members in ``--etcd-servers`` of the API server on ``master``."""
    title = f"etcd list of {master}"
    return MembershipRow(title=title, hosts=_unique(hosts), of_etcd=True, kind=RowKind.ETCD_LIST, owner=master)


def backends(balancer: str, hosts: Iterable[str]) -> MembershipRow:
    """Return the row for the masters that are backends of ``balancer``."""
    return MembershipRow(title=f"backends of {balancer}", hosts=_unique(hosts), kind=RowKind.BACKENDS, owner=balancer)


class MembershipTable(Value):
    """The masters and etcd members according to each source that was read, one row for each source."""

    rows: tuple[MembershipRow, ...]
    learners: int = 0

    def hosts_of(self, kind: RowKind) -> set[str]:
        """Return the hosts of all rows of ``kind``."""
        return {host for row in self.rows if row.kind is kind for host in row.hosts}

    def without_vote(self, listed: Collection[str]) -> list[str]:
        """Return the ``listed`` members that etcd no longer has, as after half a removal; none if it was not read."""
        voters = self.hosts_of(RowKind.VOTERS)
        # A voting member that is not listed may be one of them, at another address.
        return sorted(set(listed) - voters) if voters and voters <= set(listed) else []

    @property
    def hosts(self) -> tuple[str, ...]:
        """Return the hosts of all rows, in order of first appearance."""
        return tuple(dict.fromkeys(host for row in self.rows for host in row.hosts))

    def differences(self, optional_nodes: Collection[str] = ()) -> list[str]:
        """Return a sentence for each difference from the first row of the same kind: etcd members or masters.

        The hosts in ``optional_nodes`` may have a master's Node or not.
        """
        return list(self.hosts_by_difference(optional_nodes))

    def hosts_by_difference(self, optional_nodes: Collection[str] = ()) -> dict[str, set[str]]:
        """Return the hosts that each sentence of ``differences`` names."""
        found: dict[str, set[str]] = {}
        if self.learners:
            found[f"etcd has {self.learners} learner{'s' * (self.learners > 1)}"] = set()
        for of_etcd in (True, False):
            rows = [row for row in self.rows if row.of_etcd is of_etcd]
            for row in rows[1:]:
                optional = optional_nodes if row.kind is RowKind.NODES else ()
                if lacks := set(rows[0].hosts) - set(row.hosts) - set(optional):
                    found[f"{_list(lacks)}: in {rows[0].title}, but not in {row.title}"] = lacks
                if more := set(row.hosts) - set(rows[0].hosts) - set(optional):
                    found[f"{_list(more)}: in {row.title}, but not in {rows[0].title}"] = more
        return found


def table(
    *,
    etcd: Iterable[str],
    masters: Iterable[str],
    members: Sequence[Member],
    etcd_lists: Mapping[str, Iterable[str]],
    by_url: Mapping[str, str],
    backends: Iterable[MembershipRow],
    nodes: Iterable[str] | None,
    serving: Iterable[str] | None = None,
) -> MembershipTable:
    """Return the membership table; a source that was not read has no row.

    ``etcd`` and ``masters`` are the hosts in the inventory. ``etcd_lists`` has the etcd URLs of each master's API
    server, and ``by_url`` the host of each URL. ``nodes`` are the Nodes with the control-plane role, and ``serving``
    the masters that serve at the moment.
    """
    rows = []
    if members:
        voting = (m for m in members if not m.learner)
        rows.append(
            voting_members(by_url.get(m.client_urls[0], m.called) if m.client_urls else m.called for m in voting)
        )
    rows += [etcd_list(name, (by_url.get(url, url) for url in urls)) for name, urls in etcd_lists.items()]
    rows.append(MembershipRow(title="etcd in the inventory", hosts=_unique(etcd), of_etcd=True))
    listed = MembershipRow(title="masters in the inventory", hosts=_unique(masters))
    # The order matters: the later rows of masters are compared with this row.
    rows += [listed] if serving is None else [MembershipRow(title="masters", hosts=_unique(serving))]
    rows += backends
    if nodes is not None:
        rows.append(MembershipRow(title="control-plane Nodes", hosts=_unique(nodes), kind=RowKind.NODES))
    rows += [] if serving is None else [listed]
    return MembershipTable(rows=tuple(rows), learners=sum(m.learner for m in members))


def removal_advice(names: Sequence[str], *, on_masters: bool, may_be_new: bool = True) -> str:
    """Return the advice for members that only the inventory has: they have left, or ``may_be_new`` and yet to join."""
    command = "remove-master" if on_masters else "remove-etcd"
    advice = f"etcd does not have {_list(names)}; to finish a removal: scaler {command} {' '.join(names)} --allow-even"
    if may_be_new:
        advice += "; or, to add the hosts that you have listed in the inventory: scaler apply --plan"
    return advice


def _unique(names: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(set(names)))


def _list(names: Iterable[str]) -> str:
    return ", ".join(sorted(names))
