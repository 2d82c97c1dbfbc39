"""Find out which nodes accept a pod, by the scheduler's rules that do not depend on the free resources of a node."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.pods import HOSTNAME
from scaler.model.resources import ANTI_AFFINITY, HOST_PORT, ONE, Resources
from scaler.model.state import Taint

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable

    from scaler.model.pods import Pod, PodTerm, Toleration
    from scaler.model.state import Node
    from scaler.model.workload import AntiAffinity, Workload

_CORDONED = Taint(key="node.kubernetes.io/unschedulable", effect="NoSchedule")


class PodRules:
    """The scheduling constraints of one pod, in a cluster that has only the nodes called ``staying``."""

    def __init__(self, workload: Workload, pod: Pod, staying: Collection[str]) -> None:
        self._pod = pod
        self._spread_labels = [rule.topology for rule in pod.spec.required_spread]
        self._volumes = [workload.by_claim[claim] for claim in pod.claims if claim in workload.by_claim]
        # The nodes with pods that this pod avoids, each with the label of the domain that they rule out.
        occupied = {
            (term.topology, name) for term in pod.spec.affinity.apart for name in _nodes_with(workload, term, pod)
        }
        # The scheduler also follows the anti-affinity of the pods that are there already.
        occupied |= {
            (rule.term.topology, name) for rule in anti_affinities_against(workload, pod) for name in rule.nodes
        }
        self._forbidden_domains = {
            (label, workload.by_name[name].metadata.labels[label])
            for label, name in occupied
            if name in staying and label in workload.by_name[name].metadata.labels
        }

    def rejection(self, node: Node) -> str:
        """Return why the scheduler does not place the pod on ``node``; empty if it may."""
        taint = next((each for each in node.spec.taints if not tolerates(self._pod, each)), None)
        volume = next((each for each in self._volumes if each.spec.nodes and not each.spec.nodes.selects(node)), None)
        selector = _unmatched_selector(self._pod, node)
        missing_label = next((key for key in self._spread_labels if key not in node.metadata.labels), "")
        reasons = (
            (not node.ready, "not Ready"),
            (node.spec.unschedulable and not tolerates_cordon(self._pod), "cordoned"),
            (taint, f"taint {taint and taint.key}"),
            (selector, f"ruled out by {selector}"),
            (missing_label, f"no label {missing_label}, which its topology spread constraint needs"),
            (volume, f"ruled out by the node affinity of volume {volume and volume.metadata.name}"),
            (self.is_repelled_by(node), "ruled out by pod anti-affinity"),
        )
        return next((reason for applies, reason in reasons if applies), "")

    def is_repelled_by(self, node: Node) -> bool:
        """Return whether pod anti-affinity rules out ``node``."""
        return not self._forbidden_domains.isdisjoint(node.metadata.labels.items())


def anti_affinities_against(workload: Workload, pod: Pod) -> list[AntiAffinity]:
    """Return the anti-affinity terms of the workload's pods that select ``pod``."""
    candidates = workload.anti_affinities_for(pod)
    return [rule for rule in candidates if _selects(rule.term, rule.namespace, pod)]


def _nodes_with(workload: Workload, term: PodTerm, pod: Pod) -> set[str]:
    """Return the nodes that run a pod which the anti-affinity ``term`` of ``pod`` selects."""
    others: Iterable[Pod] = (other for pods in workload.pods.values() for other in pods)
    if term.selector and term.namespace_selector is None:
        namespaces = term.namespaces or (pod.metadata.namespace,)
        others = (other for namespace in namespaces for other in workload.selected(namespace, term.selector))
    return {other.spec.node for other in others if _repels(term, pod, other)}


def requests(workload: Workload, pod: Pod) -> Resources:
    """Return the resources that ``pod`` needs on another node.

    A resource that the pod's current node does not report is left out, since the scheduler does not manage it.
    Anti-affinity between replicas is modelled as a request for an artificial resource of which each node has one unit.
    """
    reported = {"pods", *workload.by_name[pod.spec.node].status.allocatable}
    needs = {name: value for name, value in pod.requests.items() if name in reported or name.startswith(HOST_PORT)}
    for term in pod.spec.affinity.apart:
        if term.topology == HOSTNAME and _repels(term, pod, pod):
            needs[f"{ANTI_AFFINITY}{pod.metadata.namespace} {term!r}"] = ONE
    return Resources(needs)


