"""List the pods that the drains of a run have evicted, from the run's journal alone."""

from __future__ import annotations

from collections import defaultdict
from typing import TYPE_CHECKING, NamedTuple

from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.step import DrainStep

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.plans.pods import Leaving


class NodeEvictions(NamedTuple):
    """The ``pods`` that the plan had to evict from a node; unless it ``is_drained``, some may have stayed."""

    node: str
    pods: Sequence[Leaving]
    is_drained: bool


def by_node(run: Run) -> list[NodeEvictions]:
    """Return the pods of each node whose drain has begun."""
    pods_by_node = defaultdict(list)
    for pod in run.plan.pods if run.plan else ():
        if not pod.stays:
            pods_by_node[pod.node].append(pod)
    return [
        NodeEvictions(node, sorted(pods, key=lambda pod: pod.key), _has_drain(run.completed.get(node, ())))
        for node, pods in pods_by_node.items()
        if _has_drain(run.begun.get(node, ()))
    ]


def are_unknown(run: Run) -> bool:
    """Return whether ``run`` has drained a node, and its journal is the cluster's copy, which names no pods."""
    return run.is_copy and any(map(_has_drain, run.begun.values()))


def _has_drain(steps: Iterable[str]) -> bool:
    return any(step_matches(step, DrainStep) for step in steps)
