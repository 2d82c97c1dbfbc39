"""Run smoke tests on a pool's nodes: the checks that a host of a binary cluster passes when it joins."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.cloud.steps import base, count_nodes
from scaler.cloud.steps.remove_instances import REMOVE_INSTANCES as REMOVAL
from scaler.errors import PartialError, ScalerError, StepError
from scaler.gateways import kube
from scaler.steps.drain.drain_nodes import drained
from scaler.steps.workers import smoke_tests

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.clouds import ManagedCluster
    from scaler.model.state import Node
    from scaler.plan.pool_plan import PoolPlan, Unit
    from scaler.steps.context import Failures


class PoolNodesVerified:
    """Ensure that a pod passes every check on each new node, or on each node of the pool if none is new."""

    title = "Run smoke tests"
    commits = ""

    def describe(self, plan: PoolPlan, settings: ManagedCluster) -> Sequence[str]:
        """Describe what the step will do."""
        which = "each node of it" if _all(plan) else "each of its new nodes"
        return [f"on {which}: {smoke_tests.described(settings.verify_image, settings.verify_pods)}"]

    def apply(self, context: CloudContext, hosts: Sequence[Unit]) -> Failures:
        """Start one pod on each node, and some on other nodes of the cluster, and run all checks."""
        name = hosts[0].name
        chosen = {node.name: node for node in _machines(context).values() if node.metadata.uid not in _before(context)}
        if not chosen:
            return {}
        there = kube.nodes(context.kube)
        # Masters, and virtual nodes without a machine, are tainted: a pod is less likely to start there.
        last = [node.name for node in there if not node.takes_pods]
        try:
            peers = smoke_tests.peers_for(context, list(chosen), there, last, hosts={})
            failed = smoke_tests.run_smoke_tests(context, list(chosen), peers, context.cluster.settings.verify_image)
        except ScalerError as e:
            raise PartialError(
                f"pool {name}: its nodes are Ready, but the smoke tests could not run: {e.message}",
                hint="they stay, and run pods; repeat the tests: scaler runs resume",
            ) from e
        if not failed:
            return {}
        context.unproven = [chosen[each] for each in failed]
        text = "".join(f"\n{each}: {why}" for each, why in failed.items())
        raise PartialError(
            f"pool {name}: {len(failed)} of {len(chosen)} nodes failed the checks of a join{text}",
            hint=_next(context.plan, list(failed)),
        )

    def undo(self, context: CloudContext, host: Unit) -> None:
        """Drain and terminate exactly the new nodes that failed, and lower the pool's size with them."""
        smoke_tests.clean_up(context)
        if _all(context.plan) or not context.unproven:
            return
        nodes = {node.name: node for node in context.unproven}
        machines = {instance: node.name for instance, node in _machines(context).items() if _same(nodes, node)}
        names = list(machines.values())
        if not names:
            return
        context.say(f"pool {host.name} terminates {', '.join(names)}")
        # The new nodes are schedulable, so other pods may run there.
        context.kube.call(["cordon", *names])
        # Do not wait until the pods run elsewhere: they may have been pending for these nodes, and are pending again.
        kept = drained(context, names, replaced=False)
        if kept:
            raise StepError("; ".join(f"{name}: {why}" for name, why in kept.items()))
        failures = REMOVAL.end(context, base.of_plan(context), machines)
        count_nodes.ended(context, set(names) - set(failures))
        left = [
            node.name for node in kube.nodes(context.kube, names) if node.name not in failures and _same(nodes, node)
        ]
        context.kube.delete("nodes", left)
        if failures:
            raise StepError("; ".join(f"{name}: {why}" for name, why in failures.items()))


def _all(plan: PoolPlan) -> bool:
    return plan.wants.verify is not None and plan.wants.verify.which == "all"


def _before(context: CloudContext) -> Sequence[str]:
    return context.plan.wants.verify.before if context.plan.wants.verify else ()


def _same(known: Mapping[str, Node], node: Node) -> bool:
    return node.name in known and known[node.name].metadata.uid == node.metadata.uid


def _machines(context: CloudContext) -> dict[str, Node]:
    """Return the pool's Nodes by the ID of the machine that each runs on."""
    pool = base.of_plan(context)
    running = [each for each in context.cloud.instances(pool) if each.state == "running"]
    found = kube.labelled(context.kube, pool.label, pool.value)
    pairs = ((each.id, next((n for n in found if each.is_node(n.name, n.spec.provider_id)), None)) for each in running)
    return {machine: node for machine, node in pairs if node is not None}


def _next(plan: PoolPlan, names: Sequence[str]) -> str:
    if plan.on_failure == "undo" and not _all(plan):
        return "the new nodes that failed are drained and terminated; the others stay"
    return (
        f"they stay, and run pods; repeat the tests: scaler runs resume; or remove them: "
        f"scaler remove-node {' '.join(names)}"
    )


VERIFY_NODES = PoolNodesVerified()
