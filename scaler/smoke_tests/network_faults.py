"""Decide whether a failed smoke test of the network is the fault of the new node or of its peer."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.parallel import run_each
from scaler.clients.timeouts import scaled_int
from scaler.errors import ScalerError
from scaler.smoke_tests import checks, cluster_faults
from scaler.smoke_tests.checks import ShellCheck
from scaler.smoke_tests.old_peer import BETWEEN_NODES
from scaler.smoke_tests.peers import PEERS

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.smoke_tests.results import NodeResult, Result
    from scaler.smoke_tests.verification import Verification

_SERVICE = "service-answers"
# Each node holds two connections to the API server for each peer.
_AT_ONCE = 6
# If two nodes do not reach each other, a connection from each to the API's Service shows which node is faulty.
_REACHES_API = ShellCheck(
    "reaches-api",
    "node",
    lambda _: f"nc -w {scaled_int(3)} $KUBERNETES_SERVICE_HOST $KUBERNETES_SERVICE_PORT </dev/null",
)


def is_in_doubt(result: NodeResult) -> bool:
    """Return whether the node's checks that failed or did not run might pass with another peer."""
    open_checks = {
        each.check for each in result.checks if each.outcome in {"failed", "not run"}
    } - cluster_faults.CHECKS
    return bool(result.peers and open_checks) and open_checks <= {*BETWEEN_NODES, _SERVICE}


def recheck(verification: Verification, results: Sequence[NodeResult], peers: Sequence[str]) -> list[NodeResult]:
    """Return ``results`` after repeating the network checks of suspect nodes with several of ``peers``.

    A check between nodes stays failed only if the fault is attributed to the verified node.
    """
    by_node = {result.node: result for result in results}
    suspects = [result.node for result in results if is_in_doubt(result)]
    running = verification.start(list(by_node), peers, every_peer=True)
    old = [name for name in peers if name in running][: 2 * PEERS]
    new = sorted((name for name in by_node if name in running), key=suspects.__contains__)
    network = _Network(verification, old or new[: 2 * PEERS], new[:PEERS])
    judged = run_each(set(suspects) & set(new), lambda name: network.judge(by_node[name]), at_once=_AT_ONCE)
    by_node |= {name: result for name, result in judged.items() if not isinstance(result, ScalerError)}
    # The Service also forwards to the test pods on faulty nodes, so delete these pods before the next attempt.
    retry_service = [
        name for name in new if {x.check for x in by_node[name].failed} - cluster_faults.CHECKS == {_SERVICE}
    ]
    keep_pods_on = {*retry_service, *(peer for name in retry_service for peer in by_node[name].peers)}
    if retry_service and (others := [name for name in running if name not in keep_pods_on]):
        verification.delete_pods(others)
        for name, answer in run_each(
            retry_service, lambda name: verification.run_shell_check(_shell_check(_SERVICE), name, name)
        ).items():
            if not isinstance(answer, ScalerError):
                by_node[name] = by_node[name].with_checks([answer])
    return list(by_node.values())


class _Network:
    """Tests the connections between a suspect node and the ``partners``, to find the faulty end.

    A partner's network is known to work if the partner reaches another partner or one of the ``new`` nodes.
    """

    def __init__(self, verification: Verification, partners: Sequence[str], new: Sequence[str]) -> None:
        self._verification, self._partners, self._new = verification, partners, new

    def judge(self, result: NodeResult) -> NodeResult:
        """Repeat the node's checks with each partner; return ``result`` with the new outcomes.

        The checks pass if any partner is reached in both directions, and fail if the node is at fault. Otherwise they
        count as not run.
        """
        name, unusable = result.node, self._verification.unusable
        links = self._connect(name, self._partners)
        reached = next((peer for peer, link in links.items() if _passed(link)), "")
        if not links:
            # No check could run. If exec fails on the node itself, this call raises, and the node keeps its first
            # result.
            self._verification.run_shell_check(_shell_check("exec-answers"), name, name)
        if links and not reached and self._is_faulty(name, list(links)):
            return result.with_checks(next(iter(links.values())))
        for peer, link in links.items():
            if not _passed(link) and peer not in self._new:
                unusable[peer] = f"its pod network fails: {next(x.reason for x in link if x.outcome != 'passed')}"
        why = "no other node has a pod network that is known to work"
        result = result.with_checks(links[reached]) if reached else _without_peers(result, why)
        return result.model_copy(update={"peers": (reached,) if reached else ()})

    def _is_faulty(self, name: str, peers: Sequence[str]) -> bool:
        """Return whether the node ``name``, which reaches none of ``peers``, is itself at fault."""
        others = [each for each in dict.fromkeys([*peers, *self._new]) if each != name]

        def reaches_another_node(peer: str) -> bool:
            return any(map(_passed, self._connect(peer, others[others.index(peer) :]).values()))

        if True in run_each(peers, reaches_another_node).values():
            return True
        api = run_each(
            [name, *peers], lambda each: _passed([self._verification.run_shell_check(_REACHES_API, each, each)])
        )
        node_reaches_api, peer_reaches_api = api.pop(name) is True, True in api.values()
        # If only one end reaches the API, blame the other end. Otherwise blame the node only if it has a single peer:
        # several peers do not reach each other either, so they have a fault of their own.
        return peer_reaches_api if node_reaches_api != peer_reaches_api else len(peers) == 1

    def _connect(self, name: str, peers: Iterable[str]) -> dict[str, list[Result]]:
        """Test both directions between ``name`` and each peer; omit peers with which a check cannot run."""

        def test_both_directions(peer: str) -> list[Result]:
            found = run_each(
                BETWEEN_NODES, lambda check: self._verification.run_shell_check(_shell_check(check), name, peer)
            )
            return [each for each in found.values() if not isinstance(each, ScalerError)]

        links = run_each((peer for peer in peers if peer != name), test_both_directions)
        return {peer: x for peer, x in links.items() if isinstance(x, list) and len(x) == len(BETWEEN_NODES)}


def _without_peers(result: NodeResult, why: str) -> NodeResult:
    """Return ``result`` with the checks between nodes as not run."""
    update = {"outcome": "not run", "reason": why}
    return result.with_checks([each.model_copy(update=update) for each in result.checks if each.check in BETWEEN_NODES])


def _passed(results: Iterable[Result]) -> bool:
    return all(each.outcome == "passed" for each in results)


def _shell_check(name: str) -> ShellCheck:
    return next(each for each in checks.checks() if isinstance(each, ShellCheck) and each.name == name)
