"""Collect the status of a managed cluster from the cloud and the Kubernetes API, and find its problems."""

from __future__ import annotations

from enum import StrEnum
from typing import TYPE_CHECKING, Any

from scaler.clients.kube import lease, nodes, resources
from scaler.clients.parallel import run_each
from scaler.cloud.machines import has_label_of, nodes_of, pool_of_node
from scaler.cloud.providers import AcceptsServers
from scaler.cloud.servers import kept
from scaler.cloud.session import api_version
from scaler.drain.forecast import cordons
from scaler.drain.released_pods import released_pods
from scaler.engine import history, lock
from scaler.errors import PreflightError, ScalerError, UnreachableError
from scaler.model import traffic_signal
from scaler.model.cloud_status import CloudStatus, PoolSnapshot
from scaler.model.findings import Finding, FindingKind, as_error, of_kind
from scaler.model.pods import released_on
from scaler.model.pools import Operation
from scaler.model.status import Unknown
from scaler.smoke_tests import dns_placement

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from scaler.cloud.session import CloudSession
    from scaler.model.pools import Pool, PoolError
    from scaler.model.state import Node

SECONDS = 30.0


class _Source(StrEnum):
    """What is queried; the values are for messages."""

    pools = "the pools"
    nodes = "the nodes"
    version = "the API's version"
    dns = "DNS"
    journals = "the journals"
    lease = "the lease"


def problems(status: CloudStatus) -> tuple[Finding, ...]:
    """Return every problem; those that are unmet make the cluster unhealthy, and come first."""
    found: list[Finding] = []
    for pool in status.pools or ():
        found += _failed_servers(pool)
        found += _pool_problems(pool, nodes_read=status.api)
        found += _cordons(status, pool)
    for each in status.unknown:
        found.append(Finding.unmet("part-unknown", f"cannot read {each.what}: {each.why}", fix="scaler pool check"))
    for run in status.runs:
        if not run.running:
            message = f"run {run.run} ({run.change} {' '.join(run.hosts)}) is unfinished"
            found.append(Finding.unmet("run-unfinished", message, fix=run.next))
    for node, names in status.released_pods.items():
        found += released_pods(node, names, status.runs)
    if dns := status.dns_on_one_node:
        found.append(Finding.action("dns-on-one-node", dns.message, fix=dns.next))
    return tuple(sorted(found, key=lambda problem: problem.kind is not FindingKind.unmet))


def _pool_problems(pool: PoolSnapshot, *, nodes_read: bool) -> Iterator[Finding]:
    """Report each node that is not Ready, and the pool's size, state and errors."""
    is_changing = pool.state == "changing"
    wait = f"wait, the cloud is changing the pool ({pool.cloud_state})"
    for name, reason in pool.not_ready_reasons.items():
        fix = wait if is_changing else f"if it does not recover: scaler replace-node {name}"
        message = f"pool {pool.name}: node {name} is not Ready: {reason}"
        yield Finding.unmet("node-not-ready", message, fix=fix, subject=name)

    has_wrong_size = nodes_read and pool.ready != pool.expected
    ready_count = f"{pool.ready} of {pool.expected} nodes are Ready"
    is_unhealthy = pool.state in {"failed", "degraded"}
    headline = f"pool {pool.name} is {pool.cloud_state or pool.state}" if is_unhealthy else f"pool {pool.name}"
    see_console = f"see the cloud's console, and the machines: scaler pool show {pool.name}"
    # The clouds go on reporting a shortage, some of them until the next change.
    has_recovered = nodes_read and pool.joined >= pool.expected and not (pool.faulty or pool.failed_servers)
    if pool.troubles and not has_recovered:
        # The errors explain the missing nodes and the state, so all of them are one problem.
        parts = [headline, ready_count if has_wrong_size else "", _reasons(pool.troubles)]
        yield Finding.unmet("pool-error", ": ".join(filter(None, parts)), fix=see_console)
        return
    if has_wrong_size:
        # The cloud lowers the target before the Nodes are gone.
        is_shrinking = pool.expected < pool.ready <= pool.expected + len(pool.leaving)
        kind = FindingKind.note if is_changing or is_shrinking else FindingKind.unmet
        fix = wait if is_changing else f"see scaler pool show {pool.name}"
        yield Finding(kind, "pool-size", f"pool {pool.name}: {ready_count}", fix)
    if pool.troubles:
        message = f"pool {pool.name} has all its nodes, after an earlier error: {_reasons(pool.troubles)}"
        yield Finding(FindingKind.note, "pool-recovered", message, see_console)
    elif is_unhealthy:
        kind = FindingKind.note if has_recovered and pool.state == "degraded" else FindingKind.unmet
        yield Finding(kind, "pool-state", headline, see_console)


