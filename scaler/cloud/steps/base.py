"""Provide what the steps in clouds share: their context, reading their pool, and waiting for the cloud."""

from __future__ import annotations

from dataclasses import dataclass
from http import HTTPStatus
from typing import TYPE_CHECKING, TypedDict

from scaler.clients.clock import retry
from scaler.clients.kube import KubeError, nodes_with_label
from scaler.clients.timeouts import Exact
from scaler.cloud.machines import alive, counted, nodes_of, not_leaving
from scaler.cloud.retry import error_of, is_temporary, with_jitter
from scaler.engine.context import RunContext
from scaler.errors import CloudError, ScalerError, StillGoingError
from scaler.model.journal_facts import Intent, OperationStarted
from scaler.model.pools import SHORTAGES, Operation, Progress
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from scaler.cloud.providers import Cloud
    from scaler.model.clouds import CloudCluster
    from scaler.model.plans.pool_plan import PoolPlan
    from scaler.model.pools import Instance, Pool, PoolError
    from scaler.model.state import Node
    from scaler.model.verify_pods import VerifyPods

RESUME = "continue to wait: scaler runs resume"
CHANGED_MEANWHILE = "it was changed meanwhile; check it, and run the same command again"
_SHOWN_ERRORS = RunState[set[str]](lambda _: set())


@dataclass(kw_only=True)
class CloudContext(RunContext):
    """Everything a step in a cloud may use; it polls every ``poll_seconds``, for at most ``wait_seconds``."""

    cluster: CloudCluster
    plan: PoolPlan
    cloud: Cloud
    poll_seconds: float
    wait_seconds: float
    version: str

    @property
    def api_version(self) -> str:
        """Return the version of the API servers."""
        return self.version

    @property
    def traffic_wait_seconds(self) -> int:
        """Return the time that load balancers get to notice a node that comes or goes."""
        return self.cluster.settings.traffic_wait_seconds

    @property
    def drain_surge(self) -> bool:
        """Return whether a drain may start the replacement of a pod before its eviction."""
        return self.cluster.settings.drain_surge

    @property
    def verify_image(self) -> str:
        """Return the image of verification pods."""
        return self.cluster.settings.verify_image

    @property
    def verify_addresses(self) -> tuple[str, ...]:
        """Return the addresses that pods must reach."""
        return self.cluster.settings.verify_addresses

    @property
    def verify_pods(self) -> VerifyPods:
        """Return the settings of the verification pods."""
        return self.cluster.settings.verify_pods


def must_find(context: CloudContext, pool_id: str) -> Pool:
    """Read and return the pool; raises CloudError if it no longer exists."""
    pool = context.cloud.pool(pool_id)
    if pool is None:
        raise CloudError(f"pool {pool_id} no longer exists")
    return pool


def find_by_name(context: CloudContext, name: str) -> Pool | None:
    """Return the pool with the display name ``name``; None if there is none."""
    return next((pool for pool in context.cloud.pools() if pool.name == name), None)


def pool_of_plan(context: CloudContext) -> Pool:
    """Read and return the pool of the plan; a pool that the plan creates is found by its name."""
    wants = context.plan.wants
    if wants.spec is None:
        return must_find(context, wants.pool)
    pool = find_by_name(context, wants.spec.name)
    if pool is None:
        raise CloudError(f"there is no pool {wants.spec.name}")
    return pool


def note_intent(context: CloudContext, what: str) -> None:
    """Write the next request to the journal: if the run is killed after this, the request may have been sent or not."""
    context.note(Intent(intent=what))


def wait[T](context: CloudContext, poll: Callable[[], T], what: str, operation: Operation | None = None) -> T:
    """Return the result of ``poll``; repeat it while it raises StillGoingError, for at most ``wait_seconds``.

    The cloud continues its work while it or the API server throttles, fails or does not answer, so the wait continues
    too. Raises StillGoingError if that lasts until the deadline. Other runs may change other pools meanwhile, so
    ``poll`` must only read.
    """

    def try_poll() -> T:
        try:
            return poll()
        except ScalerError as e:
            if not (is_temporary(e) or _is_api_server_overloaded(e)):
                raise
            context.say(f"{e.message}; retrying")
            message = f"{what}: its state cannot be read within {context.wait_seconds:g} s: {e.message}"
            unknown = StillGoingError(message, hint=RESUME, **operation_ids(operation))
            unknown.retry_after = e.retry_after
            raise unknown from e

    def pause(_attempt: int) -> float:
        context.pause()
        return with_jitter(context.poll_seconds)

    seconds = Exact(context.wait_seconds)
    try:
        result = retry(
            context.clock, try_poll, when=lambda e: isinstance(e, StillGoingError), seconds=seconds, pause=pause
        )
    except ScalerError:
        context.end_pause(seconds)
        raise
    context.end_pause(seconds)
    return result


