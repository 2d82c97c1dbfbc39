"""Tell load balancers to stop sending traffic to nodes, or to start, and give them time to notice."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import nodes, released_pods
from scaler.drain.traffic import backends, placeholders, signals
from scaler.drain.traffic.exposure import EXPOSURE
from scaler.engine.host_identity import is_same, not_planned
from scaler.model import traffic_signal
from scaler.model.plans.step import Step, Tag
from scaler.model.rejoin import BEFORE_ANNOTATION, RUN_ANNOTATION
from scaler.model.run_state import RunState

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.context import RunContext
    from scaler.model.clouds import ManagedCluster
    from scaler.model.inventory import Settings, Subject
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node

# The nodes that still get traffic, since no other node could take it before their drain.
_STILL_NEEDED = RunState[set[str]](lambda _: set())
# When this run put each node into service, by the monotonic clock; only since the last cordon.
_STARTED_AT = RunState[dict[str, float]](lambda _: {})


class StopTraffic(Step):
    """Ensure that load balancers send the nodes nothing new, and that running requests had time to end."""

    name = "traffic_stopped"
    title = "Stop traffic to nodes"
    phase = "Drain"
    words = "stop traffic"
    tags = (Tag.STOPS_SERVICE,)

    def describe(self, plan: AnyPlan, settings: Settings | ManagedCluster) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [
            "Taint and label the Node so that load balancers leave it out, unless it is the last one that serves.",
            f"If it has a NodePort or a hostPort, wait {settings.traffic_wait_seconds} s (traffic_wait_seconds).",
        ]

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Signal all nodes, then wait once."""
        existing = nodes(context.kube, [host.name for host in hosts])
        failures = {node.name: not_planned(node) for node in existing if not is_same(context.plan, node)}
        stop(context, [node for node in existing if node.name not in failures])
        return failures

    def undo(self, context: RunContext, host: Subject) -> None:
        """Let the node get traffic again."""
        if context.plan.of_pools:
            # A run in a cloud undoes only its own steps, and an earlier one may have got further.
            placeholders.release(context.kube, host.name)
        start(context, [host.name])


class StartTraffic(Step):
    """Ensure that load balancers may use the nodes."""

    name = "traffic_started"
    title = "Send traffic to nodes"
    phase = "Join the node"
    words = "send traffic"
    tags = (Tag.STARTS_SERVICE,)
    description = ("Remove the taint and the label that keep load balancers away from the node.",)

    def apply(self, context: RunContext, hosts: Sequence[Subject]) -> Failures:
        """Remove the signals."""
        start(context, [host.name for host in hosts])
        return {}

    def undo(self, context: RunContext, host: Subject) -> None:
        """Take a node out of service again if the rollback resets it."""
        stop(context, [node for node in nodes(context.kube, [host.name]) if is_new(context, node)])


def is_new(context: RunContext, node: Node) -> bool:
    """Return whether this run joins ``node``, and its host was no node before."""
    annotations = node.metadata.annotations
    return context.is_ours(annotations.get(RUN_ANNOTATION, ""), node.name) and BEFORE_ANNOTATION not in annotations


def stop(context: RunContext, leaving: Sequence[Node]) -> None:
    """Signal each of the ``leaving`` nodes whose traffic other nodes can take, and wait for the load balancers."""
    signalled: list[str] = []
    for node in leaving:
        if node.ready and node.name in context.plan.dead:
            # It is not lost after all, so the drain refuses it.
            continue
        why_needed = context[EXPOSURE].why_needed(node.name, without=signalled) if node.ready else ""
        if why_needed:
            _keep_serving(context, node, why_needed)
        else:
            signalled.append(node.name)
    last_servers = backends.disable(context, signalled)
    for node in leaving:
        if node.name in last_servers:
            signalled.remove(node.name)
            _keep_serving(context, node, last_servers[node.name])
    _signal(context, signalled)


def _signal(context: RunContext, names: Sequence[str]) -> None:
    """Mark the nodes ``names`` as out of service, and wait for the load balancers."""
    for name in names:
        signals.add(context.kube, name, context.clock.now())
        context[_STILL_NEEDED].discard(name)
    running = [name for name in names if name not in context.plan.dead]
    _wait(context, running, context.traffic_wait_seconds, "until load balancers have stopped using")
    backends.wait_for_connections(context)


def signal_again(context: RunContext, node: Node) -> None:
    """Restore the marks that someone has removed from ``node``: load balancers may have begun to use it again."""
    if traffic_signal.lacks_own_mark(node):
        signals.add(context.kube, node.name, context.clock.now())
        _wait(context, [node.name], context.traffic_wait_seconds, "until load balancers have stopped using")


def _keep_serving(context: RunContext, node: Node, why: str) -> None:
    """Leave ``node`` without a signal; its annotation still shows that a run has to put it back."""
    if node.name not in context[_STILL_NEEDED]:
        context.say(f"{node.name} still gets traffic: {why}")
    context[_STILL_NEEDED].add(node.name)
    if not traffic_signal.is_out_of_service(node):
        context.kube.annotate([node.name], {traffic_signal.ANNOTATION: ""})


def stop_after_drain(context: RunContext, names: Sequence[str]) -> None:
    """Signal those of the drained nodes that were needed only until their pods had moved."""
    if needed := [name for name in names if name in context[_STILL_NEEDED]]:
        stop(context, nodes(context.kube, needed))


def stop_before_shutdown(context: RunContext, names: Sequence[str]) -> None:
    """Signal the nodes that were needed until now: their last pods end anyway, and other traffic must not be cut."""
    needed = [name for name in names if name in context[_STILL_NEEDED]]
    backends.disable_before_stop(context, needed)
    signalled: list[str] = []
    for name in needed:
        if context[EXPOSURE].another_serves({name, *signalled}):
            signalled.append(name)
    _signal(context, signalled)


def start(context: RunContext, names: Sequence[str]) -> None:
    """Let load balancers use the nodes ``names``, and give back the pods that a drain has left released."""
    existing = nodes(context.kube, names) if names else []
    released_pods.give_back_recorded(context.kube, existing, context.say)
    for node in existing:
        if traffic_signal.is_out_of_service(node):
            signals.remove(context.kube, node.name)
            note_started(context, [node.name])
    backends.enable(context, names)


def note_started(context: RunContext, names: Sequence[str]) -> None:
    """Record that load balancers can use the nodes ``names`` from now on."""
    context[_STARTED_AT].update(dict.fromkeys(names, context.clock.monotonic()))


def wait_for_started_nodes(context: RunContext) -> bool:
    """Give load balancers time to notice the nodes that this run has put into service; return whether that took any."""
    started_at = context[_STARTED_AT]
    if not started_at:
        return False
    context[_STARTED_AT] = {}
    elapsed = context.clock.monotonic() - max(started_at.values())
    return _wait(context, list(started_at), context.traffic_wait_seconds - elapsed, "until load balancers use")


def _wait(context: RunContext, names: Sequence[str], seconds: float, purpose: str) -> bool:
    """Wait, and return true, if one of the nodes can get traffic. No API shows what a load balancer has noticed."""
    if seconds <= 0 or not any(context[EXPOSURE].gets_traffic(name) for name in names):
        return False
    context.say(f"waiting {seconds:.0f} s (traffic_wait_seconds) {purpose} {', '.join(names)}")
    context.clock.sleep(seconds)
    return True


STOP_TRAFFIC = StopTraffic()
START_TRAFFIC = StartTraffic()
