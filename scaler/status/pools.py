"""Read the pools of a cluster of kind ``binary``: which machines are workers, and which are on standby."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from scaler.clients import kube, power
from scaler.model.machine_pools import MachinePool, PoolMachine, PoolStatus
from scaler.model.power import PowerReading
from scaler.workers.scale.planning import find_pool

if TYPE_CHECKING:
    from collections.abc import Container, Mapping

    from scaler.model.inventory import Cluster, Host
    from scaler.session.session import Session

_POWER_SECONDS = 10.0


def power_states(cluster: Cluster, ready: Container[str]) -> dict[str, PowerReading]:
    """Return the state of each worker and host on standby with power settings; ``ready`` ones are not queried."""
    hosts = [host for host in (*cluster.workers, *cluster.standby) if host.power]
    read = power.read_all(cluster, [host for host in hosts if host.name not in ready], _POWER_SECONDS)
    return {host.name: read.get(host.name) or PowerReading(state="on") for host in hosts}


def inspect(session: Session) -> tuple[PoolStatus, ...]:
    """Return every pool of the cluster, and last the hosts without a pool, if there are any."""
    cluster = session.cluster
    ready = {name: row.ready for name, row in kube.node_rows(session.kube).items()}
    return summarize(cluster, ready, power_states(cluster, {name for name in ready if ready[name]}))


def summarize(
    cluster: Cluster, ready: Mapping[str, bool], states: Mapping[str, PowerReading]
) -> tuple[PoolStatus, ...]:
    """Return the pools as ``inspect`` does, from whether each Node is ``ready``, and the power ``states``."""

    def machine(host: Host, group: Literal["workers", "standby"]) -> PoolMachine:
        return PoolMachine(
            name=host.name,
            group=group,
            failure_domain=host.failure_domain,
            ready=ready.get(host.name),
            power=states.get(host.name),
        )

    def status(name: str | None, pool: MachinePool) -> PoolStatus:
        working = [machine(host, "workers") for host in cluster.working() if host.pool == name]
        waiting = [machine(host, "standby") for host in cluster.waiting() if host.pool == name]
        return PoolStatus(
            name=name,
            min=pool.min,
            max=pool.max,
            labels=pool.labels,
            taints=tuple(taint.text for taint in pool.taints),
            machines=(*working, *waiting),
        )

    pools = [status(name, pool) for name, pool in cluster.settings.pools.items()]
    others = status(None, MachinePool())
    return (*pools, *([others] if others.machines or not pools else []))


def find(session: Session, name: str) -> PoolStatus:
    """Return the pool called ``name``; raises InputError if the cluster has no such pool."""
    find_pool(session.cluster, name)
    return next(pool for pool in inspect(session) if pool.name == name)
