"""Estimate the cost of draining a node from the node's own pods and volumes."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from scaler.drain.forecast import fates, node_data, outages
from scaler.drain.forecast.annotations import without_accepted_losses
from scaler.model.plans.pods import Fate
from scaler.model.resources import Resources, quantity

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.state import Node
    from scaler.model.workload import Workload


class Cost(NamedTuple):
    """The cost of a drain; an earlier field weighs more than all later fields.

    ``losses`` counts the pods that lose work or data, and the local volumes that are lost. ``outages`` counts the
    workloads that have no Ready pod meanwhile. ``blocked_by_budget`` counts the pods whose budget allows no eviction at
    the moment. ``stateful`` counts the pods of StatefulSets, which move one at a time.
    """

    losses: int = 0
    outages: int = 0
    blocked_by_budget: int = 0
    pods: int = 0
    stateful: int = 0
    cpu: int = 0
    memory: int = 0

    @property
    def display_name(self) -> str:
        """Return the cost for the output."""
        details = {
            f"{quantity('cpu', self.cpu)} CPU": self.cpu,
            f"{quantity('memory', self.memory)} memory": self.memory,
            f"{self.stateful} of StatefulSets": self.stateful,
            f"{self.blocked_by_budget} held by a PodDisruptionBudget": self.blocked_by_budget,
            f"{self.outages} with an outage": self.outages,
            f"{self.losses} with a loss of work or data": self.losses,
        }
        text = ", ".join(words for words, value in details.items() if value)
        return f"{self.pods or 'no'} pod{'s' * (self.pods != 1)} to evict" + (f" ({text})" if text else "")


def costs(workload: Workload, names: Iterable[str]) -> dict[str, Cost]:
    """Return the drain cost of each node in ``names``."""
    volumes = _local_volumes(workload)
    # Only the pod that mounts such a claim shows which node has its data.
    unplaced = workload.host_claims - workload.by_claim.keys()
    result = {}
    for name in names:
        pods = {pod.key: pod for pod in workload.pods[name] if not (pod.metadata.deleted or pod.placeholder)}
        operated = fates.operated_kinds(workload, pods.values())
        lost = {key: node_data.persistent_losses(workload, pod, unplaced) for key, pod in pods.items()}
        evicted = [each for each in fates.classify_pods([*pods.values()], lost, operated=operated) if not each.stays]
        requests, losses, blocked_by_budget = Resources(), volumes[name], 0
        for each in evicted:
            pod = pods[each.key]
            requests.add(pod.requests)
            left = without_accepted_losses(each, pod)
            losses += bool(left.loses or left.fate in {Fate.bare, Fate.once})
            blocked_by_budget += any(each.current and not each.status.allowed for each in workload.budgets_of(pod))
        stateful = sum(each.fate is Fate.ordered for each in evicted)
        down = {each.outage for each in outages.with_outages(workload, evicted, pods, {}) if each.outage}
        cpu, memory = requests["cpu"], requests["memory"]
        result[name] = Cost(losses, len(down), blocked_by_budget, len(evicted), stateful, cpu, memory)
    return result


def _local_volumes(workload: Workload) -> Counter[str]:
    """Count, for each node, the bound volumes that no other node can use."""
    nodes_by_label: dict[tuple[str, str], list[Node]] = {}
    for node in workload.nodes if workload.by_claim else ():
        for label in (*node.metadata.labels.items(), ("metadata.name", node.name)):
            nodes_by_label.setdefault(label, []).append(node)
    found = Counter[str]()
    for volume in workload.by_claim.values():
        if volume.spec.nodes and not volume.zonal:
            rules = (rule for term in volume.spec.nodes.terms for rule in (*term.expressions, *term.fields))
            having = (nodes_by_label.get((rule.key, value), ()) for rule in rules for value in rule.values)
            users = {nodes[0].name for nodes in having if len(nodes) == 1 and volume.spec.nodes.selects(nodes[0])}
            found.update(users if len(users) == 1 else ())
    return found
