"""Check that the new nodes of a replacement, once they exist, can take the pods of the next old ones."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.clock import retry
from scaler.clients.kube import pods
from scaler.clients.timeouts import Exact
from scaler.cloud.machines import nodes_of
from scaler.cloud.replace import reorder
from scaler.cloud.steps import base
from scaler.cloud.steps.replacement import growing_pool, parts_of
from scaler.drain.forecast import obstacles
from scaler.drain.forecast.forecast import forecast
from scaler.drain.traffic import daemon_pods, traffic
from scaler.drain.traffic.start_daemons import ready_on
from scaler.errors import StepError
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.model.run_state import RunState
from scaler.smoke_tests import daemonsets

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.steps.base import CloudContext
    from scaler.model.plans.pool_plan import PoolPlan, PoolUnit
    from scaler.model.plans.step import Failures
    from scaler.model.pools import Pool
    from scaler.model.state import Node

# Kubernetes and the clouds set these for each node.
_SYSTEM_DOMAINS = ("kubernetes.io", "k8s.io", "k8s.aws", "amazonaws.com", "azure.com", "google.com", "gke.io")
# The new nodes whose DaemonSets an earlier round has waited for.
_SERVING = RunState[set[str]](lambda _: set())


class CapacityChecked(NoUndo):
    """Ensure that enough new nodes take pods, and that the pods of the next old nodes fit elsewhere."""

    name = "pods_fit"
    title = "Check the capacity"
    phase = "Add nodes"
    words = "check that the pods fit"
    tags = (Tag.CHECKS_CAPACITY,)
    description = (
        "Check that the new nodes are Ready and schedulable, and that the pods to evict fit on other nodes.",
        "Wait until each DaemonSet that is Ready on the old nodes is Ready on the new ones.",
    )

    def apply(self, context: CloudContext, hosts: Sequence[PoolUnit]) -> Failures:
        """Forecast the drain of ``hosts``; a node is Ready before controllers have removed its first taints."""
        seconds = (context.plan.drain or Drain()).timeout
        retry(
            context.clock,
            lambda: _check(context, hosts),
            when=lambda e: isinstance(e, _StillTaintedError),
            seconds=Exact(seconds),
            pause=lambda _: min(context.poll_seconds, 2.0),
        )
        return {}


def _check(context: CloudContext, hosts: Sequence[PoolUnit]) -> None:
    """Raise StepError unless the new nodes can take the pods of ``hosts``, the old nodes of one round."""
    first = hosts[0].name
    pool = growing_pool(context)
    nodes = kube.nodes(context.kube)
    new = _usable_new_nodes(context, pool, nodes, first)
    names = {host.name for host in hosts}
    old = [node for node in nodes if node.name in names]
    missing = _custom_labels_and_taints(old) - _custom_labels_and_taints(new)
    if new and missing:
        message = f"the new nodes lack {', '.join(sorted(missing))}, which the old ones have"
        fix = f"if they need that, set it in the settings of pool {pool.name}"
        context.warn(Finding.action("node-marks-missing", message, fix=fix))

    found = _obstacles(context, nodes, {node.name for node in old}, new)
    if not found:
        _wait_for_daemonsets(context, old, new)
        return
    later = reorder.later_nodes(context.plan, first)
    message = "\n".join(obstacles.as_lines(found))
    hint = _hint(context.plan, found, has_other_zones=bool(later) and len(pool.zones) > 1)
    if _taint_keys(new) - _taint_keys(old):
        raise _StillTaintedError(message, hint=hint)
    swaps = _swaps(context, nodes, old, later, new) if later else {}
    if swaps:
        raise reorder.OtherZoneError(swaps)
    raise StepError(message, hint=hint)


def _usable_new_nodes(context: CloudContext, pool: Pool, nodes: Sequence[Node], first: str) -> list[Node]:
    """Return the new nodes that take pods; raises StepError if the round that begins with ``first`` needs more."""
    replacement, growth = parts_of(context.plan)
    machines = base.staying_instances(context, pool)
    new_machines = [each for each in machines if each.id not in replacement.machines]
    old_count = len(machines) - len(new_machines)
    needed = 1 if replacement.node else growth.sizes[first] - old_count
    usable = []
    reasons = ""
    for node in nodes_of(new_machines, nodes).values():
        if node.ready and not node.spec.unschedulable:
            usable.append(node)
        else:
            reasons += f"; {node.name} is {'cordoned' if node.ready else 'not Ready'}"
    if len(usable) < needed:
        raise StepError(f"pool {pool.name} has {len(usable)} new nodes that take pods, {needed} are needed{reasons}")
    return usable


def _hint(plan: PoolPlan, found: Sequence[Finding], *, has_other_zones: bool) -> str:
    hints = []
    if has_other_zones and not plan.rolls_back:
        surge = f"--max-surge {plan.wants.size}"
        hints.append(f"to get new nodes in all zones first, run the replacement again with {surge}")
    if options := obstacles.options(found):
        hints.append(f"to accept this, run the command again with {options}")
    return "; ".join(hints)


def _wait_for_daemonsets(context: CloudContext, old: Sequence[Node], new: Sequence[Node]) -> None:
    """Raise StepError unless the DaemonSets that are Ready on the ``old`` nodes get Ready on the ``new`` ones."""
    names = [node.name for node in new if node.name not in context[_SERVING]]
    drain = context.plan.drain or Drain()
    required = ready_on(context, [node.name for node in old if node.ready], daemonsets.read_all(context.kube))
    failures = daemon_pods.require(context, names, required, timeout=Exact(drain.timeout))
    reasons = "\n".join(f"{name}: {why}" for name, why in failures.items())
    if failures and not (drain.allow_pending or context.plan.rolls_back):
        raise StepError(reasons, hint="the old nodes still serve; to accept this, use --allow-pending")
    for name, why in failures.items():
        fix = f"see its pods: scaler kubectl -- describe node {name}"
        context.warn(Finding.action("daemonset-not-ready", why, fix=fix, subject=name))
    context[_SERVING].update(names)
    traffic.note_started(context, names)


class _StillTaintedError(StepError):
    """Pods do not fit, and new nodes have taints that the old ones lack."""


def _obstacles(
    context: CloudContext, nodes: Sequence[Node], leaving: set[str], new: Sequence[Node]
) -> Sequence[Finding]:
    """Forecast with the newest nodes first, which are empty; read all pods only if that is not enough."""
    drain = context.plan.drain or Drain()
    oldest_first = sorted(new, key=lambda node: str(node.metadata.created))
    newest = oldest_first[-2 * len(leaving) :]
    sample = [*leaving, *(node.name for node in newest)]
    result = forecast(pods.workload(context.kube, nodes, sample, surge=context.drain_surge), leaving, drain)
    if not result.fits:
        result = forecast(pods.workload(context.kube, nodes, surge=context.drain_surge), leaving, drain)
    return result.obstacles


def _swaps(
    context: CloudContext, nodes: Sequence[Node], old: Sequence[Node], later: Sequence[str], new: Sequence[Node]
) -> dict[str, str]:
    """Return, for each ``old`` node whose pods do not fit, a ``later`` one of another zone whose pods do; or {}."""
    workload = pods.workload(context.kube, nodes, surge=context.drain_surge)
    drain = context.plan.drain or Drain()
    zones = {node.name: node.metadata.labels.get("topology.kubernetes.io/zone") for node in nodes}
    zones_with_new_nodes = {zones[node.name] for node in new}
    leaving: set[str] = set()
    swaps = {}
    for node in old:
        other_zones = zones_with_new_nodes - {zones[node.name]}
        others = [name for name in later if name in zones and name not in leaving and zones[name] in other_zones]
        fitting = (name for name in (node.name, *others) if not forecast(workload, {*leaving, name}, drain).obstacles)
        chosen = next(fitting, None)
        if chosen is None:
            return {}
        leaving.add(chosen)
        if chosen != node.name:
            swaps[node.name] = chosen
    return swaps


def _custom_labels_and_taints(nodes: Sequence[Node]) -> set[str]:
    """Return the labels and taints that people have put on ``nodes``."""
    keys = {("taint", key) for key in _taint_keys(nodes)}
    for node in nodes:
        keys.update(("label", key) for key in node.metadata.labels)
    return {f"{kind} {key}" for kind, key in keys if not key.rpartition("/")[0].endswith(_SYSTEM_DOMAINS)}


def _taint_keys(nodes: Sequence[Node]) -> set[str]:
    keys: set[str] = set()
    for node in nodes:
        keys.update(taint.key for taint in node.spec.taints)
    return keys


CHECK_CAPACITY = CapacityChecked()