def _is_api_server_overloaded(error: ScalerError) -> bool:
    status = error.status if isinstance(error, KubeError) else 0
    return status == HTTPStatus.TOO_MANY_REQUESTS or status >= HTTPStatus.INTERNAL_SERVER_ERROR


def wait_for_end(context: CloudContext, operation: Operation, what: str) -> Progress:
    """Write ``operation`` to the journal for a resumed run, and poll it until it ends or ``wait_seconds`` are over."""
    context.note(OperationStarted(operation=operation))
    progress = Progress(state="running")

    def poll() -> Progress:
        nonlocal progress
        progress = context.cloud.poll(operation)
        if progress.message:
            context.say(progress.message)
        if progress.state == "running":
            show_errors(context, progress.troubles)
            not_done = f"{what}: the cloud is not done after {context.wait_seconds:g} s"
            message = ": ".join(filter(None, [not_done, progress.message, reasons(progress.troubles)]))
            raise StillGoingError(message, hint=RESUME, **operation_ids(operation))
        return progress

    try:
        return wait(context, poll, what, operation)
    except StillGoingError as e:
        if progress.cause in SHORTAGES:
            raise error_of(progress.cause)(e.message, hint=RESUME) from e
        raise


def show_errors(context: CloudContext, pool_errors: Iterable[PoolError]) -> None:
    """Report each error of a cloud that keeps trying, once in a run."""
    for sentence in (error.sentence for error in pool_errors):
        if sentence not in context[_SHOWN_ERRORS]:
            context[_SHOWN_ERRORS].add(sentence)
            context.announce(f"the cloud reports: {sentence}")


def wait_for_success(context: CloudContext, operation: Operation, what: str) -> None:
    """Wait for ``operation``, and raise its error if it does not succeed."""
    must_succeed(wait_for_end(context, operation, what), operation, what)


def must_succeed(progress: Progress, operation: Operation, what: str) -> None:
    """Raise the error for an operation that did not succeed, with all reasons that the cloud reported."""
    if progress.state == "done":
        return
    reason = reasons(progress.troubles) or progress.message or "the cloud failed"
    raise error_of(progress.cause)(f"{what}: {reason}", request=operation.request)


def reasons(pool_errors: Iterable[PoolError]) -> str:
    """Return the errors that a cloud reported as one text, each error once."""
    return "; ".join(dict.fromkeys(error.sentence for error in pool_errors))


def pool_nodes(context: CloudContext, pool: Pool) -> list[Node]:
    """Read and return the Nodes that have the label of ``pool``."""
    return nodes_with_label(context.kube, pool.label, pool.value)


def staying_instances(context: CloudContext, pool: Pool) -> list[Instance]:
    """Read and return the machines of ``pool`` that are part of its size, and are not leaving."""
    return not_leaving(counted(context.cloud.instances(pool)))


def active_instances(context: CloudContext, pool: Pool) -> list[Instance]:
    """Read and return the machines of ``pool`` that run, start or have a Node, and are part of its size."""
    instances = counted(context.cloud.instances(pool))
    failed = [each for each in instances if each.state == "failed"]
    joined = nodes_of(failed, pool_nodes(context, pool)) if failed else {}
    return [*alive(instances), *(each for each in failed if each.id in joined)]


def size_operation(context: CloudContext, pool: Pool, size: int) -> Operation:
    """Return an operation that is done when the pool has ``size``, also if someone else requested it."""
    return Operation(change="set-size", pool=pool.id, target=size, started=context.clock.now())


class OperationIds(TypedDict, total=False):
    """The IDs of an operation and its request, as arguments of CloudError."""

    code: str
    request: str


def operation_ids(operation: Operation | None) -> OperationIds:
    """Return the IDs of ``operation``; empty if there is no operation yet."""
    return {"code": operation.id, "request": operation.request} if operation else {}