def unevaluated_constraint(pod: Pod) -> str:
    """Return the name of a scheduling constraint of ``pod`` that scaler does not evaluate fully; empty if none."""
    spec = pod.spec
    rules = (
        (spec.affinity.near, "pod affinity"),
        (any(t.topology != HOSTNAME or t.namespace_selector for t in spec.affinity.apart), "pod anti-affinity"),
        (spec.devices, "resource claim"),
    )
    return next((rule for applies, rule in rules if applies), "")


def selects(pod: Pod, node: Node) -> bool:
    """Return whether the node selector and the node affinity of ``pod`` accept ``node``."""
    return not _unmatched_selector(pod, node)


def _unmatched_selector(pod: Pod, node: Node) -> str:
    """Return which of the node selector and the node affinity of ``pod`` rules out ``node``; empty if neither does."""
    if not pod.spec.node_selector.items() <= node.metadata.labels.items():
        return "the node selector"
    affinity = pod.spec.affinity.nodes
    return "node affinity" if affinity and not affinity.selects(node) else ""


def attracts_replicas(pod: Pod) -> bool:
    """Return whether the pod affinity of ``pod`` requires its replicas to run near each other."""
    return any(_selects(term, pod.metadata.namespace, pod) for term in pod.spec.affinity.near)


def tolerates_cordon(pod: Pod) -> bool:
    """Return whether the scheduler places ``pod`` on cordoned nodes too."""
    return tolerates(pod, _CORDONED)


def return_hint(pod: Pod, node: Node) -> str:
    """Return the operator's steps that let ``pod`` run on ``node`` again after a reboot; empty if none are needed."""
    name, spec, steps = node.name, pod.spec, []
    if node.spec.unschedulable and not tolerates_cordon(pod):
        steps.append(f"{name} is cordoned: scaler kubectl -- uncordon {name}")
    # Kubernetes removes its own taints when the node is healthy.
    for taint in node.spec.taints:
        if not (tolerates(pod, taint) or taint.key.startswith("node.kubernetes.io/")):
            steps += [f"{name} is tainted: scaler kubectl -- taint node {name} {taint.key}:{taint.effect}-"]
    for key, value in sorted(spec.node_selector.items() - node.metadata.labels.items()):
        steps.append(f"{name} lacks a label: scaler kubectl -- label node {name} {key}={value} --overwrite")
    if spec.affinity.nodes and not spec.affinity.nodes.selects(node):
        steps.append(f"give {name} the labels that the node affinity of {pod.key} requires")
    return "; ".join(steps)


def tolerates(pod: Pod, taint: Taint) -> bool:
    """Return whether the scheduler places ``pod`` on nodes with ``taint`` too."""
    return taint.effect == "PreferNoSchedule" or any(_tolerates(each, taint) for each in pod.spec.tolerations)


def is_evicted_by(pod: Pod, taint: Taint) -> bool:
    """Return whether Kubernetes deletes ``pod``, at once or after a time, when its node gets ``taint``."""
    if taint.effect != "NoExecute":
        return False
    # The first toleration that matches decides.
    for toleration in pod.spec.tolerations:
        if _tolerates(toleration, taint):
            return toleration.seconds is not None
    return True


def _tolerates(toleration: Toleration, taint: Taint) -> bool:
    same = toleration.operator == "Exists" or toleration.value == taint.value
    return toleration.key in {"", taint.key} and toleration.effect in {"", taint.effect} and same


def _repels(term: PodTerm, pod: Pod, other: Pod) -> bool:
    """Return whether the anti-affinity ``term`` of ``pod`` is known to select ``other``."""
    if other.finished or other.metadata.deleted:
        return False
    return _selects(term, pod.metadata.namespace, other)


def _selects(term: PodTerm, term_namespace: str, pod: Pod) -> bool:
    """Return whether ``term``, which a pod in ``term_namespace`` has, is known to select ``pod``."""
    if term.selector is None:
        return False
    namespace = pod.metadata.namespace
    if term.namespace_selector is None:
        within = namespace in (term.namespaces or (term_namespace,))
    else:
        all_namespaces = not (term.namespace_selector.labels or term.namespace_selector.expressions)
        within = all_namespaces or namespace in term.namespaces
    return within and term.selector.selects(pod.metadata.labels)
