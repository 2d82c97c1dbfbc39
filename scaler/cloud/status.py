"""Collect the status of a managed cluster from the cloud and the Kubernetes API, and find its problems."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.cloud.session import api_version
from scaler.engine import history, lock
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.gateways.kube import lease, nodes
from scaler.gateways.parallel import at_once
from scaler.model.cloud_status import CloudStatus, PoolSeen
from scaler.model.status import Unknown
from scaler.plan.health import Problem

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Pool
    from scaler.model.state import Node


def problems(status: CloudStatus) -> tuple[Problem, ...]:
    """Return every problem, the worst first."""
    found = [problem for pool in status.pools or () for problem in _pool(pool)]
    found += [
        Problem(message=f"{each.what} is unknown: {each.why}", next="repair that first") for each in status.unknown
    ]
    found += [
        Problem(
            message=f"run {run.run} ({run.change} {' '.join(run.hosts)}) is unfinished",
            next=run.next,
            warning=True,
        )
        for run in status.runs
        if not run.running
    ]
    return tuple(sorted(found, key=lambda problem: problem.warning))


def _pool(pool: PoolSeen) -> Iterator[Problem]:
    busy = pool.state == "changing"
    if pool.ready != pool.target:
        yield Problem(
            message=f"pool {pool.name}: {pool.ready} of {pool.target} nodes are Ready",
            next=f"wait, the cloud is changing it ({pool.told})" if busy else f"see scaler pool show {pool.name}",
            warning=busy,
        )
    for reason in pool.not_ready:
        yield Problem(message=f"pool {pool.name}: {reason}", next=f"scaler pool show {pool.name}")
    for error in pool.troubles:
        yield Problem(message=f"pool {pool.name}: {error.sentence}", next="see the cloud's console")
    if pool.state in {"failed", "degraded"}:
        yield Problem(message=f"pool {pool.name} is {pool.told or pool.state}", next="see the cloud's console")


SECONDS = 30.0


def collect(session: CloudSession) -> CloudStatus:
    """Query all sources in parallel; ``unknown`` has those that did not answer."""
    settings = session.cluster.settings
    work: dict[str, Callable[[], object]] = {
        "the pools": partial(_pools, session),
        "the nodes": lambda: nodes(session.kube),
        "the API's version": lambda: api_version(session.kube),
        "the lease": lambda: lease.summary(session.kube.get("leases.coordination.k8s.io", namespace="kube-system")),
    }
    results = at_once(session.clock, work, seconds=SECONDS)
    good = {what: None if isinstance(item, ScalerError) else item for what, item in results.items()}
    pools: tuple[Pool, ...] | None = good["the pools"]  # type: ignore[assignment]
    found: list[Node] | None = good["the nodes"]  # type: ignore[assignment]
    seen = [_seen(pool, found or []) for pool in pools or ()]
    in_pools = {node.name for node in found or () for pool in pools or () if _is_in(node, pool)}
    return CloudStatus(
        cluster=session.name,
        kind=settings.kind,
        region=settings.region,
        at=session.clock.now(),
        api=found is not None,
        version=str(good["the API's version"] or ""),
        pools=None if pools is None else tuple(seen),
        nodes=None if found is None else len(found),
        foreign_nodes=tuple(node.name for node in found or () if pools is not None and node.name not in in_pools),
        runs=history.summaries(session.name),
        lock=lock.inspect(session.name),
        lease=good["the lease"],
        unknown=tuple(
            Unknown(what=what, why=item.message) for what, item in results.items() if isinstance(item, ScalerError)
        ),
    )


def error(status: CloudStatus, found: Sequence[Problem]) -> ScalerError | None:
    """Return the error to exit with; None if there are no problems except warnings."""
    if status.pools is None and not status.api:
        why = "\n".join(f"{each.what}: {each.why}" for each in status.unknown)
        return UnreachableError(f"nothing of cluster {status.cluster} answers\n{why}")
    bad = [problem for problem in found if not problem.warning]
    if not bad:
        return None
    return PreflightError(f"{len(bad)} problems in cluster {status.cluster}", hint=bad[0].next)


def _pools(session: CloudSession) -> tuple[Pool, ...]:
    # The driver is created here, so that its errors are reported for the pools.
    return session.cloud.pools()


def _seen(pool: Pool, found: Sequence[Node]) -> PoolSeen:
    theirs = [node for node in found if _is_in(node, pool)]
    return PoolSeen(
        **pool.model_dump(exclude={"etag"}),
        ready=sum(node.ready for node in theirs),
        not_ready=tuple(f"{node.name}: {node.why_not_ready}" for node in theirs if not node.ready),
    )


def _is_in(node: Node, pool: Pool) -> bool:
    return node.metadata.labels.get(pool.label) == pool.value
