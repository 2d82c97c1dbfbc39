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

from scaler.autoscaler.model import SCHEME, Batch, Failure, Instance, Request, State
from scaler.errors import GuardError
from scaler.plan.drain.annotations import of_node
from scaler.plan.standby import Candidate, pick

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.autoscaler.model import Ended, Named, Snapshot, Verb
    from scaler.model.inventory import Host

# Error codes of machines that did not join. The autoscaler counts errors by code.
SHORT = "out-of-standby"
GONE = "host-gone"
# Exit codes of runs that failed for a reason other than their hosts: the end was not seen, another run had the lock,
# the API did not answer, or the run was aborted.
INTERRUPTED = -1
_LOCKED, _UNREACHABLE, _ABORTED = 6, 7, 10
_REFUSED = {3, 4}
_AGAIN = timedelta(seconds=5)
_REST, _LONGEST_REST = timedelta(seconds=30), timedelta(minutes=15)
_TRIES = 20


class RefusedError(GuardError):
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

    least: int
    most: int


def groups(snapshot: Snapshot) -> tuple[str, ...]:
    """Return the names of the groups."""
    return tuple(snapshot.cluster.settings.pools)


def bounds(snapshot: Snapshot, group: str) -> Bounds:
    """Return the bounds of ``group``.

    Without a max, it is the number of machines that the inventory has for the group.
    """
    if group not in snapshot.cluster.settings.pools:
        raise RefusedError("NOT_FOUND", f"cluster {snapshot.cluster.name} has no pool {group!r}")
    pool, cluster = snapshot.cluster.settings.pools[group], snapshot.cluster
    hosts = {host.name for host in (*cluster.working(group), *cluster.waiting(group))}
    return Bounds(pool.min, len(hosts) if pool.max is None else pool.max)


def instances(snapshot: Snapshot, state: State, group: str) -> tuple[Instance, ...]:
    """Return the machines of ``group``: those that are running, are joining, did not join, or are being removed."""
    bounds(snapshot, group)
    found = []
    for host in snapshot.cluster.working(group):
        request = state.request(host.name)
        now: Literal["running", "deleting"] = "deleting" if request and request.out else "running"
        found.append(Instance(id=snapshot.id_of(host.name), host=host.name, state=now))
    working = {instance.host for instance in found}
    for request in state.wishes:
        if request.group == group and request.host not in working:
            data = {"code": request.code, "error": request.error, "short": request.short}
            found.append(
                Instance(
                    id=snapshot.id_of(request.host),
                    host=request.host,
                    state="deleting" if request.out else "creating",
                    **data,
                )
            )
    return tuple(found)


def target(snapshot: Snapshot, state: State, group: str) -> int:
    """Return the target size of ``group``."""
    return sum(instance.state != "deleting" for instance in instances(snapshot, state, group))


def group_of(snapshot: Snapshot, state: State, named: Named) -> str:
    """Return the group of a Node or machine, or an empty string if it is in none."""
    for group in groups(snapshot):
        if _found(instances(snapshot, state, group), named):
            return group
    return ""


def _found(among: Iterable[Instance], named: Named) -> Instance | None:
    """Find a machine by ID, or by name if the Node has no ID. So a Node with the same name elsewhere does not match."""
    for instance in among:
        if instance.id in {named.id, named.name}:
            return instance
        if named.name == instance.host and not named.id:
            return instance
    return None


def increase(snapshot: Snapshot, state: State, group: str, delta: int, now: datetime) -> State:
    """Request ``delta`` more machines. Hosts on standby are reserved at once, so that no other request gets them.

    If there are too few, those are added, and the rest is reported as machines that did not join.
    """
    if delta < 1:
        raise RefusedError("INVALID_ARGUMENT", f"group {group}: an increase by {delta} is none")
    size, most = target(snapshot, state, group), bounds(snapshot, group).most
    if size + delta > most:
        raise RefusedError("OUT_OF_RANGE", f"group {group} has size {size} and max {most}: {delta} more are too many")
    hosts = _pick(snapshot, state, group, delta)
    if not hosts:
        raise RefusedError(
            "RESOURCE_EXHAUSTED", f"group {group}: no host of the pool is on standby; {delta} more were requested"
        )
    short = delta - len(hosts)
    why = f"the pool had {len(hosts)} hosts on standby when {delta} were requested"
    missing = [
        Request(host=f"missing:{group}:{number}", group=group, since=now, code=SHORT, error=why, short=True)
        for number in range(state.missed + 1, state.missed + short + 1)
    ]
    coming = [Request(host=host.name, group=group, since=now) for host in hosts]
    return state.model_copy(
        update={"wishes": (*state.wishes, *coming, *missing), "missed": state.missed + len(missing)}
    )


