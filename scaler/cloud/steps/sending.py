"""Send a write to the cloud: wait while it is busy with another change, and find the result of a lost response."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import zones
from scaler.cloud.providers import ClusterOperations
from scaler.cloud.steps import base
from scaler.errors import AmbiguousError, ConflictError, StillGoingError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.pools import Operation, Pool


def resize(context: CloudContext, pool: Pool, size: int) -> None:
    """Write the request for ``size`` to the journal, send it, and wait until the pool has that size."""
    base.note_intent(context, f"set-size {pool.id} {size}")
    base.wait_for_success(context, request_size(context, pool, size), f"pool {pool.name} to {size}")


def request_size(context: CloudContext, pool: Pool, size: int) -> Operation:
    """Request ``size``, bound to the version of ``pool`` that was read; raises ConflictError if it was changed since.

    Raises GuardError if the cloud would choose which machines to terminate, unless the plan allows that.
    """
    if not context.plan.wants.provider_picks:
        zones.must_keep(pool, size, base.active_instances(context, pool))

    def started() -> Operation | None:
        now = base.must_find(context, pool.id)
        if now.target == size:
            return base.size_operation(context, now, size)
        if now.target != pool.target:
            raise ConflictError(
                f"pool {pool.name} had {pool.target} nodes when {size} were requested, and {now.target} now",
                hint=base.CHANGED_MEANWHILE,
            )
        return None

    return write_once(context, pool, lambda now: context.cloud.set_size(now, size), started, resend=True)


def write_once(
    context: CloudContext,
    pool: Pool,
    send: Callable[[Pool], Operation],
    started: Callable[[], Operation | None],
    *,
    resend: bool,
) -> Operation:
    """Send an absolute write for ``pool``; after a lost response or a conflict, check whether the change has started.

    ``started`` reads the present state, and returns the operation to poll if the cloud has started the change. If it
    has not, and the response was lost, the request is sent once more with ``resend``.
    """
    last_sent = pool

    def send_and_remember(now: Pool) -> Operation:
        nonlocal last_sent
        last_sent = now
        return send(now)

    try:
        return send_in_turn(context, pool, send_and_remember)
    except (AmbiguousError, ConflictError) as e:
        is_response_lost = isinstance(e, AmbiguousError)
        context.say("the response was lost; reading the result" if is_response_lost else e.message)
        if operation := started():
            return operation
        if not (resend and is_response_lost):
            raise
    return send(last_sent)


def send_in_turn(
    context: CloudContext,
    pool: Pool,
    send: Callable[[Pool], Operation],
    *,
    after_wait: Callable[[], None] | None = None,
) -> Operation:
    """Send a request for ``pool``; if the cloud refuses it while it changes something else, send it again later.

    The wait can be long, so ``after_wait`` may repeat a check of the caller's.
    """
    while True:
        try:
            return send(pool)
        except ConflictError:
            pools = _wait_for_turn(context)
            if pools is None:
                raise
        pool = _newest_version(pool, pools)
        if after_wait:
            after_wait()


def _newest_version(pool: Pool, pools: Iterable[Pool]) -> Pool:
    """Return ``pool`` with the ETag that it has in ``pools``: an upgrade of the cluster changes that.

    If its size or its limits have changed too, it keeps the old ETag, so that the cloud refuses the write.
    """
    for now in pools:
        if (now.id, now.target, now.limits) == (pool.id, pool.target, pool.limits):
            return pool.model_copy(update={"etag": now.etag})
    return pool


def _wait_for_turn(context: CloudContext) -> Sequence[Pool] | None:
    """Wait while the cloud changes something else, and return all pools as they are then.

    Return None if the conflict is about the plan's own pools: there is no other change, or they changed meanwhile.
    """
    own_names = context.plan.changed_pools

    def own_states(pools: Iterable[Pool]) -> list[object]:
        return [(pool.id, pool.target, pool.limits, pool.state) for pool in pools if pool.name in own_names]

    def poll() -> Sequence[Pool]:
        pools = context.cloud.pools()
        if other := _other_change(context, pools):
            context.say(f"waiting until the cloud has changed {other}")
            message = f"the cloud accepts no request while it changes {other}, and is not done with that"
            raise StillGoingError(f"{message} after {context.wait_seconds:g} s", hint=base.RESUME)
        return pools

    before = context.cloud.pools()
    if _changing_pools(before) & own_names or not _other_change(context, before):
        return None
    after = base.wait(context, poll, "the cloud's other change")
    return after if own_states(after) == own_states(before) else None


def _changing_pools(pools: Iterable[Pool]) -> set[str]:
    return {pool.name for pool in pools if pool.state in {"changing", "deleting"}}


def _other_change(context: CloudContext, pools: Iterable[Pool]) -> str:
    """Return what the cloud is changing besides the plan's pools, for messages; empty if nothing."""
    if others := _changing_pools(pools) - context.plan.changed_pools:
        return f"pool {', '.join(sorted(others))}"
    is_changing = isinstance(context.cloud, ClusterOperations) and context.cloud.is_changing_cluster()
    return "the cluster" if is_changing else ""
