"""Choose the hosts that join from standby; the same state always leads to the same choice."""

from __future__ import annotations

import re
from collections import Counter
from typing import TYPE_CHECKING, Literal, NamedTuple

from pydantic import AwareDatetime, Field

from scaler.errors import GuardError, InputError
from scaler.model.base import Value
from scaler.model.machine_pools import MachinePool
from scaler.model.names import natural_key
from scaler.model.plans.sizing import pool_title

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.model.inventory import Cluster, Host
    from scaler.model.sizes import SizeRange
    from scaler.model.state import ClusterState


# The key in a run's measures of the hosts that failed to join and were rolled back: others can take their place.
FAILED_JOINS = "failed_joins"
# If this many hosts fail in a row, the cluster is the likely cause, and no further host is tried.
MAX_FAILED_JOINS = 3


class FailedJoin(Value):
    """The last join of a host, which failed. The journal of ``run`` has the reason."""

    version: Literal[1] = 1
    address: str
    run: str = Field(pattern=r"^[\w-]+$")
    at: AwareDatetime

    @property
    def message(self) -> str:
        """Return the failure as text for a plan."""
        return f"its last join failed, in run {self.run}"


def failure_rank(failure: FailedJoin | None) -> float:
    """Return a sort key: hosts without a failed join come first, and the host that failed last comes last."""
    return failure.at.timestamp() if failure else 0.0


class StandbyCandidate(NamedTuple):
    """A host on standby and its preflight result: ``refusal`` is why the host fails preflight.

    ``begun`` means that an earlier run began to add the host, which is then chosen before other hosts. Preflight has
    not run yet on a host that is ``off``, or that is powered on but ``silent``.
    """

    host: Host
    refusal: str = ""
    warning_count: int = 0
    begun: bool = False
    off: bool = False
    silent: bool = False
    failed_join: FailedJoin | None = None


class Picked(NamedTuple):
    """The chosen hosts, and the reason for each host that was passed over."""

    hosts: tuple[Host, ...]
    passed_over: dict[str, str]


def parse_size(wanted: str, before: int, pool: str | None) -> int:
    """Return the absolute size for ``10``, ``+3`` or ``-2``; raises InputError if ``wanted`` is no size."""
    option = "--to" if pool else "--workers"
    match = re.fullmatch(r"([+-]?)([0-9]{1,6})", wanted)
    if not match:
        raise InputError(f"{option} {wanted}: not a size", hint="10, +3 or -2")
    number = int(match[2])
    size = {"+": before + number, "-": before - number}.get(match[1], number)
    if size < 0:
        raise InputError(f"{option} {wanted}: {pool_title(pool)} has {before} workers")
    return size


def new_size(pools: Mapping[str, MachinePool], pool: str | None, wanted: str | SizeRange, before: int) -> int:
    """Return the size that ``wanted`` means for a pool of ``before`` workers; refuse one beyond its limits."""
    size = parse_size(wanted, before, pool) if isinstance(wanted, str) else wanted.closest_to(before)
    check_limits(pools, pool, size, before)
    return size


def check_limits(pools: Mapping[str, MachinePool], pool: str | None, size: int, before: int) -> None:
    """Refuse a size beyond the pool's limits.

    For all workers (``pool`` is None), the limits of each pool apply when hosts are chosen.
    """
    if pool is None:
        return
    limits = pools[pool]
    # The size of a pool that is already beyond its limits may change towards them.
    for which, bound, over in (
        ("max", limits.max, size > max(before, limits.max if limits.max is not None else size)),
        ("min", limits.min, size < min(before, limits.min)),
    ):
        if over:
            raise GuardError(
                f"pool {pool} has {which} {bound}, {size} was requested",
                hint=f"ask for {bound}, or set {which} of pool {pool} in the inventory",
            )


def present_workers(cluster: Cluster, state: ClusterState, pool: str | None) -> tuple[Host, ...]:
    """Return the workers that count towards the size of ``pool``, or of the cluster: the workers with a Node."""
    return tuple(host for host in cluster.working(pool) if state.node(host.name) is not None)


def pick(
    candidates: Iterable[StandbyCandidate], workers: Iterable[Host], pools: Mapping[str, MachinePool], count: int
) -> Picked:
    """Choose ``count`` of ``candidates``, or as many as pass preflight; ``workers`` are the cluster's current workers.

    Hosts whose last join failed come last. Of the others, those that an earlier run began to add come first, and
    unreachable hosts last. Each host comes from the failure domain that has the fewest workers at that point. Within a
    domain, running hosts come first, then hosts with the fewest warnings, then the order is by name. A pool gets no
    more workers than its max.
    """
    workers, candidates = tuple(workers), tuple(candidates)
    domains, sizes = Counter(h.failure_domain for h in workers), Counter(h.pool for h in workers)
    passed_over = {each.host.name: each.refusal for each in candidates if each.refusal}
    left = sorted((each for each in candidates if not each.refusal), key=lambda each: natural_key(each.host.name))
    chosen: list[Host] = []

    def rank(each: StandbyCandidate) -> tuple[float, ...]:
        in_domain = domains[each.host.failure_domain]
        return failure_rank(each.failed_join), not each.begun, each.silent, in_domain, each.off, each.warning_count

    while len(chosen) < count and left:
        best = min(left, key=rank)
        left.remove(best)
        most = pools.get(best.host.pool or "", MachinePool()).max
        if most is not None and sizes[best.host.pool] >= most:
            passed_over[best.host.name] = f"pool {best.host.pool} has max {most}"
            continue
        chosen.append(best.host)
        domains[best.host.failure_domain] += 1
        sizes[best.host.pool] += 1
    passed_over |= {each.host.name: each.failed_join.message for each in left if each.failed_join}
    return Picked(tuple(chosen), passed_over)