def _failed_servers(pool: PoolSnapshot) -> Iterator[Finding]:
    for name in pool.failed_servers:
        message = f"pool {pool.name}: the added server {name} has failed"
        yield Finding.unmet("server-failed", message, fix=f"scaler remove-node {name}", subject=name)


def _reasons(errors: Sequence[PoolError]) -> str:
    """Return ``errors`` as one text; a cloud may report the same message for the pool, a zone and each machine."""
    sentences: dict[str, str] = {}
    for error in errors:
        sentences.setdefault(error.message, error.sentence)
    return "; ".join(sentences.values())


def _cordons(status: CloudStatus, pool: PoolSnapshot) -> Iterator[Finding]:
    """Report the pool's cordoned nodes; they make it unhealthy if no other is left, and no change explains that."""
    if not pool.cordoned:
        return
    message = f"pool {pool.name}: {cordons.describe(pool.cordoned, pool.joined)}"
    staying = [name for name in pool.cordoned if name not in pool.leaving]
    if not staying or pool.state in {"changing", "deleting"} or cordons.is_changing(status):
        yield Finding(FindingKind.note, "nodes-cordoned", message, "wait until the change ends, then: scaler status")
        return
    own_runs = [run for run in status.runs if set(run.hosts).intersection(staying)]
    fix = own_runs[-1].next if own_runs else cordons.uncordon_advice(staying)
    is_outage = cordons.is_outage(len(pool.cordoned), ready=pool.ready, ready_in_cluster=status.ready or 0)
    yield Finding(FindingKind.unmet if is_outage else FindingKind.action, "nodes-cordoned", message, fix)


def collect(session: CloudSession) -> CloudStatus:
    """Query all sources in parallel; ``unknown`` has those that did not answer."""
    sources: dict[_Source, Callable[[], object]] = {
        _Source.pools: lambda: session.cloud.pools(),  # noqa: PLW0108 - an error in creating the driver is reported too
        _Source.nodes: lambda: nodes(session.kube),
        _Source.version: lambda: api_version(session.kube),
        _Source.dns: lambda: dns_placement.read(session.kube),
        _Source.journals: session.download_journals,
        _Source.lease: lambda: lease.summary(session.kube.get(resources.LEASES, namespace="kube-system")),
    }
    results = run_each(sources, lambda source: sources[_Source(source)](), seconds=SECONDS)
    answers: dict[str, Any] = _without_errors(results)
    # DNS makes no cluster unhealthy, so a kubeconfig does not need the rights for it.
    del results[_Source.dns]
    pools: tuple[Pool, ...] | None = answers.get(_Source.pools)
    all_nodes: list[Node] = answers.get(_Source.nodes, [])
    dns: dns_placement.DnsPlacement | None = answers.get(_Source.dns)

    nodes_read = _Source.nodes in answers
    ready_names = tuple(node.name for node in all_nodes if node.ready)
    snapshots = [_with_nodes(pool, all_nodes) for pool in pools or ()]
    if nodes_read:
        snapshots = _with_shortage_reasons(session, snapshots)
        by_pool = _read_failed_servers(session, snapshots, all_nodes)
        results |= {f"the machines of pool {pool_id}": result for pool_id, result in by_pool.items()}
        failed_servers = _without_errors(by_pool)
        snapshots = [pool.model_copy(update={"failed_servers": failed_servers.get(pool.id, ())}) for pool in snapshots]
    unknown = [Unknown(what=str(what), why=e.message) for what, e in results.items() if isinstance(e, ScalerError)]
    return CloudStatus(
        cluster=session.name,
        kind=session.cluster.settings.kind,
        region=session.cluster.settings.region,
        at=session.clock.now(),
        api=nodes_read,
        version=answers.get(_Source.version, ""),
        pools=None if pools is None else tuple(snapshots),
        nodes=len(all_nodes) if nodes_read else None,
        ready=len(ready_names) if nodes_read else None,
        ready_nodes=ready_names if nodes_read else None,
        foreign_nodes=() if pools is None else _in_no_pool(all_nodes, pools),
        released_pods={node.name: released_on(node) for node in all_nodes if released_on(node)},
        dns_on_one_node=None if dns is None else dns.on_one_node(all_nodes),
        runs=history.summaries(session.name),
        lock=lock.inspect(session.name),
        lease=answers.get(_Source.lease),
        unknown=tuple(unknown),
    )


