"""Let the cloud reinstall existing servers as nodes of a pool; each server succeeds or fails alone."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, cast

from scaler.clients import kube
from scaler.cloud.machines import nodes_of
from scaler.cloud.retry import error_of
from scaler.cloud.servers import record
from scaler.cloud.steps import base, sending, verify_nodes
from scaler.drain.steps import one_node
from scaler.errors import AmbiguousError, CloudError, ConflictError, PartialError, ScalerError, StillGoingError
from scaler.model.journal_facts import OperationStarted
from scaler.model.plans.step import NoUndo, Tag
from scaler.model.pools import Progress
from scaler.model.servers import ServerRequest

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.providers import AcceptsServers
    from scaler.cloud.steps.base import CloudContext
    from scaler.model.clouds import ManagedCluster
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures
    from scaler.model.pools import Instance, Operation, Pool

RESEND = f"{base.RESUME}; if the cloud's console shows no reinstallation, run the original command with --resend"
# If the response was lost, and an idle pool does not list the server after this time, the request was probably lost.
_LISTED_WITHIN_SECONDS = 300


class ServersAdded(NoUndo):
    """Ensure that each server is in the pool, with a Node that is Ready."""

    name = "servers_added"
    title = "Add existing servers"
    phase = "Add nodes"
    words = "reinstall each server once, wait until it is Ready"
    description = ("Request each server once: the cloud erases its system disk. Wait until its node is Ready.",)

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Send the planned requests, and wait for all servers that the cloud has not refused."""
        names = [host.name for host in hosts]
        # Whatever ends this step, the run stays unfinished for a server without a result.
        context.held |= dict.fromkeys(names, "the cloud may still add it")
        errors = _request(context)
        watch = _ServerWatch(context, [name for name in names if name not in errors])
        watch.wait()
        errors |= watch.failed
        context.measures["nodes"] = watch.joined
        if watch.joined:
            one_node.note_growth(context)
            _raise_size(context)
        record.settle(context.kube, [*watch.joined, *watch.failed])
        for name in (*watch.joined, *errors):
            del context.held[name]
        errors |= watch.pending
        if len(errors) == len(names):
            raise _combined_error(errors)
        return {name: error.with_hint for name, error in errors.items()}


ADD_SERVERS = ServersAdded()


def _request(context: CloudContext) -> dict[str, ScalerError]:
    """Send the requests of the plan; return the error for each server that the cloud has refused."""
    api = cast("AcceptsServers", context.cloud).servers()
    request = context.plan.wants.servers or ServerRequest()
    errors: dict[str, ScalerError] = {}
    entries_at_start = record.read(context.kube)

    def send(batch: Sequence[str], pool: Pool) -> Operation:
        # Runs for other pools can start while this one waits.
        entries = record.read(context.kube)
        taken = [name for name in batch if entries.get(name) != entries_at_start.get(name)]
        if taken:
            raise ConflictError(f"another run has requested {', '.join(taken)} meanwhile")
        base.note_intent(context, f"add-instances {pool.id} {' '.join(batch)}")
        return record.send_once(context.kube, batch, partial(api.add, pool, batch, request.setup))

    for planned in api.batches(request.reinstalls, request.setup):
        pool = base.wait(context, partial(_idle_pool, context), "the pool")
        # Somebody may have added a server in the console since the plan was made.
        members = {each.id for each in context.cloud.instances(pool)}
        batch = [name for name in planned if name not in members]
        if not batch:
            continue
        try:
            operation = sending.send_in_turn(context, pool, partial(send, batch))
        except AmbiguousError:
            context.say("the response was lost; reading the result")
        except CloudError as e:
            errors |= dict.fromkeys(batch, e)
        else:
            context.note(OperationStarted(operation=operation))
            refused = {each.what: CloudError(each.message, request=operation.request) for each in operation.troubles}
            record.settle(context.kube, refused)
            errors |= refused
    return errors


def _idle_pool(context: CloudContext) -> Pool:
    pool = base.pool_of_plan(context)
    if pool.state == "changing":
        raise StillGoingError(f"the cloud still changes pool {pool.name}", hint=base.RESUME)
    return pool


def _raise_size(context: CloudContext) -> None:
    """Raise the size of a pool that counts added servers, unless the cloud has: it would remove the surplus."""
    pool = base.pool_of_plan(context)
    active = base.active_instances(context, pool)
    counts_them = any(each.id in context.measures["nodes"] for each in active)
    if counts_them and pool.state != "changing" and pool.accepts_size and len(active) > pool.target:
        sending.resize(context, pool, len(active))


def _combined_error(errors: Mapping[str, ScalerError]) -> ScalerError:
    """Return one error with the reasons of all servers, and the exit code of the last one."""
    message = "\n".join(f"{name}: {error.message}" for name, error in errors.items())
    hints = dict.fromkeys(error.hint for error in errors.values() if error.hint)
    *_, last = errors.values()
    return type(last)(message, hint="; ".join(hints))