def _pick(snapshot: Snapshot, state: State, group: str, count: int) -> tuple[Host, ...]:
    """Choose hosts on standby. Those that failed recently or already have a Node come last."""
    cluster = snapshot.cluster
    taken = {request.host for request in state.wishes}
    free = [host for host in cluster.waiting(group) if host.name not in taken]
    there = [*cluster.working(), *(host for host in cluster.waiting() if host.name in taken)]
    doubtful = {host.name for host in free if host.name in state.troubles or snapshot.node(host.name) is not None}
    preferred = pick([Candidate(host) for host in free if host.name not in doubtful], there, {}, count).hosts
    others = [
        Candidate(host, doubts=state.troubles[host.name].times if host.name in state.troubles else 1)
        for host in free
        if host.name in doubtful
    ]
    return (*preferred, *pick(others, [*there, *preferred], {}, count - len(preferred)).hosts)


def decrease(snapshot: Snapshot, state: State, group: str, delta: int) -> State:
    """Cancel the requests for ``-delta`` machines that have not joined: failed ones first, then the newest.

    A request that is part of the run in progress cannot be cancelled.
    """
    if delta > -1:
        raise RefusedError(
            "INVALID_ARGUMENT", f"group {group}: the target is decreased by a negative number, not by {delta}"
        )
    size, least = target(snapshot, state, group), bounds(snapshot, group).least
    mine = [
        request
        for request in state.wishes
        if request.group == group and not request.out and not _there(snapshot, request.host)
    ]
    open_ = sorted(
        (request for request in mine if not state.goes(request.host)),
        key=lambda request: (not request.error, not request.short, -request.since.timestamp()),
    )
    if len(open_) < -delta:
        raise RefusedError(
            "FAILED_PRECONDITION",
            f"group {group}: {-delta} are to be cancelled, and {len(open_)} have not begun; "
            "machines that are there leave by name only",
        )
    back = open_[:-delta]
    if size + delta < least and any(not request.error for request in back):
        raise _below(group, size, least, -delta)
    return _without(state, {request.host for request in back})


def delete(snapshot: Snapshot, state: State, group: str, named: Sequence[Named], now: datetime) -> State:
    """Request the removal of the machines ``named``.

    If one of them cannot be removed, none is, and RefusedError has the reason.
    """
    among, leaving = instances(snapshot, state, group), []
    for each in named:
        instance = _found(among, each)
        if instance is None:
            raise RefusedError("INVALID_ARGUMENT", f"{each.name or each.id} is not a machine of group {group}")
        if instance.state != "deleting" and instance not in leaving:
            leaving.append(instance)
    size, least = target(snapshot, state, group), bounds(snapshot, group).least
    # Machines that did not join do not count for the group's min.
    fewer = sum(not instance.error for instance in leaving)
    if fewer and size - fewer < least:
        raise _below(group, size, least, fewer)
    ready = sum(_ready(snapshot, instance) for instance in among)
    going = sum(_ready(snapshot, instance) for instance in leaving)
    if going and ready - going < least:
        # Machines that are joining or not Ready may never become Ready, so they cannot replace one that is.
        raise RefusedError(
            "FAILED_PRECONDITION",
            f"group {group} has {ready} Ready machines and min {least}: {going} fewer Ready ones are too many",
        )
    for instance in leaving:
        node = snapshot.node(instance.host) if instance.state == "running" else None
        if protection := node and next(of_node(node), None):
            raise RefusedError("FAILED_PRECONDITION", f"{instance.host} stays: {protection.display_name}")
        failure = state.troubles.get(instance.host)
        if instance.state == "running" and failure and failure.until > now:
            raise RefusedError(
                "FAILED_PRECONDITION",
                f"{instance.host} could not be removed just now: {failure.why}; "
                f"it may be tried again at {failure.until:%H:%M:%S} UTC",
            )
    hosts = {instance.host for instance in leaving}
    removals = [
        Request(host=instance.host, group=group, out=True, since=now)
        for instance in leaving
        if _there(snapshot, instance.host) or state.goes(instance.host)
    ]
    kept = _without(state, hosts)
    return kept.model_copy(update={"wishes": (*kept.wishes, *removals)})


def _ready(snapshot: Snapshot, instance: Instance) -> bool:
    """Return whether the machine is a worker that stays, and its Node was Ready in the snapshot."""
    node = snapshot.node(instance.host)
    return instance.state == "running" and node is not None and node.ready


def _below(group: str, size: int, least: int, fewer: int) -> RefusedError:
    return RefusedError(
        "FAILED_PRECONDITION", f"group {group} has {size} machines and min {least}: {fewer} fewer are too many"
    )


