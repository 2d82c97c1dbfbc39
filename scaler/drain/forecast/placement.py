"""Find a remaining node for the replacement of each evicted pod, or the reason why no node fits."""

from __future__ import annotations

from itertools import islice, tee
from typing import TYPE_CHECKING, NamedTuple

from scaler.drain.forecast import packing, spread
from scaler.model import scheduling
from scaler.model.pods import HOSTNAME
from scaler.model.resources import ANTI_AFFINITY, HOST_PORT, Room, quantity

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.model.pods import Pod
    from scaler.model.resources import Resources
    from scaler.model.state import Node
    from scaler.model.workload import Workload

_MAX_LISTED = 3


class PodPlacement(NamedTuple):
    """The predicted placement of a pod: a ``node`` with room, or the reason why no node fits.

    ``tight`` means that the pod is not sure to fit, since other evicted pods may take the room first. A ``deferred``
    pod is scheduled only when its old node is deleted, or returns. ``why_not_beside`` is why it is scheduled only after
    the old pod's eviction.
    """

    node: str = ""
    why_pending: str = ""
    tight: bool = False
    deferred: bool = False
    why_not_beside: str = ""


def place_pods(
    workload: Workload, pods: Sequence[Pod], leaving: Collection[str], *, nodes_return: bool = False
) -> dict[str, PodPlacement]:
    """Return each pod's placement by NAMESPACE/NAME, on the nodes whose pods were read, except the ``leaving`` ones."""
    staying = [node for node in workload.nodes if node.name not in leaving and node.name in workload.pods]
    staying_names = {node.name for node in staying}
    candidates = _Candidates(workload, staying)
    groups = []
    for same in _group_alike(workload, pods):
        rule, requests = scheduling.PodRules(workload, same[0], staying_names), scheduling.requests(workload, same[0])
        nodes = (node.name for node in candidates.for_pod(same[0], requests) if not rule.is_repelled_by(node))
        # A spread constraint may need any of the nodes.
        most = None if same[0].spec.required_spread else len(pods)
        groups.append((packing.PodGroup(tuple(pod.key for pod in same), requests, (*islice(nodes, most),)), rule, same))
    possible = [group for group, _, _ in groups if group.nodes]
    free = {name: workload.free(workload.by_name[name]) for name in {n for group in possible for n in group.nodes}}
    packed = packing.pack(possible, free)
    left = {name: Room(room) for name, room in free.items()}
    for group in possible:
        for key in group.pods:
            if key in packed.nodes:
                left[packed.nodes[key]].add(group.requests, -1)
    rivals = packing.Rivals(possible, free)
    result: dict[str, PodPlacement] = {}
    for group, rule, same in groups:
        tight = bool(group.nodes) and not rivals.leave_room(group)
        missing = [key for key in group.pods if key not in packed.nodes]
        result |= {key: PodPlacement(packed.nodes.get(key, ""), tight=tight) for key in group.pods}
        if missing and (packed.impossible or not group.nodes):
            rooms = left if group.nodes else {}
            reasons = {
                node.name: rule.rejection(node)
                or _describe_shortage(group.requests, rooms.get(node.name) or workload.free(node))
                for node in staying
            }
            result |= dict.fromkeys(missing, PodPlacement(why_pending=_summary(reasons)))
        for replicas in _spread_replicas(pod for pod in same if not result[pod.key].why_pending):
            if not workload.has_all_pods:
                result |= {pod.key: result[pod.key]._replace(tight=True) for pod in replicas}
                continue
            capacity = {name: free[name].holds(group.requests) for name in group.nodes}
            predicted = spread.predict(workload, replicas, capacity, leaving, deleted=not nodes_return)
            narrowest = group._replace(nodes=tuple(predicted.fewest_choices))
            # The prediction has counted the room that the replicas take from each other.
            is_tight = tight or bool(narrowest.nodes and not rivals.leave_room(narrowest, counted=len(replicas)))
            result |= _with_spread(workload, replicas, predicted, tight=is_tight, nodes_return=nodes_return)
        if _is_kept_away_by_old_pod(workload, same[0], group.nodes):
            why = "its pod anti-affinity allows a second pod on no other node"
            result |= {key: result[key]._replace(why_not_beside=why) for key in group.pods}
    return result