class _ServerWatch:
    """Polls servers: they have ``joined`` as a Node, have ``failed``, or are ``pending``."""

    def __init__(self, context: CloudContext, servers: Sequence[str]) -> None:
        self._context = context
        self._servers = servers
        self._began = context.clock.monotonic()
        entries = record.read(context.kube)
        self._operations = {name: entry.operation for name, entry in entries.items() if name in servers}
        self.joined: dict[str, str] = {}
        self.failed: dict[str, ScalerError] = {}
        self.pending: dict[str, ScalerError] = {}

    def wait(self) -> None:
        """Poll until each server has joined or failed, or the time is over."""
        try:
            base.wait(self._context, self._poll, "the servers")
        except StillGoingError as e:
            for name in set(self._servers) - self.joined.keys() - self.failed.keys():
                self.pending.setdefault(name, e)

    def _poll(self) -> None:
        context = self._context
        # The tasks come first: the machines that are read after the end of a task are its result.
        tasks = self._poll_tasks()
        pool = base.pool_of_plan(context)
        instances = {each.id: each for each in context.cloud.instances(pool) if each.id in self._servers}
        nodes = nodes_of(instances.values(), kube.nodes(context.kube))
        progress_of_pool = Progress(state="running" if pool.state == "changing" else "done")
        self.joined = {}
        self.failed = {}
        self.pending = {}
        for name in self._servers:
            instance = instances.get(name)
            node = nodes.get(name)
            progress = tasks.get(name, progress_of_pool)
            failure = _failure(name, instance, progress, node.name if node else name)
            if node and node.ready and instances[name].state == "running":
                self.joined[name] = node.name
            elif failure:
                self.failed[name] = failure
            elif instance or progress.state == "running":
                why = f"node {node.name}: {node.why_not_ready}" if node else "it has no node"
                message = f"not Ready after {context.wait_seconds:g} s: {why}"
                self.pending[name] = StillGoingError(message, hint=base.RESUME)
            else:
                message = f"pool {pool.name} does not list it, and the result of its request is unknown"
                self.pending[name] = AmbiguousError(message, hint=RESEND)
        context.say(f"{len(self.joined)} of {len(self._servers)} Ready")
        has_running_task = any(task.state == "running" for task in tasks.values())
        if has_running_task or any(map(self._may_still_join, self.pending)):
            raise StillGoingError("the cloud still adds servers", hint=base.RESUME)

    def _poll_tasks(self) -> dict[str, Progress]:
        """Return the progress of the cloud's task for each server that has one; servers may share a task."""
        task_by_server = {name: task for name, task in self._operations.items() if task and task.id}
        distinct_tasks = {task.id: task for task in task_by_server.values()}
        progress = {task_id: self._context.cloud.poll(task) for task_id, task in distinct_tasks.items()}
        return {name: progress[task.id] for name, task in task_by_server.items()}

    def _may_still_join(self, name: str) -> bool:
        if isinstance(self.pending[name], StillGoingError):
            return True
        if accepted := self._operations.get(name):
            return (self._context.clock.now() - accepted.started).total_seconds() < self._context.wait_seconds
        return self._context.clock.monotonic() - self._began < _LISTED_WITHIN_SECONDS


def _failure(name: str, instance: Instance | None, progress: Progress, node: str) -> ScalerError | None:
    """Return the error for a server that the cloud has given up on; it is also stopped while it is reinstalled."""
    if progress.state == "running":
        return None
    reasons = [each for each in progress.troubles if each.what == name]
    if instance is None and progress.state == "failed":
        reasons = reasons or list(progress.troubles)
    is_listed_as_failed = instance is not None and instance.state == "failed"
    if not reasons and not is_listed_as_failed:
        return None
    if instance and instance.reason:
        reasons.insert(0, instance.reason)
    message = reasons[0].message if reasons else "the cloud could not add it"
    hint = f"remove it before you add it again: scaler remove-node {node}" if instance else ""
    return error_of(progress.cause)(message, hint=hint)


class ServersVerified(NoUndo):
    """Ensure that a pod passes every check on the node of each server."""

    name = "servers_verified"
    title = "Run smoke tests"
    phase = "Add nodes"
    words = "smoke test"
    tags = (Tag.SMOKE_TESTS,)

    def describe(self, plan: PoolPlan, settings: ManagedCluster) -> Sequence[str]:
        """Describe what the step will do."""
        return verify_nodes.VERIFY_NODES.describe(plan, settings)

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Test the nodes; one that fails stays in the pool."""
        names = [host.name for host in hosts]
        context.held |= dict.fromkeys(names, "its node has joined, and stays schedulable")
        pool = base.pool_of_plan(context)
        instances = [each for each in context.cloud.instances(pool) if each.id in names]
        nodes = nodes_of(instances, kube.nodes(context.kube))
        failed = verify_nodes.run_tests(context, pool.name, [node.name for node in nodes.values()])
        errors: dict[str, ScalerError] = {name: CloudError("it has no node") for name in names if name not in nodes}
        for name, node in nodes.items():
            if node.name in failed:
                hint = f"repeat the tests: scaler runs resume; or remove it: scaler remove-node {node.name}"
                errors[name] = PartialError(f"node {node.name} failed the smoke tests: {failed[node.name]}", hint=hint)
        if len(errors) == len(names):
            raise _combined_error(errors)
        return {name: error.with_hint for name, error in errors.items()}


VERIFY_SERVERS = ServersVerified()
