"""After a growth, name the workloads that still have all their replicas on one node: no pod moves by itself."""

from __future__ import annotations

from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING

from scaler.clients.kube import controllers, each_node, resources
from scaler.drain.forecast import outages
from scaler.errors import ScalerError
from scaler.model import scheduling
from scaler.model.findings import Finding
from scaler.model.pods import Pod
from scaler.model.run_state import RunState
from scaler.model.summaries import FEW
from scaler.model.workload import Workload

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.clients.kube import Kube
    from scaler.engine.context import RunContext

# Limits the cost in a large cluster. The API sorts pods by name, so the replicas of a workload are read together.
_MAX_PODS = 1000


def note_growth(context: RunContext) -> None:
    """Let the run end with the report, unless it also removes nodes."""
    context[_HAS_GROWN] = not context.plan.removes_from and not context.plan.rolls_back


def _report(context: RunContext) -> None:
    # This is only advice.
    with suppress(ScalerError):
        if context[_HAS_GROWN]:
            context.warn(*_warnings(context.kube))


def _warnings(kube: Kube) -> list[Finding]:
    crowded = _on_one_node(list(islice(kube.scan(resources.PODS, Pod), _MAX_PODS)))
    if not crowded:
        return []
    workload = Workload([*each_node(kube)], {}, controllers=controllers.read(kube, (pods[0] for pods in crowded)))
    warnings = []
    for first, *others in (pods for pods in crowded if _can_move(workload, pods)):
        meta = first.metadata
        message = f"{workload.title_of(first)} has all {len(others) + 1} replicas on {first.spec.node}"
        fix = f"to move one: scaler kubectl -- delete pod {meta.name} --namespace {meta.namespace}"
        warnings.append(Finding.action("replicas-on-one-node", message, fix=fix))
    if len(warnings) <= FEW:
        return warnings
    more = f"{len(warnings) - FEW} more workloads have all replicas on one node"
    return [*warnings[:FEW], Finding.note("more-replicas-on-one-node", more)]


def _on_one_node(pods: Sequence[Pod]) -> list[list[Pod]]:
    """Return the pods of each ReplicaSet and StatefulSet that has several, all Ready and on one node."""
    replicas: dict[str, list[Pod]] = {}
    for pod in pods:
        if pod.owner and controllers.is_replicated(pod.owner) and not (pod.finished or pod.metadata.deleted):
            replicas.setdefault(pod.owner.uid, []).append(pod)
    if len(pods) == _MAX_PODS and pods[-1].owner:
        replicas.pop(pods[-1].owner.uid, None)
    several = (same for same in replicas.values() if len(same) > 1 and all(map(outages.serves, same)))
    return [same for same in several if len({pod.spec.node for pod in same}) == 1]


def _can_move(workload: Workload, replicas: Sequence[Pod]) -> bool:
    """Return whether another node accepts one of the ``replicas``, and they do not share a volume."""
    pod = replicas[0]
    if set(pod.claims) & set(replicas[1].claims) or scheduling.attracts_replicas(pod):
        return False
    rules = scheduling.PodRules(workload, pod, staying=())
    return any(node.name != pod.spec.node and not rules.rejection(node) for node in workload.nodes)


_HAS_GROWN = RunState[bool](lambda _: False, finish=_report)
