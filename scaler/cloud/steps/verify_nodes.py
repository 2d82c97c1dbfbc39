"""Run smoke tests on a pool's nodes: the checks that a host of a self-managed cluster passes when it joins."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.cloud.machines import nodes_of
from scaler.cloud.steps import base
from scaler.cloud.steps.discard import discard
from scaler.cloud.steps.pools import SET_AUTOSCALING
from scaler.drain.traffic import daemon_pods
from scaler.errors import PartialError, ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag
from scaler.model.run_state import RunState
from scaler.nodes.join.steps import smoke_tests

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.clouds import ManagedCluster
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node

# The UIDs of the Nodes that failed the smoke tests.
_FAILED_UIDS = RunState[set[str]](lambda _: set())


class PoolNodesVerified(Step):
    """Ensure that a pod passes every check on each new node, or on each node of the pool if none is new."""

    name = "pool_nodes_verified"
    title = "Run smoke tests"
    phase = "Scale"
    words = "smoke test"
    tags = (Tag.SMOKE_TESTS,)

    def describe(self, plan: PoolPlan, settings: ManagedCluster) -> Sequence[str]:
        """Describe what the step will do."""
        which = "each node of the pool" if _tests_all(plan) else "each new node"
        return [f"Test {which}.", *smoke_tests.describe_smoke_tests(settings)]

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Start one pod on each node, and some on other nodes of the cluster, and run all checks."""
        name = hosts[0].name
        old = context.plan.wants.verify.before if context.plan.wants.verify else ()
        chosen = {node.name: node for node in _nodes_by_machine(context).values() if node.metadata.uid not in old}
        if not _tests_all(context.plan):
            # An old node that is still not Ready must not fail the growth, or be terminated by its rollback.
            earlier = set((context.plan.wants.original_nodes or {}).values())
            chosen = {key: node for key, node in chosen.items() if node.ready or node.metadata.uid not in earlier}
        if not chosen:
            if _tests_all(context.plan) and context.plan.wants.size:
                message = f"pool {name} has no node that works, so none was tested"
                context.warn(Finding.unmet("nothing-tested", message, fix=f"scaler pool show {name}"))
            return {}
        failed = run_tests(context, name, list(chosen))
        if not failed:
            return {}
        context[_FAILED_UIDS] = {chosen[each].metadata.uid for each in failed}
        reasons = "".join(f"\n{each}: {why}" for each, why in failed.items())
        raise PartialError(
            f"pool {name}: {len(failed)} of {len(chosen)} nodes failed the smoke tests{reasons}",
            hint=_hint(context.plan, list(failed)),
        )

    def undo(self, context: CloudContext, host: PoolUnit) -> None:
        """Drain and terminate exactly the new nodes that failed, and lower the pool's size with them."""
        del host
        smoke_tests.clean_up(context)
        failed = context[_FAILED_UIDS]
        if _tests_all(context.plan) or not failed:
            return
        machines = {key: node for key, node in _nodes_by_machine(context).items() if node.metadata.uid in failed}
        pool = base.pool_of_plan(context)
        pool = SET_AUTOSCALING.allow_size(context, pool, max(pool.target - len(machines), 0))
        discard(context, pool, machines)


def run_tests(context: CloudContext, pool: str, names: list[str]) -> Failures:
    """Test the Nodes ``names`` of ``pool``; return the reason for each one that fails."""
    all_nodes = kube.nodes(context.kube)
    # Masters, and virtual nodes without a machine, are tainted: a pod is less likely to start there.
    least_suitable = [node.name for node in all_nodes if not node.takes_pods]
    try:
        failed = smoke_tests.run_smoke_tests(context, names, all_nodes, least_suitable, hosts={})
    except ScalerError as e:
        raise PartialError(
            f"pool {pool}: its nodes are Ready, but the smoke tests could not run: {e.message}",
            hint=f"the nodes stay schedulable; {e.hint}",
        ) from e
    passed = [each for each in names if each not in failed]
    if context.cluster.settings.verify_daemonsets == "require":
        failed |= daemon_pods.require(context, passed)
    else:
        daemon_pods.report(context, passed)
    return failed


def _tests_all(plan: PoolPlan) -> bool:
    return plan.wants.verify is not None and plan.wants.verify.which == "all"


def _nodes_by_machine(context: CloudContext) -> dict[str, Node]:
    """Return the pool's Nodes by the ID of the machine that each runs on."""
    pool = base.pool_of_plan(context)
    running = [each for each in context.cloud.instances(pool) if each.state == "running"]
    return nodes_of(running, base.pool_nodes(context, pool))


def _hint(plan: PoolPlan, names: Sequence[str]) -> str:
    if plan.on_failure == "undo" and not _tests_all(plan):
        return "the new nodes that failed are drained and terminated; the others stay"
    return (
        f"the nodes stay schedulable; repeat the tests: scaler runs resume; or remove them: "
        f"scaler remove-node {' '.join(names)}"
    )


VERIFY_NODES = PoolNodesVerified()
