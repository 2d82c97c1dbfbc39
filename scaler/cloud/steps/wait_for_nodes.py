"""Wait until the pool's machines run and their Nodes are Ready: the cloud accepts a size before they do."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud import old_machines
from scaler.cloud.machines import counted, names_of, nodes_of, ready_nodes_of, without_stopped
from scaler.cloud.old_machines import OldMachines
from scaler.cloud.retry import error_of
from scaler.cloud.steps import base, count_nodes
from scaler.drain.steps import one_node
from scaler.errors import PartialError, StillGoingError
from scaler.model.plans.step import NoUndo
from scaler.model.pools import Instance, Operation, Pool, Progress
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node

# The last change of a pool's size; None before the first.
SIZE_OPERATION = RunState[Operation | None](lambda _: None)
# The result of that change: the machines that the cloud gave up on, and why.
SIZE_PROGRESS = RunState[Progress](lambda _: Progress(state="done"))


class PoolNodesReady(NoUndo):
    """Ensure that the requested number of the pool's machines run, each with a Node that is Ready."""

    name = "pool_nodes_ready"
    title = "Wait for nodes"
    phase = "Scale"
    words = "wait until the nodes are Ready"

    def describe(self, plan: PoolPlan, settings: object) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"Wait until {plan.wants.size} machines run and their nodes are Ready."]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Poll until all nodes are Ready; if the cloud gives up on some machines, report which and why."""
        wants = context.plan.wants
        size = wants.size or 0
        size_before = wants.before or 0
        what = f"pool {hosts[0].name}"
        operation = context[SIZE_OPERATION]
        poller = _PoolPoller(context, base.wait(context, lambda: base.pool_of_plan(context), what, operation))

        def poll() -> None:
            if poller.may_get_more_nodes():
                message = f"{what}: requested {size}, {len(poller.ready)} are Ready after {context.wait_seconds:g} s"
                raise StillGoingError(message + poller.why_missing(), hint=base.RESUME, **base.operation_ids(operation))

        try:
            base.wait(context, poll, what, operation)
        finally:
            # Count the nodes that have joined by now, also after an error or a timeout.
            poller.report_nodes()
        ready_count = len(poller.ready)
        if ready_count > size_before and not wants.replacement:
            one_node.note_growth(context)
        context.warn(*old_machines.to_replace(hosts[0].name, poller.broken))
        if operation and wants.provider_picks and ready_count > size:
            base.must_succeed(context[SIZE_PROGRESS], operation, f"{what}: requested {size}, it has {ready_count}")
        filled_places = ready_count + len(poller.broken)
        if filled_places >= size:
            return {}
        message = f"{what}: requested {size}, got {ready_count}{poller.why_missing()}"
        error = error_of(context[SIZE_PROGRESS].cause)(message, **base.operation_ids(operation))
        if filled_places <= size_before:
            error.hint = poller.removal_hint()
            raise error
        untested = " and were not tested" if wants.verify else ""
        raise PartialError(error.message, hint=f"the new nodes stay{untested}; wait for the rest: scaler runs resume")


class _PoolPoller:
    """Polls a pool, and keeps its state at the last poll."""

    def __init__(self, context: CloudContext, pool: Pool) -> None:
        self._context = context
        self._pool = pool
        self.ready: list[Instance] = []
        # The machines that the pool had before it grew and that do not work: they are not waited for.
        self.broken: dict[str, Node | None] = {}
        self._old = OldMachines.of_plan(context.plan.wants)
        self._instances: tuple[Instance, ...] = ()
        self._nodes: list[Node] = []
        self._has_state = False

    def may_get_more_nodes(self) -> bool:
        """Read the state once; return whether more nodes may join without another request."""
        self._read()
        context = self._context
        wants = context.plan.wants
        wanted = (wants.size or 0) - len(self.broken)
        context.say(f"{len(self.ready)} of {wants.size} Ready")
        shrinks = (wants.size or 0) < (wants.before or 0) or wants.provider_picks
        if len(self.ready) >= wanted and not shrinks:
            return False
        base.show_errors(context, context[SIZE_PROGRESS].troubles or self._pool.troubles)
        base.show_errors(context, (each.reason for each in self._in_state("starting") if each.reason))
        running = self._in_state("running")
        if self._in_state("starting") or self._in_state("leaving") or len(self.ready) < len(running):
            return True
        # The cloud reported that it gave up, or lists the machines that it gave up on.
        has_given_up = context[SIZE_PROGRESS].state in {"partial", "failed"}
        return not has_given_up and len(running) + len(self._in_state("failed")) < wanted

    def _read(self) -> None:
        context = self._context
        self._pool = base.must_find(context, self._pool.id)
        # The machines that a replacement starts with may be broken: it waits for the new ones.
        replaced = context.plan.wants.replacement.machines if context.plan.wants.replacement else ()
        instances = [each for each in counted(context.cloud.instances(self._pool)) if each.id not in replaced]
        self._nodes = base.pool_nodes(context, self._pool)
        self._instances = tuple(without_stopped(self._pool, instances, self._nodes))
        self._has_state = True
        ready_nodes = ready_nodes_of(self._instances, self._nodes)
        self.ready = [each for each in self._instances if old_machines.works(each, ready_nodes.get(each.id))]
        self.broken = self._old.broken(self._instances, self._nodes)

    def report_nodes(self) -> None:
        """Report which nodes joined and left, as of the last poll; a machine that is leaving is still there."""
        if self._has_state:
            ready = count_nodes.uids(self.ready, [node for node in self._nodes if node.ready])
            count_nodes.report_changes(self._context, ready, count_nodes.uids(self._instances, self._nodes))

    def why_missing(self) -> str:
        """Return the reason for each missing machine, and the codes with which the cloud gave up."""
        settled = {*(each.id for each in self.ready), *self.broken}
        missing = [each for each in self._instances if each.id not in settled and each.state != "leaving"]
        lines = [self._why_not_ready(each) for each in missing]
        pool_errors = self._context[SIZE_PROGRESS].troubles
        if any(each.reason for each in missing):
            # Some clouds report the reason of a machine only as text, and the code only with the operation.
            shown = "".join(lines)
            lines.append(base.reasons(each for each in pool_errors if each.code and each.code not in shown))
        else:
            lines.append(base.reasons(pool_errors) or base.reasons(self._pool.troubles))
        return "".join(f"\n{line}" for line in lines if line)

    def removal_hint(self) -> str:
        """Return how to free the places of failed machines, if the cloud is done and has not replaced them."""
        failed = self._in_state("failed")
        is_done = self._context[SIZE_PROGRESS].state == "done"
        if not (failed and is_done) or self._pool.autoscaled or self._context.plan.wants.replacement:
            return ""
        names = " ".join(names_of(failed, self._nodes).values())
        return f"remove the failed machines before you run the same command again: scaler remove-node {names}"

    def _why_not_ready(self, instance: Instance) -> str:
        if instance.state != "running":
            why = instance.reason.sentence if instance.reason else ""
            return f"{instance.id}: {instance.state}" + (f": {why}" if why else "")
        node = nodes_of([instance], self._nodes).get(instance.id)
        return f"{instance.id} runs; " + (f"{node.name}: {node.why_not_ready}" if node else "it has no Node")

    def _in_state(self, state: str) -> list[Instance]:
        return [each for each in self._instances if each.state == state and each.id not in self.broken]


WAIT_FOR_NODES = PoolNodesReady()
