"""Run the hooks of a cloud's drains, and end each drain: the node is either removed, or back in service."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.kube import pods
from scaler.cloud.machines import has_label_of, nodes_of, pool_of_node
from scaler.cloud.steps.removal import TERMINATING
from scaler.drain.traffic import traffic
from scaler.drain.traffic.end_daemons import END_DAEMON_PODS
from scaler.engine.host_identity import LEAVING_ANNOTATION, is_same
from scaler.errors import ScalerError
from scaler.model import traffic_signal
from scaler.model.findings import Finding
from scaler.model.journal_facts import DrainBegun, DrainedNode, DrainEnded
from scaler.model.plans.pool_plan import PoolUnit
from scaler.model.plans.step import DrainStep, Failures, NoUndo, Tag
from scaler.model.run_state import RunState
from scaler.nodes.hooks.steps import RunHooks, run_hooks

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.hooks import HookAction
    from scaler.model.pools import Pool
    from scaler.model.state import Node


class PoolHooksBeforeDrain(RunHooks):
    """Record the nodes for the later hooks, and fail each one that a hook refuses."""

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Run the hooks for the planned Nodes."""
        pools = context.cloud.pools()
        existing = kube.nodes(context.kube, [host.name for host in hosts])
        drained = [_describe(node, pools) for node in existing if is_same(context.plan, node)]
        for node in drained:
            context.note(DrainBegun(drain_begun=node))
            context[OPEN_DRAINS][node.name] = node
        refusals = run_hooks(context, self.action, [node.for_hooks for node in drained])
        return {each.subject: each.advice for each in refusals}

    def undo(self, context: CloudContext, host: PoolUnit) -> None:
        """Put the node back, which an earlier run may have taken out, and run the undo-drain hooks."""
        put_back(context, kube.nodes(context.kube, [host.name]))


class PoolHooksAfter(RunHooks, NoUndo):
    """Run all hooks, and report those that fail."""

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Run the hooks."""
        notify(context, self.action, [host.name for host in hosts])
        return {}


def notify(context: CloudContext, action: HookAction, names: Iterable[str]) -> None:
    """Run the hooks of ``action`` for the nodes with an open drain; every action except after-drain ends the drain."""
    drains = context[OPEN_DRAINS]
    names = [name for name in names if name in drains]
    context.warn(*run_hooks(context, action, [drains[name].for_hooks for name in names]))
    if action != "after-drain":
        for name in names:
            context.note(DrainEnded(drain_ended=name))
            del drains[name]


def put_back(context: CloudContext, nodes: Sequence[Node], *, uncordon: bool = False) -> None:
    """Give ``nodes`` their DaemonSets and their traffic back; ``uncordon`` removes only the cordons of scaler."""
    drains = context[OPEN_DRAINS]
    for node in nodes:
        if traffic_signal.is_out_of_service(node):
            END_DAEMON_PODS.undo(context, PoolUnit(name=node.name, what="node"))
            traffic.start(context, [node.name])
        if node.name in drains and not drains[node.name].uid:
            drains[node.name] = _describe(node, context.cloud.pools())
    if uncordon:
        ours = [node.name for node in nodes if LEAVING_ANNOTATION in node.metadata.annotations]
        context.kube.uncordon(ours)
        context.kube.annotate(ours, {LEAVING_ANNOTATION: None})
    notify(context, "undo-drain", [node.name for node in nodes])


def _describe(node: Node, pools: Sequence[Pool]) -> DrainedNode:
    pool = pool_of_node(node, pools)
    return DrainedNode(
        name=node.name,
        uid=node.metadata.uid,
        pool=pool.name if pool else None,
        address=node.internal_ip or "",
        labels=node.metadata.labels,
    )


def _finish(context: CloudContext) -> None:
    # A run that is interrupted, or has lost its Lease, leaves its drains to the run that takes it over.
    if sys.exception() is not None:
        return
    try:
        _end_open_drains(context)
    except ScalerError as error:
        message = f"drained nodes may still be out of service: {error.message}"
        context.warn(Finding.unmet("drain-not-ended", message, fix="check them: scaler status"))


def _end_open_drains(context: CloudContext) -> None:
    """End the drains that no step has ended, except on machines that the cloud may be terminating."""
    drains = context[OPEN_DRAINS]
    terminating = context[TERMINATING]
    names = (set(context.plan.hosts_of(DrainStep)) - terminating) | drains.keys()
    if not names:
        return
    nodes = {node.name: node for node in kube.nodes(context.kube, sorted(names))}
    pools = context.cloud.pools()
    removed = [name for name, drained in drains.items() if _is_removed(drained, nodes.get(name), pools)]
    for name in set(removed) - nodes.keys():
        pods.delete_orphans(context.kube, name, may_still_run=True)
    notify(context, "after-remove", removed)

    staying = [node for name, node in nodes.items() if name not in terminating]
    taken_out = [node for node in staying if node.name in drains or traffic_signal.is_out_of_service(node)]
    for pool in pools:
        own = [node for node in taken_out if has_label_of(pool, node)]
        if own and pool.state not in {"changing", "deleting"}:
            running = [machine for machine in context.cloud.instances(pool) if machine.state == "running"]
            put_back(context, list(nodes_of(running, own).values()))


def _is_removed(drained: DrainedNode, node: Node | None, pools: Sequence[Pool]) -> bool:
    """Return whether the drained Node was deleted, has a successor of its name, or has lost its pool."""
    if node is None or drained.uid not in {"", node.metadata.uid}:
        return True
    # The cloud's controller deletes the Nodes of a deleted pool some minutes later.
    return drained.pool is not None and all(pool.name != drained.pool for pool in pools)


OPEN_DRAINS = RunState[dict[str, DrainedNode]](lambda _: {}, _finish)
BEFORE_DRAIN = PoolHooksBeforeDrain("pool_hooks_before_drain", "before-drain", Tag.STOPS_SERVICE)
AFTER_DRAIN = PoolHooksAfter("pool_hooks_after_drain", "after-drain")
AFTER_REMOVE = PoolHooksAfter("pool_hooks_after_remove", "after-remove", Tag.LEAVES_NO_TRACE)
