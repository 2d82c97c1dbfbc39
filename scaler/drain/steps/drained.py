"""Read again whether a drained node may stop: it is still cordoned and empty, and the moved workloads still run.

The engine does that before each step with ``Tag.NEEDS_DRAIN``, and a cloud's steps before each request that
terminates a machine. A node that has changed is drained again.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from scaler.clients.kube import nodes, pods
from scaler.clients.parallel import run_each
from scaler.drain.steps import replacements
from scaler.drain.steps.stable_pods import STABLE_PODS
from scaler.errors import ScalerError
from scaler.model import traffic_signal
from scaler.model.drain import Drain
from scaler.model.plans.pods import may_stay_pending
from scaler.model.run_state import RunState
from scaler.model.scheduling import tolerates_cordon

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.kube import Kube
    from scaler.drain.steps.replacements import Controller
    from scaler.engine.context import RunContext
    from scaler.model.pods import Pod
    from scaler.model.state import Node

_AT_ONCE = 8


@dataclass
class LeftPods:
    """The ``uids`` of the pods that end with their node, and the controllers of the ``evicted`` ones."""

    uids: set[str] = field(default_factory=set)
    evicted: set[tuple[str, str]] = field(default_factory=set)
    was_uncordoned: bool = False

    def add_returned(self, kube: Kube, new: Iterable[Pod]) -> None:
        """Add those of the ``new`` pods that replace an evicted one, and that the cordon does not keep off the node."""
        back = [pod for pod in new if pod.owner and pod.controller_key in self.evicted]
        pinned = pods.pinned_controllers(kube, back) if back else frozenset()
        for pod in back:
            owner = pod.owner
            # An operator may bind its pods itself.
            skips_scheduler = owner and (owner.uid in pinned or (owner.is_custom and not self.was_uncordoned))
            if skips_scheduler or tolerates_cordon(pod):
                self.uids.add(pod.metadata.uid)


@dataclass(frozen=True)
class DrainResult:
    """The ``moved`` workloads of a node after its ``drains``, and the pods that are ``left``."""

    node_uid: str = ""
    moved: tuple[Controller, ...] = ()
    left: LeftPods = field(default_factory=LeftPods)
    drains: int = 0


# By node, for those that this run has drained.
DRAINED = RunState[dict[str, DrainResult]](lambda _: {})


def changes(context: RunContext, names: Iterable[str]) -> dict[str, str]:
    """Return why each of the nodes ``names`` that this run has drained needs another drain."""
    drained = [name for name in names if name in context[DRAINED]]
    reasons = run_each(drained, lambda name: _change(context, name), at_once=_AT_ONCE)
    return {name: why.message if isinstance(why, ScalerError) else why for name, why in reasons.items() if why}


def lost_marks(node: Node) -> str:
    """Return which of the marks of its drain someone has removed from ``node``; empty if none."""
    if not node.spec.unschedulable:
        return "it was uncordoned"
    return "it has lost its traffic signal" if traffic_signal.lacks_own_mark(node) else ""


def short_workloads(context: RunContext, moved: Sequence[Controller]) -> list[Controller]:
    """Return those of the ``moved`` workloads that have fewer stable pods than before the drain."""
    return replacements.incomplete(
        context.kube,
        moved,
        context.warn,
        allow_pending=(context.plan.drain or Drain()).allow_pending,
        may_stay_pending=may_stay_pending(context.plan.pods),
        counted=context[STABLE_PODS].without_unstable,
    )


def _change(context: RunContext, name: str) -> str:
    result = context[DRAINED][name]
    left = result.left
    if short := short_workloads(context, result.moved):
        return f"pods of {', '.join(f'{each.namespace}/{each.owner.name}' for each in short)} are not Ready"
    node_pods = pods.on_node(context.kube, name)
    for node in (each for each in nodes(context.kube, [name]) if each.metadata.uid == result.node_uid):
        if lost := lost_marks(node):
            return lost
        left.add_returned(context.kube, [pod for pod in node_pods if pod.metadata.uid not in left.uids])
        if new := [pod.key for pod in node_pods if pod.is_evicted_by_drain and pod.metadata.uid not in left.uids]:
            return f"it has new pods: {', '.join(new)}"
        if node_pods and context.kube.outages.catch_up_seconds():
            return "the API was down"
    return ""
