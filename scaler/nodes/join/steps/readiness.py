"""Watch the Nodes of a join, and verify that they stay Ready; the smoke tests run during that time."""

from __future__ import annotations

from datetime import datetime
from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.clients.kube.watch import Watcher
from scaler.clients.timeouts import limit_text
from scaler.model.pods import HOSTNAME
from scaler.model.run_state import RunState
from scaler.model.state import Node

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.plans.step import Failures

WAIT_SECONDS = 120.0
STABLE_SECONDS = 2.0
# When each Node was first seen to be Ready (monotonic, seconds), and the time of that transition.
_READY_SINCE = RunState[dict[str, tuple[float, datetime | None]]](lambda _: {})


def watched_nodes(watcher: Watcher, names: Sequence[str]) -> dict[str, Node]:
    """Return the existing Nodes among ``names``, by name."""
    # The watcher uses the label selector if there are too many names to watch each Node separately.
    selector = f"{HOSTNAME} in ({','.join(names)})"
    nodes = [Node.model_validate(body) for body in watcher.get(resources.NODES, names, labels=selector)]
    return {node.name: node for node in nodes}


def record_readiness(context: StepContext, name: str, node: Node | None) -> float:
    """Record the state of a Node; return for how many seconds it has been Ready without an interruption."""
    if node is None or not node.ready:
        context[_READY_SINCE].pop(name, None)
        return 0.0
    now = context.clock.monotonic()
    last_transition_time = node.ready_changed
    ready_since = now
    if name in context[_READY_SINCE]:
        recorded_ready_since, recorded_transition_time = context[_READY_SINCE][name]
        # A new transition time would mean that the Node was not Ready at some time between two observations.
        if recorded_transition_time == last_transition_time:
            ready_since = recorded_ready_since
    context[_READY_SINCE][name] = (ready_since, last_transition_time)
    return now - ready_since


def wait_until_stable(context: StepContext, names: Sequence[str]) -> Failures:
    """Wait until each Node has been Ready for STABLE_SECONDS without an interruption; return the failures."""
    if not names:
        return {}
    watcher = Watcher(context.kube, context.clock)
    reason_by_unstable_node = dict.fromkeys(names, "it is not Ready")

    def poll_unstable_nodes() -> Failures:
        """Read the Nodes again; return the ones that are not stable yet, with the reasons."""
        node_by_name = watched_nodes(watcher, names)
        for name in list(reason_by_unstable_node):
            node = node_by_name.get(name)
            seconds_ready = record_readiness(context, name, node)
            if seconds_ready >= STABLE_SECONDS:
                del reason_by_unstable_node[name]
            elif node is None:
                reason_by_unstable_node[name] = "its Node is deleted"
            elif not node.ready:
                reason_by_unstable_node[name] = node.why_not_ready
        return reason_by_unstable_node

    reasons = watcher.wait_while(poll_unstable_nodes, timeout=WAIT_SECONDS, every=0.1)
    return {name: f"it does not stay Ready within {limit_text(WAIT_SECONDS)}: {why}" for name, why in reasons.items()}
