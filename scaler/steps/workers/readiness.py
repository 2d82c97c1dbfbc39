"""Watch the Nodes of a join, and verify that they stay Ready; the smoke tests run during that time."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING

from scaler.gateways.kube import resources
from scaler.gateways.kube.watch import Watcher
from scaler.gateways.timeouts import limit_text
from scaler.model.pods import HOSTNAME
from scaler.model.run_state import RunState
from scaler.model.state import Node

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.steps.base import Failures, StepContext

WAIT_SECONDS = 120.0
STABLE_SECONDS = 2.0
# When each Node was first seen to be Ready (monotonic, seconds), and the time of that transition.
_READY_SINCE = RunState[dict[str, tuple[float, datetime | None]]](lambda _: {})


def watched_nodes(watcher: Watcher, names: Sequence[str]) -> dict[str, Node]:
    """Return those of the Nodes called ``names`` that exist, by name."""
    found = watcher.get(resources.NODES, names, labels=f"{HOSTNAME} in ({','.join(names)})")
    return {node.name: node for node in map(Node.model_validate, found)}


def observe(context: StepContext, name: str, node: Node | None) -> float:
    """Record the state of a Node; return for how many seconds it has been Ready without an interruption."""
    if node is None or not node.ready:
        context[_READY_SINCE].pop(name, None)
        return 0.0
    now = context.clock.monotonic()
    # The time of the transition also shows an interruption between two observations.
    if name not in context[_READY_SINCE] or context[_READY_SINCE][name][1] != node.ready_changed:
        context[_READY_SINCE][name] = now, node.ready_changed
    return now - context[_READY_SINCE][name][0]


def wait_until_stable(context: StepContext, names: Sequence[str]) -> Failures:
    """Wait until each Node has been Ready for some seconds since it was first seen to be; return those that are not."""
    watcher, unstable = Watcher(context.kube, context.clock), dict.fromkeys(names, "it is not Ready")

    def pending() -> Failures:
        found = watched_nodes(watcher, names)
        for name in list(unstable):
            node = found.get(name)
            if observe(context, name, node) >= STABLE_SECONDS:
                del unstable[name]
            elif node is None or not node.ready:
                unstable[name] = node.why_not_ready if node else "its Node is deleted"
        return unstable

    left = watcher.wait_while(pending, timeout=WAIT_SECONDS, every=0.1) if names else {}
    return {name: f"it does not stay Ready within {limit_text(WAIT_SECONDS)}: {why}" for name, why in left.items()}
