"""Provide what the steps in clouds share: their context, and how they poll an operation until it ends."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, TypedDict

from scaler.cloud.retry import error_of
from scaler.errors import (
    AmbiguousError,
    CloudError,
    ConflictError,
    PartialError,
    StillGoingError,
)
from scaler.gateways.clock import wait_until
from scaler.model.pools import Operation, Progress
from scaler.plan import zones
from scaler.steps.context import RunContext

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.cloud.providers import Cloud
    from scaler.model.clouds import CloudCluster
    from scaler.model.pools import Instance, Pool, PoolError
    from scaler.model.state import Node
    from scaler.model.verify_pods import VerifyPods
    from scaler.plan.pool_plan import PoolPlan

RESUME = "continue to wait: scaler runs resume"


@dataclass(kw_only=True)
class CloudContext(RunContext):
    """Everything a step in a cloud may use; it polls every ``poll_seconds``, for at most ``wait_seconds``.

    ``operation`` is the last change of a size, None before there is one, and ``progress`` its result: what the cloud
    gave up on, and why. ``unproven`` are the Nodes that failed the smoke tests. ``ending`` are the Nodes whose machines
    the cloud was requested to terminate, or may have been: they are not uncordoned.
    """

    cluster: CloudCluster
    plan: PoolPlan
    cloud: Cloud
    poll_seconds: float
    wait_seconds: float
    version: str
    operation: Operation | None = None
    progress: Progress = field(default_factory=lambda: Progress(state="done"))
    unproven: list[Node] = field(default_factory=list)
    ending: set[str] = field(default_factory=set)

    @property
    def api_version(self) -> str:
        """Return the version of the API servers."""
        return self.version

    @property
    def verify_image(self) -> str:
        """Return the image of verification pods."""
        return self.cluster.settings.verify_image

    @property
    def verify_pods(self) -> VerifyPods:
        """Return the settings of the verification pods."""
        return self.cluster.settings.verify_pods


def must_find(context: CloudContext, pool_id: str) -> Pool:
    """Read and return the pool; raises CloudError if it no longer exists."""
    pool = context.cloud.pool(pool_id)
    if pool is None:
        raise CloudError(f"there is no pool {pool_id} any more")
    return pool


def by_name(context: CloudContext, name: str) -> Pool | None:
    """Return the pool with the display name ``name``; None if there is none."""
    return next((pool for pool in context.cloud.pools() if pool.name == name), None)


def of_plan(context: CloudContext) -> Pool:
    """Read and return the pool of the plan; a pool that the plan creates is found by its name."""
    wants = context.plan.wants
    if wants.spec is None:
        return must_find(context, wants.pool)
    pool = by_name(context, wants.spec.name)
    if pool is None:
        raise CloudError(f"there is no pool {wants.spec.name}")
    return pool


def cause_of(progress: Progress, other: type[CloudError]) -> type[CloudError]:
    """Return the error class for a failed operation; ``other`` if its cause has none of its own."""
    return error_of(progress.cause, other)


def requested(context: CloudContext, operation: Operation) -> Operation:
    """Write ``operation`` to the journal, so that a run that resumes this one can poll it."""
    context.note({"operation": operation.model_dump(mode="json", exclude_defaults=True)})
    return operation


def intend(context: CloudContext, what: str) -> None:
    """Write the next request to the journal: if the run is killed after this, the request may have been sent or not."""
    context.note({"intent": what})


def watched(context: CloudContext, operation: Operation, what: str) -> Progress:
    """Poll ``operation`` until it ends; raises StillGoingError after ``wait_seconds``."""
    last: list[Progress] = []

    def ended() -> bool:
        progress = context.cloud.poll(operation)
        last[:] = [progress]
        if progress.told:
            context.say(progress.told)
        return progress.state != "running"

    if not wait_until(context.clock, ended, timeout=context.wait_seconds, every=context.poll_seconds):
        raise StillGoingError(
            f"{what}: the cloud is not done after {context.wait_seconds:g} s{_last_message(last)}",
            hint=RESUME,
            **handles(operation),
        )
    return last[0]


def _last_message(last: list[Progress]) -> str:
    return f": {last[0].told}" if last and last[0].told else ""


def must_succeed(progress: Progress, operation: Operation, what: str) -> None:
    """Raise the error for an operation that did not succeed, with all reasons that the cloud reported."""
    if progress.state == "done":
        return
    kind = cause_of(progress, CloudError)
    raise kind(
        f"{what}: {reasons(progress.troubles) or progress.told or 'the cloud failed'}", request=operation.request
    )


def reasons(pool_errors: Iterable[PoolError]) -> str:
    """Return the errors that a cloud reported as one text, each error once."""
    return "; ".join(dict.fromkeys(error.sentence for error in pool_errors))


def once_surely(
    context: CloudContext, send: Callable[[], Operation], done: Callable[[], Operation | None], *, again: bool
) -> Operation:
    """Send an absolute write; after a lost response or a conflict, check whether it is ``done`` already.

    ``done`` reads the present state, and returns the operation to poll if the cloud has started the change. If it has
    not, and the response was lost, the request is sent once more with ``again``.
    """
    try:
        return send()
    except (AmbiguousError, ConflictError) as e:
        context.say("the response was lost; reading the result" if isinstance(e, AmbiguousError) else e.message)
        found = done()
        if found is not None:
            return found
        if not again or not isinstance(e, AmbiguousError):
            raise
    return send()


def alive(context: CloudContext, pool: Pool) -> list[Instance]:
    """Read and return the machines of ``pool`` that run or start."""
    return [each for each in context.cloud.instances(pool) if each.state in {"running", "starting"}]


def sized_surely(context: CloudContext, pool: Pool, size: int) -> Operation:
    """Request ``size``, bound to the version of ``pool`` that was read; raises ConflictError if it was changed since.

    Raises GuardError if the cloud would choose which machines to terminate, unless the plan allows that.
    """
    if not context.plan.wants.provider_picks:
        zones.must_keep(pool, size, alive(context, pool))

    def done() -> Operation | None:
        now = must_find(context, pool.id)
        if now.target == size:
            return as_wanted(context, now, size)
        if now.target != pool.target:
            raise ConflictError(
                f"pool {pool.name} had {pool.target} nodes when {size} were requested, and {now.target} now",
                hint="it was changed meanwhile; check it, and run the same command again",
            )
        return None

    return once_surely(context, lambda: context.cloud.set_size(pool, size), done, again=True)


def as_wanted(context: CloudContext, pool: Pool, size: int) -> Operation:
    """Return an operation that is done when the pool has ``size``, also if someone else requested it."""
    return Operation(change="set-size", pool=pool.id, target=size, started=context.clock.now())


class Handles(TypedDict, total=False):
    """The IDs of an operation and its request, as arguments of CloudError."""

    code: str
    request: str


def handles(operation: Operation | None) -> Handles:
    """Return the IDs of ``operation``; empty if there is no operation yet."""
    return {"code": operation.id, "request": operation.request} if operation else {}


def partial(message: str, hint: str, operation: Operation | None) -> PartialError:
    """Return the error for a partially applied change, with a message in the format of CloudError."""
    return PartialError(CloudError(message, **handles(operation)).message, hint=hint)
