"""Predict where required topology spread constraints let the replacements of evicted pods run.

A cordoned Node still counts as a domain. Once it is empty, it holds the minimum at 0 until the Node is deleted.
"""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from scaler.model import scheduling

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.pods import Pod, Spread
    from scaler.model.state import Node
    from scaler.model.workload import Workload


class SpreadForecast(NamedTuple):
    """The ``nodes`` that take one replacement each, in order; the first ``at_once`` do so during the drain.

    ``fewest_choices`` are the nodes that accept the replacement which has the fewest. With ``fits_beside``, one more
    pod is accepted while all the old pods run.
    """

    nodes: list[str]
    at_once: int
    fewest_choices: list[str]
    fits_beside: bool


class _Domains:
    """The number of matching pods in each domain of one constraint."""

    def __init__(self, workload: Workload, pod: Pod, rule: Spread, nodes: Sequence[Node]) -> None:
        self._rule = rule
        self._domain_of = {node.name: node.metadata.labels[rule.topology] for node in nodes}
        self._counts = dict.fromkeys(self._domain_of.values(), 0)
        selector = rule.selector_for(pod)
        self._weight = int(bool(selector and selector.selects(pod.metadata.labels)))
        matching = workload.selected(pod.metadata.namespace, selector) if selector else ()
        self._pods_on = Counter(other.spec.node for other in matching if other.spec.node in self._domain_of)
        for name, count in self._pods_on.items():
            self._counts[self._domain_of[name]] += count

    def empty(self, name: str) -> None:
        """Evict the matching pods of the node ``name``."""
        if name in self._domain_of:
            self._counts[self._domain_of[name]] -= self._pods_on.pop(name, 0)

    def delete(self, names: Collection[str]) -> None:
        """Delete the empty nodes ``names``, and the domains that have no other node."""
        self._domain_of = {name: domain for name, domain in self._domain_of.items() if name not in names}
        self._counts = {domain: self._counts[domain] for domain in self._domain_of.values()}

    def place(self, name: str) -> None:
        """Count a replacement on the node ``name``."""
        self._counts[self._domain_of[name]] += self._weight

    def accepting(self, names: Sequence[str]) -> list[str]:
        """Return those of the nodes ``names`` on which one more pod keeps the skew within its limit."""
        least = min(self._counts.values()) if len(self._counts) >= max(self._rule.min_domains, 1) else 0
        most = least + self._rule.max_skew - self._weight
        return [name for name in names if self._counts[self._domain_of[name]] <= most]


def predict(
    workload: Workload, replicas: Sequence[Pod], capacity: Mapping[str, int], leaving: Collection[str], *, deleted: bool
) -> SpreadForecast:
    """Place the replacements of equal ``replicas`` on nodes with ``capacity``; ``workload`` must have all pods.

    The ``leaving`` nodes are ``deleted`` after the drain, or else return.
    """
    pod = replicas[0]
    rules = pod.spec.required_spread
    labelled = [node for node in workload.nodes if all(rule.topology in node.metadata.labels for rule in rules)]
    constraints = [_Domains(workload, pod, rule, _counted_nodes(pod, rule, labelled, leaving)) for rule in rules]
    room = dict(capacity)
    placed: list[str] = []
    choices: list[list[str]] = []

    def accepting() -> list[str]:
        names = [name for name, count in room.items() if count]
        for domains in constraints:
            names = domains.accepting(names)
        return names

    def place_rest() -> None:
        while len(placed) < len(replicas) and (names := accepting()):
            name = max(names, key=room.__getitem__)
            choices.append(names)
            placed.append(name)
            room[name] -= 1
            for domains in constraints:
                domains.place(name)

    fits_beside = bool(accepting())
    for domains in constraints:
        for name in leaving:
            domains.empty(name)
    place_rest()
    at_once = len(placed)
    if deleted:
        for domains in constraints:
            domains.delete(leaving)
        place_rest()
    return SpreadForecast(placed, at_once, min(choices, key=len, default=[]), fits_beside)


def _counted_nodes(pod: Pod, rule: Spread, nodes: Sequence[Node], cordoned: Collection[str]) -> Sequence[Node]:
    """Return the nodes that count for the skew, whether or not they take pods."""
    if rule.affinity_policy == "Honor" and (pod.spec.node_selector or pod.spec.affinity.nodes):
        nodes = [node for node in nodes if scheduling.selects(pod, node)]
    if rule.taints_policy == "Honor":
        nodes = [node for node in nodes if all(scheduling.tolerates(pod, taint) for taint in node.spec.taints)]
        nodes = [node for node in nodes if node.name not in cordoned or scheduling.tolerates_cordon(pod)]
    return nodes
