"""Process the Cluster Autoscaler's requests: pure functions from one state to the next.

Invariants, at every point and after every restart:

* A host has at most one request, and so is in at most one group and one run.
* A request names its host. A repeated run has the same hosts, and a host that has joined already changes nothing: no
  increase is ever done twice.
* The size of a group is the number of its machines that are not being removed. Only ``delete`` removes a machine that
  has joined, and it never removes a Ready one if fewer Ready ones than the group's min would remain.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Literal, NamedTuple

from scaler.autoscaler.model import SCHEME, Batch, Failure, GroupInstance, MachineRequest, State
from scaler.drain.forecast.annotations import node_protections
from scaler.errors import GuardError
from scaler.workers.scale.standby import MAX_FAILED_JOINS, StandbyCandidate, pick

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.autoscaler.model import GroupSnapshot, NodeReference, RunResult, Verb
    from scaler.model.inventory import Host

# Error codes of machines that did not join. The autoscaler counts errors by code.
SHORT = "out-of-standby"
GONE = "host-gone"
# Exit codes of runs that failed for a reason other than their hosts: the end was not seen, another run had the lock,
# the API did not answer, or the run was aborted.
INTERRUPTED = -1
_LOCKED, _UNREACHABLE, _ABORTED = 6, 7, 10
_REFUSED = {3, 4}
_RETRY_AFTER = timedelta(seconds=5)
_BACKOFF, _MAX_BACKOFF = timedelta(seconds=30), timedelta(minutes=15)
_TRIES = 20


class CallRefusedError(GuardError):
    """The autoscaler requested something impossible; ``status`` is the gRPC status for it."""

    def __init__(
        self,
        status: Literal["INVALID_ARGUMENT", "NOT_FOUND", "FAILED_PRECONDITION", "OUT_OF_RANGE", "RESOURCE_EXHAUSTED"],
        message: str,
    ) -> None:
        super().__init__(message)
        self.status = status


class Bounds(NamedTuple):
    """The minimum and the maximum size of a group."""

    min: int
    max: int


def groups(snapshot: GroupSnapshot) -> tuple[str, ...]:
    """Return the names of the groups."""
    return tuple(snapshot.cluster.settings.pools)


def bounds(snapshot: GroupSnapshot, group: str) -> Bounds:
    """Return the bounds of ``group``.

    Without a max, it is the number of machines that the inventory has for the group.
    """
    if group not in snapshot.cluster.settings.pools:
        raise CallRefusedError("NOT_FOUND", f"cluster {snapshot.cluster.name} has no pool {group!r}")
    pool, cluster = snapshot.cluster.settings.pools[group], snapshot.cluster
    hosts = {host.name for host in (*cluster.working(group), *cluster.waiting(group))}
    return Bounds(pool.min, len(hosts) if pool.max is None else pool.max)


def instances(snapshot: GroupSnapshot, state: State, group: str) -> tuple[GroupInstance, ...]:
    """Return the machines of ``group``: those that are running, are joining, did not join, or are being removed."""
    bounds(snapshot, group)
    found = []
    for host in snapshot.cluster.working(group):
        request = state.request(host.name)
        status: Literal["running", "deleting"] = "deleting" if request and request.out else "running"
        found.append(GroupInstance(id=snapshot.id_of(host.name), host=host.name, state=status))
    working = {instance.host for instance in found}
    for request in state.wishes:
        if request.group == group and request.host not in working:
            error_fields = {"code": request.code, "error": request.error, "short": request.short}
            found.append(
                GroupInstance(
                    id=snapshot.id_of(request.host),
                    host=request.host,
                    state="deleting" if request.out else "creating",
                    **error_fields,
                )
            )
    return tuple(found)


def target(snapshot: GroupSnapshot, state: State, group: str) -> int:
    """Return the target size of ``group``."""
    return sum(instance.state != "deleting" for instance in instances(snapshot, state, group))


class InstanceIndex:
    """The machines of the groups ``names``, to find each one without a search."""

    def __init__(self, snapshot: GroupSnapshot, state: State, names: Iterable[str]) -> None:
        found = [(group, each) for group in names for each in instances(snapshot, state, group)]
        self._by_id = {each.id: (group, each) for group, each in found}
        self._by_host = {each.host: (group, each) for group, each in found}

    def find(self, node: NodeReference) -> tuple[str, GroupInstance | None]:
        """Return the group and the machine by ID, or by name if the Node has no ID: a namesake does not match."""
        by_host = None if node.id else self._by_host.get(node.name)
        return self._by_id.get(node.id) or self._by_id.get(node.name) or by_host or ("", None)


def increase(snapshot: GroupSnapshot, state: State, group: str, delta: int, now: datetime) -> State:
    """Request ``delta`` more machines. Hosts on standby are reserved at once, so that no other request gets them.

    If there are too few, those are added, and the rest is reported as machines that did not join.
    """
    if delta < 1:
        raise CallRefusedError("INVALID_ARGUMENT", f"group {group}: the increase must be at least 1, not {delta}")
    size, most = target(snapshot, state, group), bounds(snapshot, group).max
    if size + delta > most:
        raise CallRefusedError("OUT_OF_RANGE", f"group {group} has size {size} and max {most}: cannot add {delta}")
    hosts = _pick(snapshot, state, group, delta)
    if not hosts:
        raise CallRefusedError(
            "RESOURCE_EXHAUSTED", f"group {group}: no host of the pool is on standby; {delta} more were requested"
        )
    short = delta - len(hosts)
    why = f"the pool had {len(hosts)} hosts on standby when {delta} were requested"
    missing = [
        MachineRequest(host=f"missing:{group}:{number}", group=group, since=now, code=SHORT, error=why, short=True)
        for number in range(state.missed + 1, state.missed + short + 1)
    ]
    joining = [MachineRequest(host=host.name, group=group, since=now) for host in hosts]
    return state.model_copy(
        update={"wishes": (*state.wishes, *joining, *missing), "missed": state.missed + len(missing)}
    )


def _pick(snapshot: GroupSnapshot, state: State, group: str, count: int) -> tuple[Host, ...]:
    """Choose hosts on standby. Those that failed recently or in their last join, or already have a Node, come last."""
    cluster = snapshot.cluster
    reserved = {request.host for request in state.wishes}
    spares = cluster.waiting(group)
    masters = {host.name for host in spares if (node := snapshot.node(host.name)) and node.is_master}
    free = [host for host in spares if host.name not in reserved and host.name not in masters]
    placed = [*cluster.working(), *(host for host in cluster.waiting() if host.name in reserved)]
    doubtful = {host.name for host in free if host.name in state.troubles or snapshot.node(host.name) is not None}
    failed = snapshot.failed_joins
    usual = [StandbyCandidate(host, failed_join=failed.get(host.name)) for host in free if host.name not in doubtful]
    preferred = pick(usual, placed, {}, count).hosts
    others = [
        StandbyCandidate(host, warning_count=state.troubles[host.name].times if host.name in state.troubles else 1)
        for host in free
        if host.name in doubtful
    ]
    return (*preferred, *pick(others, [*placed, *preferred], {}, count - len(preferred)).hosts)


def decrease(snapshot: GroupSnapshot, state: State, group: str, delta: int) -> State:
    """Cancel the requests for ``-delta`` machines that have not joined: failed ones first, then the newest.

    A request that is part of the run in progress cannot be cancelled.
    """
    if delta > -1:
        raise CallRefusedError("INVALID_ARGUMENT", f"group {group}: the decrease must be negative, not {delta}")
    size, least = target(snapshot, state, group), bounds(snapshot, group).min
    pending = [
        request
        for request in state.wishes
        if request.group == group and not request.out and not _is_in_cluster(snapshot, request.host)
    ]
    cancellable = sorted(
        (request for request in pending if not state.is_in_run(request.host)),
        key=lambda request: (not request.error, not request.short, -request.since.timestamp()),
    )
    if len(cancellable) < -delta:
        raise CallRefusedError(
            "FAILED_PRECONDITION",
            f"group {group}: cannot cancel {-delta} requests, only {len(cancellable)} have not started; "
            "existing machines are removed only by name",
        )
    cancelled = cancellable[:-delta]
    if size + delta < least and any(not request.error for request in cancelled):
        raise _below_min(group, size, least, -delta)
    return _without(state, {request.host for request in cancelled})


def delete(snapshot: GroupSnapshot, state: State, group: str, nodes: Sequence[NodeReference], now: datetime) -> State:
    """Request the removal of the machines ``nodes``.

    If one of them cannot be removed, none is, and CallRefusedError has the reason.
    """
    among, leaving = instances(snapshot, state, group), []
    index = InstanceIndex(snapshot, state, [group])
    for each in nodes:
        _, instance = index.find(each)
        if instance is None:
            raise CallRefusedError("INVALID_ARGUMENT", f"{each.name or each.id} is not a machine of group {group}")
        if instance.state != "deleting" and instance not in leaving:
            leaving.append(instance)
    size, least = target(snapshot, state, group), bounds(snapshot, group).min
    # Machines that did not join do not count for the group's min.
    fewer = sum(not instance.error for instance in leaving)
    if fewer and size - fewer < least:
        raise _below_min(group, size, least, fewer)
    ready = sum(_ready(snapshot, instance) for instance in among)
    ready_leaving = sum(_ready(snapshot, instance) for instance in leaving)
    if ready_leaving and ready - ready_leaving < least:
        # Machines that are joining or not Ready may never become Ready, so they cannot replace one that is.
        raise CallRefusedError(
            "FAILED_PRECONDITION",
            f"group {group} has {ready} Ready machines and min {least}: cannot remove {ready_leaving} of them",
        )
    for instance in leaving:
        node = snapshot.node(instance.host) if instance.state == "running" else None
        if protection := node and next(node_protections(node), None):
            raise CallRefusedError("FAILED_PRECONDITION", f"{instance.host} stays: {protection.message}")
        failure = state.troubles.get(instance.host)
        if instance.state == "running" and failure and failure.until > now:
            raise CallRefusedError(
                "FAILED_PRECONDITION",
                f"{instance.host} failed to be removed: {failure.why}; retry after {failure.until:%H:%M:%S} UTC",
            )
    hosts = {instance.host for instance in leaving}
    removals = [
        MachineRequest(host=instance.host, group=group, out=True, since=now)
        for instance in leaving
        if _is_in_cluster(snapshot, instance.host) or state.is_in_run(instance.host)
    ]
    kept = _without(state, hosts)
    return kept.model_copy(update={"wishes": (*kept.wishes, *removals)})


def _ready(snapshot: GroupSnapshot, instance: GroupInstance) -> bool:
    """Return whether the machine is a worker that stays, and its Node was Ready in the snapshot."""
    node = snapshot.node(instance.host)
    return instance.state == "running" and node is not None and node.ready


def _below_min(group: str, size: int, least: int, fewer: int) -> CallRefusedError:
    return CallRefusedError(
        "FAILED_PRECONDITION", f"group {group} has {size} machines and min {least}: cannot remove {fewer}"
    )


def settle(snapshot: GroupSnapshot, state: State) -> State:
    """Remove completed requests, and set the error of those whose machine can no longer join."""
    requests = []
    for request in state.wishes:
        new = _settle_request(snapshot, state, request)
        if new is not None:
            requests.append(new)
    # A failure is removed when its host has joined or left, or long after its back-off.
    done = {request.host for request in state.wishes} - {request.host for request in requests}
    failures = {
        host: failure
        for host, failure in state.troubles.items()
        if host not in done and snapshot.at - failure.until < _MAX_BACKOFF
    }
    if tuple(requests) == state.wishes and failures == state.troubles:
        return state
    return state.model_copy(update={"wishes": tuple(requests), "troubles": failures})


def _settle_request(snapshot: GroupSnapshot, state: State, request: MachineRequest) -> MachineRequest | None:
    if request.out:
        return request if _is_in_cluster(snapshot, request.host) or state.is_in_run(request.host) else None
    if any(host.name == request.host for host in snapshot.cluster.working()):
        return None
    on_standby = any(host.name == request.host for host in snapshot.cluster.waiting(request.group))
    if on_standby or request.error or state.is_in_run(request.host):
        return request
    why = f"{request.host} is not on standby in pool {request.group} any more"
    return request.model_copy(update={"code": GONE, "error": why})


def next_batch(snapshot: GroupSnapshot, state: State, now: datetime) -> State:
    """Begin the next run: the oldest request that is ready, and all others with the same verb.

    Without any, return the same state.
    """
    if state.batch is not None:
        return state
    ready = [
        request
        for request in state.wishes
        if not request.error
        and (request.not_before is None or request.not_before <= now)
        and _can_run(snapshot, request)
    ]
    if not ready:
        return state
    first = min(ready, key=lambda request: (request.since, request.host))
    same = [first] if first.alone else [request for request in ready if request.out == first.out and not request.alone]
    verb: Verb = "remove-node" if first.out else "add-node"
    return state.model_copy(
        update={"batch": Batch(verb=verb, hosts=tuple(request.host for request in same), began=now)}
    )


def _can_run(snapshot: GroupSnapshot, request: MachineRequest) -> bool:
    on_standby = any(host.name == request.host for host in snapshot.cluster.waiting(request.group))
    return _is_in_cluster(snapshot, request.host) if request.out else on_standby


def end_batch(snapshot: GroupSnapshot, state: State, result: RunResult, now: datetime) -> State:
    """Process the result of a run. ``snapshot`` is newer than its end, and shows which hosts have joined or left."""
    batch = state.batch
    if batch is None:
        return state
    state = settle(snapshot, state.model_copy(update={"batch": None}))
    failed = []
    for host in batch.hosts:
        request = state.request(host)
        # A request that the autoscaler has reversed in the meantime did not fail. It waits for its own run.
        if request is not None and request.out == (batch.verb == "remove-node"):
            state = _record_failure(state, request, result, batch, now)
            failed.append(request)
    # A host that has joined shows that the cluster is not the cause.
    some_joined = any(host.name in batch.hosts for host in snapshot.cluster.working())
    for request in failed:
        recent = sum(host.name in state.troubles for host in snapshot.cluster.waiting(request.group))
        worth_a_try = request.host in result.failed_joins and (some_joined or recent < MAX_FAILED_JOINS)
        if worth_a_try or request.host in result.unusable:
            state = _replace_host(snapshot, state, request)
    return state


def _replace_host(snapshot: GroupSnapshot, state: State, request: MachineRequest) -> State:
    """Give the request of a host that failed to join to another one, unless all others have failed recently too."""
    for other in _pick(snapshot, state, request.group, 1):
        if other.name not in state.troubles:
            new = MachineRequest(host=other.name, group=request.group, since=request.since)
            return state.model_copy(update={"wishes": (*_without(state, {request.host}).wishes, new)})
    return state


def not_removed(before: State, after: State) -> tuple[str, ...]:
    """Return the machines that should have been removed, and stay because that failed."""
    leaving = (request.host for request in before.wishes if request.out)
    return tuple(host for host in leaving if after.request(host) is None and host in after.troubles)


def _record_failure(state: State, request: MachineRequest, result: RunResult, batch: Batch, now: datetime) -> State:
    why = result.failed.get(request.host, "")
    if not why:
        tries = request.tries + 1
        retry = request.model_copy(update={"tries": tries, "not_before": now + _RETRY_AFTER})
        if result.exit_code in {_LOCKED, _ABORTED}:
            return _with_request(state, retry)
        if (result.exit_code in {0, _UNREACHABLE} or result.exit_code < 0) and tries < _TRIES:
            return _with_request(state, retry)
        if len(batch.hosts) > 1 and result.exit_code in _REFUSED:
            # If one host fails preflight, all are refused. Retry each host by itself to find out which one it is.
            return _with_request(state, retry.model_copy(update={"alone": True, "not_before": None}))
    code = "host-failed" if why else result.kind or "run-failed"
    why = why or result.message or f"the run ended with exit code {result.exit_code}"
    times = state.troubles[request.host].times + 1 if request.host in state.troubles else 1
    backoff = min(_BACKOFF * 2 ** min(times - 1, 10), _MAX_BACKOFF)
    failure = Failure(times=times, why=why, until=now + backoff)
    state = state.model_copy(update={"troubles": {**state.troubles, request.host: failure}})
    if request.out:
        return _without(state, {request.host})
    return _with_request(state, request.model_copy(update={"code": code, "error": why}))


def _is_in_cluster(snapshot: GroupSnapshot, host: str) -> bool:
    """Return whether ``host`` is in the cluster: as a worker in the inventory, or as a Node."""
    return snapshot.node(host) is not None or any(host == other.name for other in snapshot.cluster.working())


def _without(state: State, hosts: set[str]) -> State:
    return state.model_copy(update={"wishes": tuple(request for request in state.wishes if request.host not in hosts)})


def _with_request(state: State, request: MachineRequest) -> State:
    requests = tuple(request if other.host == request.host else other for other in state.wishes)
    return state.model_copy(update={"wishes": requests})


def missing_ids(snapshot: GroupSnapshot) -> dict[str, str]:
    """Return the Nodes of all groups that have no provider ID, each with the ID that it will get.

    The autoscaler matches a Node with its machine only by this ID.
    """
    cluster = snapshot.cluster
    hosts = [host for group in groups(snapshot) for host in (*cluster.working(group), *cluster.waiting(group))]
    found = {host.name: snapshot.node(host.name) for host in hosts}
    return {
        name: f"{SCHEME}{snapshot.cluster.name}/{name}"
        for name, node in sorted(found.items())
        if node is not None and not node.spec.provider_id
    }
