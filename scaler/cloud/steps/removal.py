"""Terminate or keep exactly the given machines, and lower their pool's size with them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes, pods, resources
from scaler.cloud.machines import counted, failed_beyond_size, subscriptions_to_cancel
from scaler.cloud.servers import kept
from scaler.cloud.steps import base, sending
from scaler.drain.steps.drain_nodes import keep_drained
from scaler.engine.host_identity import is_same
from scaler.errors import AmbiguousError, ConflictError, StepError
from scaler.model.findings import Finding
from scaler.model.pools import Operation
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.step import Failures
    from scaler.model.pools import Instance, Pool

# The Nodes whose machines the cloud was, or may have been, requested to terminate: they are not uncordoned.
TERMINATING = RunState[set[str]](lambda _: set())


def remove_machines(context: CloudContext, pool: Pool, node_names: Mapping[str, str]) -> Failures:
    """Remove the machines whose IDs are the keys of ``node_names``, and lower the pool's size with them."""
    existing = [each for each in context.cloud.instances(pool) if each.id in node_names]
    kept_ids = kept.to_keep(context.cloud, context.kube, context.plan.wants, existing)
    if not kept_ids:
        return _remove_batch(context, pool, existing, node_names)
    # A request keeps either all of its machines or none.
    failures = keep_machines(context, pool, [each for each in existing if each.id in kept_ids], node_names)
    others = [each for each in existing if each.id not in kept_ids]
    return failures | _remove_batch(context, base.must_find(context, pool.id), others, node_names)


def keep_machines(
    context: CloudContext, pool: Pool, instances: Sequence[Instance], node_names: Mapping[str, str]
) -> Failures:
    """Take ``instances`` out of the pool, and leave them running; ``node_names`` is by their IDs."""
    marked = [each.model_copy(update={"kept": True}) for each in instances]
    failures = _remove_batch(context, pool, marked, node_names)
    for each in instances:
        if node_names[each.id] not in failures:
            context.measures.setdefault("kept", []).append(each.id)
            context.warn(_kept(each, is_requested=bool(context.plan.wants.keep)))
    return failures


def _kept(instance: Instance, *, is_requested: bool) -> Finding:
    message = "it has left the cluster and is kept: you still pay for it"
    if is_requested:
        return Finding.note("instance-kept", message, subject=instance.id)
    fix = "release it in the console if you no longer need it"
    return Finding.action("instance-kept", message, fix=fix, subject=instance.id)


def _remove_batch(
    context: CloudContext, pool: Pool, instances: Sequence[Instance], node_names: Mapping[str, str]
) -> Failures:
    """Remove ``instances`` by one request, except those whose drain no longer holds; then lower the pool's size."""
    failures = keep_drained(context, [node_names[each.id] for each in instances])
    leaving = [each for each in instances if node_names[each.id] not in failures]
    # Not every cloud reports which machines are leaving.
    requested = _requested_earlier(context)
    to_terminate = [each for each in leaving if each.state != "leaving" and each.id not in requested]
    beyond_size = set()
    if any(each.state == "failed" for each in to_terminate):
        beyond_size = failed_beyond_size(pool, context.cloud.instances(pool))
    if leaving:
        failures |= _terminate(context, pool, to_terminate, {each.id: node_names[each.id] for each in leaving})

    removed = [each for each in leaving if node_names[each.id] not in failures]
    context.warn(*subscriptions_to_cancel(each for each in removed if not each.kept))
    terminated = {each.id for each in counted(to_terminate) if node_names[each.id] not in failures}
    _lower_size(context, pool, pool.target - len(terminated - beyond_size))
    return failures


def _requested_earlier(context: CloudContext) -> set[str]:
    """Return the IDs of the machines whose termination an earlier run has requested."""
    return {machine.instance for machine in context.plan.wants.machines.values() if machine.terminating}