class _Candidates:
    """The nodes that accept a pod and have room for it, apart from anti-affinity; equal pods share the result."""

    def __init__(self, workload: Workload, staying: Sequence[Node]) -> None:
        self._workload, self._staying = workload, staying
        self._found: dict[str, Iterator[Node]] = {}

    def for_pod(self, pod: Pod, requests: Resources) -> Iterator[Node]:
        """Yield the nodes for ``pod``, which has ``requests``."""
        real = {name: value for name, value in requests.items() if not name.startswith(ANTI_AFFINITY)}
        key = repr((real, _node_rules(self._workload, pod)))
        if key not in self._found:
            rules, free = scheduling.PodRules(self._workload, pod, staying=()), self._workload.free
            self._found[key] = (node for node in self._staying if free(node).holds(real) and not rules.rejection(node))
        self._found[key], nodes = tee(self._found[key])
        return nodes


def _node_rules(workload: Workload, pod: Pod) -> object:
    """Return all that decides which nodes accept ``pod``, whatever runs there."""
    spec = pod.spec
    volumes = [workload.by_claim[claim].spec.nodes for claim in pod.claims if claim in workload.by_claim]
    return (
        spec.node_selector,
        spec.affinity.nodes,
        spec.tolerations,
        volumes,
        [rule.topology for rule in spec.required_spread],
    )


def _group_alike(workload: Workload, pods: Sequence[Pod]) -> list[list[Pod]]:
    """Group the pods that need the same resources, and that the same nodes accept."""
    alike: dict[str, list[Pod]] = {}
    for pod in pods:
        repels = [(pod.metadata.namespace, term) for term in pod.spec.affinity.apart]
        repelled_by = [(other.namespace, other.term) for other in scheduling.anti_affinities_against(workload, pod)]
        constraints = (scheduling.requests(workload, pod), _node_rules(workload, pod), repels, repelled_by)
        alike.setdefault(repr(constraints), []).append(pod)
    return list(alike.values())


def _spread_replicas(pods: Iterable[Pod]) -> list[list[Pod]]:
    """Group the pods that have the same required topology spread constraints."""
    replicas: dict[str, list[Pod]] = {}
    for pod in pods:
        if rules := pod.spec.required_spread:
            constraints = [(rule, rule.selector_for(pod)) for rule in rules]
            replicas.setdefault(repr((pod.metadata.namespace, constraints)), []).append(pod)
    return list(replicas.values())


def _with_spread(
    workload: Workload, replicas: Sequence[Pod], predicted: spread.SpreadForecast, *, tight: bool, nodes_return: bool
) -> dict[str, PodPlacement]:
    beside = "" if predicted.fits_beside else "its topology spread constraint allows a second pod on no other node"
    result = {}
    for number, pod in enumerate(replicas):
        if number < len(predicted.nodes):
            deferred = number >= predicted.at_once
            result[pod.key] = PodPlacement(predicted.nodes[number], "", tight, deferred, beside)
        elif nodes_return and not scheduling.return_hint(pod, workload.by_name[pod.spec.node]):
            result[pod.key] = PodPlacement(deferred=True)
        else:
            result[pod.key] = PodPlacement(why_pending="its topology spread constraint allows no node that has room")
    return result


def _is_kept_away_by_old_pod(workload: Workload, pod: Pod, names: Collection[str]) -> bool:
    """Return whether the anti-affinity of ``pod`` to itself rules out all the nodes ``names``, as in a single zone."""
    if all(term.topology == HOSTNAME for term in pod.spec.affinity.apart):
        return False
    rules = scheduling.PodRules(workload, pod, [pod.spec.node])
    return all(rules.is_repelled_by(workload.by_name[name]) for name in names)


def _describe_shortage(requests: Resources, room: Room) -> str:
    name = next(name for name, value in requests.items() if room[name] < value)
    if name.startswith(ANTI_AFFINITY):
        return "ruled out by pod anti-affinity"
    if name.startswith(HOST_PORT):
        return f"{name} is in use"
    return "too many pods" if name == "pods" else f"less than {quantity(name, requests[name])} {name} is left"


def _summary(reasons: Mapping[str, str]) -> str:
    """Return one line that groups the nodes by their reason, and names the first few nodes of each group."""
    nodes: dict[str, list[str]] = {}
    for name, reason in reasons.items():
        nodes.setdefault(reason, []).append(name)
    parts = []
    for reason, names in nodes.items():
        more = f" and {len(names) - _MAX_LISTED} more" if len(names) > _MAX_LISTED else ""
        parts.append(f"{', '.join(names[:_MAX_LISTED])}{more}: {reason}")
    return "; ".join(parts) or "no node stays"
