"""Count the checks between nodes only if they ran against a node that was in the cluster before."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.smoke_tests import checks

if TYPE_CHECKING:
    from scaler.smoke_tests.results import NodeResult

BETWEEN_NODES = ("reached-from-old-node", "reaches-old-node")


def require_old_peer(result: NodeResult, old_nodes: set[str], why: str) -> NodeResult:
    """Return ``result``; if none of the ``old_nodes`` was a peer, the checks between nodes count as not run.

    New nodes that reach each other may still be cut off from the cluster. The first nodes of a cluster need no peer.
    """
    if not old_nodes or old_nodes.intersection(result.peers):
        return result
    unverified = []
    for check in result.checks:
        lacked_peer = check.outcome == "not there" and check.reason == checks.NO_OTHER_NODE.reason
        passed_with_new_node = check.outcome == "passed" and check.check in BETWEEN_NODES
        if lacked_peer or passed_with_new_node:
            unverified.append(check.model_copy(update={"outcome": "not run", "reason": why}))
    return result.with_checks(unverified)