def _terminate(
    context: CloudContext, pool: Pool, to_request: Sequence[Instance], leaving: Mapping[str, str]
) -> Failures:
    """Request the removal of ``to_request``, and wait for all ``leaving`` machines (Node names by instance ID)."""
    names = set(leaving.values())
    try:
        if to_request:
            operation = _request_removal(context, pool, to_request, names)
        else:
            operation = _without_response(context, pool, list(leaving))
    except AmbiguousError:
        context[TERMINATING] |= names
        raise
    context[TERMINATING] |= names
    progress = base.wait_for_end(context, operation, f"pool {pool.name}")

    errors = (*operation.troubles, *progress.troubles)
    refused = {error.what: error.sentence for error in errors if error.what in leaving}
    if not refused:
        base.must_succeed(progress, operation, f"pool {pool.name}")
    unknown = {error.what for error in operation.troubles if error.code == AmbiguousError.kind}
    # The cordon of an earlier run is not undone here, so its node stays part of an unfinished run.
    staying = refused.keys() - unknown - _requested_earlier(context)
    context[TERMINATING] -= {leaving[instance] for instance in staying}
    return {leaving[instance]: why for instance, why in refused.items()}


def _request_removal(
    context: CloudContext, pool: Pool, instances: Sequence[Instance], node_names: Collection[str]
) -> Operation:
    """Send the request; after a lost response, raise AmbiguousError unless the removal has visibly begun."""
    ids = [each.id for each in instances]
    base.note_intent(context, f"remove-instances {pool.id} {' '.join(ids)}")
    try:
        return sending.send_in_turn(
            context,
            pool,
            lambda now: context.cloud.remove_instances(now, instances),
            after_wait=lambda: raise_failures(keep_drained(context, node_names)),
        )
    except AmbiguousError as e:
        # Never repeat the request: a machine that is still there may belong to another Node by then.
        now = base.must_find(context, pool.id)
        states = {each.id: each.state for each in context.cloud.instances(now)}
        remaining = [name for name in ids if name in states and states[name] != "leaving"]
        in_progress = now.state == "changing" or now.target <= pool.target - len(ids)
        if remaining and not in_progress:
            raise AmbiguousError(
                f"{e.message}; not terminated: {', '.join(remaining)}", hint="run the same command again"
            ) from e
        return _without_response(context, pool, ids)


def _without_response(context: CloudContext, pool: Pool, names: Sequence[str]) -> Operation:
    """Return an operation for machines that are terminated by a request whose response was lost."""
    return Operation(change="remove-instances", pool=pool.id, instances=tuple(names), started=context.clock.now())


def _lower_size(context: CloudContext, pool: Pool, size: int) -> None:
    """Request ``size`` if the removal has not lowered the target, so that no replacements start.

    Raises ConflictError if replacements have started: the cloud would choose which machines to terminate.
    """
    now = base.wait(context, lambda: base.must_find(context, pool.id), f"pool {pool.name}")
    if not size < now.target <= pool.target:
        # The size was lowered, or someone has requested a larger one.
        return
    if not now.accepts_size:
        # Its autoscaler decides the size.
        return
    if len(base.active_instances(context, now)) > size:
        if context.plan.wants.autoscaler == "keep":
            return
        raise ConflictError(
            f"pool {pool.name}: the instances are terminated, and others start in their place: "
            f"the target is {now.target}",
            hint=f"remove the newest: scaler scale --pool {pool.name} --to {size}",
        )
    sending.resize(context, now, size)


def delete_nodes(context: CloudContext, names: Sequence[str]) -> None:
    """Delete the Nodes of terminated machines with their pod objects; the controllers would take minutes for that."""
    remaining = nodes(context.kube, names) if names else []
    of_new_machines = {node.name for node in remaining if not is_same(context.plan, node)}
    context.kube.delete(resources.NODES, [node.name for node in remaining if node.name not in of_new_machines])
    for name in set(names) - of_new_machines:
        # A prepaid machine keeps running.
        pods.delete_orphans(context.kube, name, may_still_run=True)


def raise_failures(failures: Failures) -> None:
    """Raise one StepError with the reason for each node, if any has failed."""
    if failures:
        raise StepError("; ".join(f"{name}: {why}" for name, why in failures.items()))
