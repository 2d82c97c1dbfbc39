"""The pools of a cluster as jobs will leave them. Each state is a value, and refuses what the command would."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field, replace
from typing import TYPE_CHECKING, Protocol, Self

from scaler.cloud import cluster_autoscaler, forecast
from scaler.cloud.machines import members
from scaler.cloud.scale import ScaleOptions
from scaler.cloud.session import pool_named
from scaler.errors import PreflightError
from scaler.jobs.actions import AddNode, RemoveNode, Scale
from scaler.jobs.guards import NodeChange
from scaler.model.plans.sizing import pool_title
from scaler.model.sizes import SizeRange
from scaler.workers.scale import standby
from scaler.workers.scale.planning import find_pool

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.cloud.forecast import FuturePool
    from scaler.cloud.session import CloudSession
    from scaler.jobs.actions import Action
    from scaler.model.findings import Finding
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import Node


class FuturePools(Protocol):
    """All pools at one time."""

    @property
    def ready(self) -> int:
        """The number of Ready nodes in the whole cluster."""

    def size(self, action: Scale) -> int:
        """Return the size of the pool that ``action`` scales."""

    def after(self, action: Action) -> tuple[Self, NodeChange]:
        """Return the pools after ``action`` and its change, or raise the error of its command."""

    def extremes(self, action: Scale) -> Iterator[Self]:
        """Yield the smallest and the largest state to which an autoscaler may take the pool of ``action``."""


def _wanted(action: Scale) -> str | SizeRange:
    return SizeRange(action.at_least, action.at_most) if action.size is None else str(action.size)


@dataclass(frozen=True)
class ManagedPools:
    """The pools of a cloud, and how many nodes of each are ``broken``; those leave first."""

    session: CloudSession = field(compare=False)
    pools: tuple[FuturePool, ...]
    broken: tuple[int, ...]
    ready: int
    # The IDs of the pools that a Cluster Autoscaler resizes.
    autoscaled: frozenset[str]
    why_autoscaler_is_unknown: Finding | None = field(compare=False)

    @classmethod
    def read(cls, session: CloudSession, nodes: Sequence[Node]) -> Self:
        """Read the present pools."""
        pools = session.cloud.pools()
        ready = [node for node in nodes if node.ready]
        broken = tuple(max(pool.target - len(members(pool, (), ready)), 0) for pool in pools)
        futures = tuple(forecast.read(session, pool) for pool in pools)
        autoscaled, why_unknown = cluster_autoscaler.managed_pools(session, pools)
        return cls(session, futures, broken, len(ready), autoscaled, why_unknown)

    def size(self, action: Scale) -> int:
        """Return the size of the pool that ``action`` scales."""
        return self.pools[self._index(action)].pool.target

    def after(self, action: Action) -> tuple[Self, NodeChange]:
        """Return the pools after ``action`` and its change."""
        if not isinstance(action, Scale):
            return self, NodeChange()
        index = self._index(action)
        options = ScaleOptions(action.autoscaler or "", limits=action.limits)
        return self._replace_pool(index, forecast.scale(self.session, self.pools[index], _wanted(action), options))

    def extremes(self, action: Scale) -> Iterator[Self]:
        """Yield the states with an autoscaled pool at its min and at its max."""
        index = self._index(action)
        pool = self.pools[index].pool
        if pool.limits and (pool.autoscaled or pool.id in self.autoscaled):
            for size in (pool.limits.min, pool.limits.max):
                yield self._replace_pool(index, self.pools[index].with_size(size))[0]

    def _index(self, action: Scale) -> int:
        pools = [future.pool for future in self.pools]
        return pools.index(pool_named(pools, str(action.pool), self.session.name))

    def _replace_pool(self, index: int, future: FuturePool) -> tuple[Self, NodeChange]:
        pools, broken = list(self.pools), list(self.broken)
        growth = future.pool.target - pools[index].pool.target
        removed = max(-growth, 0)
        change = NodeChange(added=max(growth, 0), removed=removed, unhealthy=min(removed, broken[index]))
        pools[index] = future
        broken[index] -= change.unhealthy
        ready = self.ready + growth + change.unhealthy
        return replace(self, pools=tuple(pools), broken=tuple(broken), ready=ready), change


@dataclass(frozen=True)
class OwnPools:
    """The ``nodes`` of a self-managed cluster; the ``broken`` ones leave first, and other hosts can join."""

    cluster: Cluster = field(compare=False)
    nodes: frozenset[str]
    broken: frozenset[str] = frozenset()

    @classmethod
    def of(cls, cluster: Cluster, nodes: Sequence[Node] | None) -> Self:
        """Return the present state; without ``nodes``, that of the inventory."""
        if nodes is None:
            masters = cluster.masters if cluster.settings.masters_are_nodes else ()
            return cls(cluster, frozenset(host.name for host in (*masters, *cluster.workers)))
        broken = frozenset(node.name for node in nodes if not node.ready)
        return cls(cluster, frozenset(node.name for node in nodes), broken)

    @property
    def ready(self) -> int:
        """The number of Ready nodes."""
        return len(self.nodes - self.broken)

    def size(self, action: Scale) -> int:
        """Return the size of the pool that ``action`` scales."""
        return len(self._hosts(action, joined=True))

    def after(self, action: Action) -> tuple[Self, NodeChange]:
        """Return the nodes after ``action`` and its change."""
        nodes = self.nodes
        if isinstance(action, Scale):
            nodes = self._scale(action)
        elif isinstance(action, AddNode):
            nodes = nodes.union(action.hosts)
        elif isinstance(action, RemoveNode):
            nodes = nodes.difference(action.hosts)
        change = NodeChange(len(nodes - self.nodes), len(self.nodes - nodes), unhealthy=len(self.broken - nodes))
        return replace(self, nodes=nodes, broken=self.broken & nodes), change

    def extremes(self, action: Scale) -> Iterator[Self]:
        """Yield nothing: the inventory does not say whether an autoscaler runs."""
        del action
        yield from ()

    def _hosts(self, action: Scale, *, joined: bool) -> list[Host]:
        hosts = (*self.cluster.working(action.pool), *self.cluster.waiting(action.pool))
        return [host for host in hosts if (host.name in self.nodes) == joined]

    def _scale(self, action: Scale) -> frozenset[str]:
        find_pool(self.cluster, action.pool)
        pools = self.cluster.settings.pools
        workers = self._hosts(action, joined=True)
        size = standby.new_size(pools, action.pool, _wanted(action), len(workers))
        count = abs(size - len(workers))
        if size > len(workers):
            spares = map(standby.StandbyCandidate, self._hosts(action, joined=False))
            chosen = list(standby.pick(spares, workers, pools, count).hosts)
            shortage = f"needs {count} more of its hosts on standby, but {len(chosen)} can be taken"
            hint = "put more hosts on standby, or lower the size"
        else:
            chosen = list(self._removable(workers))[:count]
            shortage = f"has {count} workers too many, but {len(chosen)} can leave"
            hint = "raise the size: each pool keeps its min, and hosts with another role stay"
        if len(chosen) < count and not (action.partial and chosen):
            raise PreflightError(f"{pool_title(action.pool)} {shortage}", hint=hint)
        return self.nodes.symmetric_difference(host.name for host in chosen)

    def _removable(self, workers: Sequence[Host]) -> Iterator[Host]:
        surplus = Counter(host.pool for host in workers)
        surplus.subtract({name: pool.min for name, pool in self.cluster.settings.pools.items()})
        control_plane = self.cluster.control_plane
        for host in sorted(workers, key=lambda host: host.name not in self.broken):
            if surplus[host.pool] > 0 and host.name not in control_plane:
                surplus[host.pool] -= 1
                yield host
