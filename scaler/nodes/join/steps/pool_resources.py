"""Wait until joining nodes have the extended resources that their pools declare, like GPUs."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube.watch import Watcher
from scaler.clients.timeouts import Exact
from scaler.drain.traffic import daemon_pods
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.resources import amount
from scaler.nodes.join.steps import readiness

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node


def describe(plan: Plan, settings: Settings) -> list[str]:
    """Describe the wait, if the plan has one."""
    resources: set[str] = set()
    for declared in _declared(plan, settings, plan.joining).values():
        resources.update(declared)
    if not resources:
        return []
    names = ", ".join(sorted(resources))
    return [f"Wait up to {settings.pool_resources_seconds} s until the node has the resources of its pool: {names}."]


def wait_or_keep_cordoned(context: StepContext, hosts: Sequence[Host]) -> Failures:
    """Return the joining nodes that do not get their resources in time; they stay cordoned, and are not rolled back."""
    declared = _declared(context.plan, context.cluster.settings, hosts)
    if not declared:
        return {}
    seconds = context.cluster.settings.pool_resources_seconds
    watcher = Watcher(context.kube, context.clock)

    def read_shortages() -> dict[str, str]:
        nodes = readiness.watched_nodes(watcher, list(declared))
        shortages = {name: _shortage(nodes.get(name), resources) for name, resources in declared.items()}
        return {name: shortage for name, shortage in shortages.items() if shortage}

    waiting = read_shortages()
    if not waiting:
        return {}
    daemon_pods.admit_daemonsets(context.kube, list(waiting))
    for name, shortage in waiting.items():
        context.say(f"{name} has {shortage}: waiting up to {seconds} s for its device plugin")

    failures = {}
    for name, shortage in watcher.wait_while(read_shortages, timeout=Exact(seconds), every=1.0).items():
        failures[name] = (
            f"after {seconds} s (pool_resources_seconds), its Node has {shortage} that its pool declares; "
            "check the host's driver, and that the device plugin tolerates the pool's taints and runs there: "
            f"scaler kubectl -- get pods -A --field-selector spec.nodeName={name}"
        )
        context.held[name] = (
            "its node stays cordoned; fix the cause, or correct the pool's resources; "
            f"then continue: scaler runs resume {context.run}"
        )
    return failures


def _declared(plan: Plan, settings: Settings, hosts: Sequence[Host]) -> dict[str, dict[str, str]]:
    """Return the resources to wait for, by host."""
    if plan.adds_to != "workers" or not settings.pool_resources_seconds:
        return {}
    declared = {}
    for host in hosts:
        pool = settings.pools.get(host.pool or "")
        if pool and pool.extended_resources:
            declared[host.name] = pool.extended_resources
    return declared


def _shortage(node: Node | None, resources: Mapping[str, str]) -> str:
    """Return the ``resources`` that a joining node lacks, like "2 of 8 nvidia.com/gpu"; empty if it has all."""
    if node and RUN_ANNOTATION not in node.metadata.annotations:
        # This node is in service already, and must not be cordoned.
        return ""
    allocatable = node.status.allocatable if node else {}
    lacking = []
    for name, wanted in resources.items():
        present = allocatable.get(name, "0")
        if amount(present) < amount(wanted):
            lacking.append(f"{present} of {wanted} {name}")
    return " and ".join(lacking)
