"""Find a remaining node for the replacement of each evicted pod, or the reason why no node fits."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING, NamedTuple

from scaler.model.resources import ANTI_AFFINITY, HOST_PORT, Room, quantity
from scaler.plan.drain import packing, scheduling

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.model.pods import Pod
    from scaler.model.resources import Resources
    from scaler.model.state import Node
    from scaler.model.workload import Workload

_MAX_LISTED = 3


class PodPlacement(NamedTuple):
    """The predicted placement of a pod: a ``node`` with room, or the reason why no node fits.

    ``tight`` means that the pod is not sure to fit, since other evicted pods may take the room first.
    """

    node: str = ""
    why_pending: str = ""
    tight: bool = False


def place_pods(workload: Workload, pods: Sequence[Pod], staying: Sequence[Node]) -> dict[str, PodPlacement]:
    """Return each pod's placement by NAMESPACE/NAME; ``workload`` must have the pods of the ``staying`` nodes."""
    alike: dict[str, list[Pod]] = {}
    for pod in pods:
        spec, volumes = pod.spec, [workload.by_claim.get(claim) for claim in pod.claims]
        rules = (spec.node_selector, spec.affinity, spec.tolerations, [each and each.spec.nodes for each in volumes])
        repelled_by = [(other.namespace, other.term) for other in scheduling.anti_affinities_against(workload, pod)]
        constraints = (pod.metadata.namespace, scheduling.requests(workload, pod), rules, repelled_by)
        alike.setdefault(repr(constraints), []).append(pod)
    groups = []
    for same in alike.values():
        rule, requests = scheduling.PodRules(workload, same[0], staying), scheduling.requests(workload, same[0])
        nodes = (node.name for node in staying if workload.free(node).holds(requests) and not rule.rejection(node))
        groups.append((packing.PodGroup(tuple(pod.key for pod in same), requests, (*islice(nodes, len(pods)),)), rule))
    possible = [group for group, _ in groups if group.nodes]
    free = {name: workload.free(workload.by_name[name]) for name in {n for group in possible for n in group.nodes}}
    packed = packing.pack(possible, free)
    left = {name: Room(room) for name, room in free.items()}
    for group in possible:
        for key in group.pods:
            if key in packed.nodes:
                left[packed.nodes[key]].add(group.requests, -1)
    result: dict[str, PodPlacement] = {}
    for group, rule in groups:
        tight = bool(group.nodes) and not packing.is_certain(group, possible, free)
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
    return result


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