def _without_errors[T](results: Mapping[str, T | ScalerError]) -> dict[str, T]:
    return {key: result for key, result in results.items() if not isinstance(result, ScalerError)}


def _with_shortage_reasons(session: CloudSession, pools: Sequence[PoolSnapshot]) -> list[PoolSnapshot]:
    """Add the reasons to each idle pool that lacks nodes: TKE and GKE report them only in the progress of a resize."""
    idle = [pool for pool in pools if pool.state not in {"changing", "deleting"}]
    unexplained = {pool.id: pool for pool in idle if pool.joined < pool.expected and not pool.troubles}

    def read_errors(pool_id: str) -> tuple[PoolError, ...]:
        size = unexplained[pool_id].target
        resize = Operation(change="set-size", pool=pool_id, target=size, started=session.clock.now())
        return session.cloud.poll(resize).troubles

    errors = _without_errors(run_each(unexplained, read_errors, seconds=SECONDS))
    return [pool.model_copy(update={"troubles": errors.get(pool.id, pool.troubles)}) for pool in pools]


def _read_failed_servers(
    session: CloudSession, pools: Sequence[Pool], all_nodes: Sequence[Node]
) -> dict[str, tuple[str, ...] | ScalerError]:
    """Return, by the ID of each idle pool with errors, the added servers that have failed before they joined.

    The pool's size may not count such a server, so that no node is missing.
    """
    with_errors = {pool.id: pool for pool in pools if pool.troubles and pool.state not in {"changing", "deleting"}}
    if not (with_errors and isinstance(session.cloud, AcceptsServers)):
        return {}

    def read(pool_id: str) -> tuple[str, ...]:
        instances = session.cloud.instances(with_errors[pool_id])
        joined = nodes_of(instances, all_nodes)
        failed = [each for each in instances if each.state == "failed" and each.id not in joined]
        added, doubts = kept.find_origins(session.cloud, session.kube, failed)
        if doubts:
            raise as_error(doubts, PreflightError)
        return tuple(sorted(added))

    return run_each(with_errors, read, seconds=SECONDS)


def error(status: CloudStatus, found: Sequence[Finding]) -> ScalerError | None:
    """Return the error to exit with; None if no problem is unmet."""
    if status.pools is None and not status.api:
        why = "\n".join(f"{each.what}: {each.why}" for each in status.unknown)
        return UnreachableError(f"neither the cloud nor the API of cluster {status.cluster} answers\n{why}")
    errors = of_kind(found, FindingKind.unmet)
    if not errors:
        return None
    count = "1 problem" if len(errors) == 1 else f"{len(errors)} problems"
    return PreflightError(f"{count} in cluster {status.cluster}", hint=errors[0].fix)


def _with_nodes(pool: Pool, all_nodes: Sequence[Node]) -> PoolSnapshot:
    members = [node for node in all_nodes if has_label_of(pool, node)]
    return PoolSnapshot(
        **pool.model_dump(exclude={"etag"}),
        faulty=pool.faulty,
        ready=sum(node.ready for node in members),
        cordoned=tuple(node.name for node in members if node.ready and node.spec.unschedulable),
        leaving=tuple(node.name for node in members if traffic_signal.has_taint(node)),
        not_ready_reasons={node.name: node.why_not_ready for node in members if not node.ready},
    )


def _in_no_pool(all_nodes: Sequence[Node], pools: Sequence[Pool]) -> tuple[str, ...]:
    return tuple(node.name for node in all_nodes if pool_of_node(node, pools) is None)