def settled(snapshot: Snapshot, state: State) -> State:
    """Remove completed requests, and set the error of those whose machine can no longer join."""
    wishes = []
    for request in state.wishes:
        new = _settled(snapshot, state, request)
        if new is not None:
            wishes.append(new)
    # A failure is removed when its host has joined or left, or long after its back-off.
    done = {request.host for request in state.wishes} - {request.host for request in wishes}
    troubles = {
        host: failure
        for host, failure in state.troubles.items()
        if host not in done and snapshot.at - failure.until < _LONGEST_REST
    }
    if tuple(wishes) == state.wishes and troubles == state.troubles:
        return state
    return state.model_copy(update={"wishes": tuple(wishes), "troubles": troubles})


def _settled(snapshot: Snapshot, state: State, request: Request) -> Request | None:
    if request.out:
        return request if _there(snapshot, request.host) or state.goes(request.host) else None
    if any(host.name == request.host for host in snapshot.cluster.working()):
        return None
    waits = any(host.name == request.host for host in snapshot.cluster.waiting(request.group))
    if waits or request.error or state.goes(request.host):
        return request
    why = f"{request.host} is not on standby in pool {request.group} any more"
    return request.model_copy(update={"code": GONE, "error": why})


def next_batch(snapshot: Snapshot, state: State, now: datetime) -> State:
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
        and _doable(snapshot, request)
    ]
    if not ready:
        return state
    first = min(ready, key=lambda request: (request.since, request.host))
    same = [first] if first.alone else [request for request in ready if request.out == first.out and not request.alone]
    verb: Verb = "remove-node" if first.out else "add-node"
    return state.model_copy(
        update={"batch": Batch(verb=verb, hosts=tuple(request.host for request in same), began=now)}
    )


def _doable(snapshot: Snapshot, request: Request) -> bool:
    waits = any(host.name == request.host for host in snapshot.cluster.waiting(request.group))
    return _there(snapshot, request.host) if request.out else waits


def ended(snapshot: Snapshot, state: State, result: Ended, now: datetime) -> State:
    """Process the result of a run. ``snapshot`` is newer than its end, and shows which hosts have joined or left."""
    batch = state.batch
    if batch is None:
        return state
    state = settled(snapshot, state.model_copy(update={"batch": None}))
    for host in batch.hosts:
        request = state.request(host)
        # A request that the autoscaler has reversed in the meantime did not fail. It waits for its own run.
        if request is not None and request.out == (batch.verb == "remove-node"):
            state = _failed(state, request, result, batch, now)
    return state


def staying(before: State, after: State) -> tuple[str, ...]:
    """Return the machines that should have been removed, and stay because that failed."""
    leaving = (request.host for request in before.wishes if request.out)
    return tuple(host for host in leaving if after.request(host) is None and host in after.troubles)


def _failed(state: State, request: Request, result: Ended, batch: Batch, now: datetime) -> State:
    why = result.failed.get(request.host, "")
    if not why:
        tries = request.tries + 1
        again = request.model_copy(update={"tries": tries, "not_before": now + _AGAIN})
        if result.exit_code in {_LOCKED, _ABORTED}:
            return _replaced(state, again)
        if (result.exit_code in {0, _UNREACHABLE} or result.exit_code < 0) and tries < _TRIES:
            return _replaced(state, again)
        if len(batch.hosts) > 1 and result.exit_code in _REFUSED:
            # If one host fails preflight, all are refused. Retry each host by itself to find out which one it is.
            return _replaced(state, again.model_copy(update={"alone": True, "not_before": None}))
    code = "host-failed" if why else result.kind or "run-failed"
    why = why or result.message or f"the run ended with exit code {result.exit_code}"
    times = state.troubles[request.host].times + 1 if request.host in state.troubles else 1
    rest = min(_REST * 2 ** min(times - 1, 10), _LONGEST_REST)
    failure = Failure(times=times, why=why, until=now + rest)
    state = state.model_copy(update={"troubles": {**state.troubles, request.host: failure}})
    if request.out:
        return _without(state, {request.host})
    return _replaced(state, request.model_copy(update={"code": code, "error": why}))


def _there(snapshot: Snapshot, host: str) -> bool:
    """Return whether ``host`` is in the cluster: as a worker in the inventory, or as a Node."""
    return snapshot.node(host) is not None or any(host == other.name for other in snapshot.cluster.working())


def _without(state: State, hosts: set[str]) -> State:
    return state.model_copy(update={"wishes": tuple(request for request in state.wishes if request.host not in hosts)})


def _replaced(state: State, request: Request) -> State:
    wishes = tuple(request if other.host == request.host else other for other in state.wishes)
    return state.model_copy(update={"wishes": wishes})


def missing_ids(snapshot: Snapshot) -> dict[str, str]:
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
