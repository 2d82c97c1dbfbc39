"""Decide whether a failed smoke test of DNS, the second IP family or an address is the fault of the node.

A cluster can run while one of these is broken, so such a check fails a node only if other nodes pass it.
"""

from __future__ import annotations

from itertools import combinations
from typing import TYPE_CHECKING

from scaler.clients.parallel import Threads
from scaler.errors import ScalerError
from scaler.smoke_tests.checks import dual_stack
from scaler.smoke_tests.checks.addresses import REACHES_ADDRESSES, check_of
from scaler.smoke_tests.checks.services import DNS_ANSWERS
from scaler.smoke_tests.peers import PEERS

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.model.state import Node
    from scaler.smoke_tests.checks import ShellCheck
    from scaler.smoke_tests.results import NodeResult, Result
    from scaler.smoke_tests.verification import Verification

CHECKS = frozenset(check.name for check in (DNS_ANSWERS, REACHES_ADDRESSES, *dual_stack.CHECKS))
_BETWEEN_NODES = (dual_stack.REACHED, dual_stack.REACHES)
# Each check holds a connection to the API server.
_AT_ONCE = 48


def recheck(
    verification: Verification, results: Sequence[NodeResult], old: Sequence[Node], addresses: Sequence[str]
) -> list[NodeResult]:
    """Return ``results`` after repeating the failed CHECKS, which also run on ``old`` nodes for comparison.

    A check that other nodes fail too becomes ``not run``. A node that has failed any other check is not tested again.
    """
    by_node = {result.node: result for result in results}
    suspects = [each.node for each in results if each.failed and all(x.check in CHECKS for x in each.failed)]
    if not suspects:
        return list(results)
    healthy = [result.node for result in results if not result.failed][:PEERS]
    others = [node.name for node in old[: 2 * PEERS]]
    running = verification.start([*suspects, *healthy], others, every_peer=True)
    witnesses = [name for name in (*others, *healthy) if name in running]
    comparison = _Comparison(verification, {name: by_node[name] for name in suspects})
    comparison.judge_dns(witnesses)
    comparison.judge_addresses(witnesses, addresses)
    dual = [name for name in witnesses if running[name].second_ip][: PEERS + 1]
    comparison.judge_second_family(dual, {node.name for node in old if _is_dual_stack(node)})
    return list((by_node | comparison.results).values())


class _Comparison:
    """Compares suspect nodes with witnesses, and updates the suspects' ``results``.

    A suspect has failed only checks in CHECKS. A witness is another node that runs a test pod.
    """

    def __init__(self, verification: Verification, results: dict[str, NodeResult]) -> None:
        self._verification, self.results = verification, results

    def judge_dns(self, witnesses: Sequence[str]) -> None:
        """Repeat the DNS check; a second failure counts only if at least half of the witnesses pass."""
        if names := self._nodes_failing(DNS_ANSWERS):
            passed = self._run((DNS_ANSWERS, name, name) for name in (*witnesses, *names))
            # A single passing witness is not enough: a DNS pod on a node with a broken network still answers its own
            # node.
            working = sum((DNS_ANSWERS, name) in passed for name in witnesses)
            self._update_results(DNS_ANSWERS, passed, passes_elsewhere=working > 0 and 2 * working >= len(witnesses))

    def judge_addresses(self, witnesses: Sequence[str], addresses: Sequence[str]) -> None:
        """Try each address again; a second failure counts only if another node reaches that address."""
        names = self._nodes_failing(REACHES_ADDRESSES)
        if not names:
            return
        checks = {address: check_of(address) for address in addresses}
        passed = self._run((check, name, name) for check in checks.values() for name in (*witnesses, *names))
        reached_by = dict(reversed(passed.keys()))
        for name in names:
            result = next(each for each in self.results[name].failed if each.check == REACHES_ADDRESSES.name)
            missed = {
                address: reached_by.get(check) for address, check in checks.items() if (check, name) not in passed
            }
            if own := [f"a pod on {other} reaches {address}" for address, other in missed.items() if other]:
                update = {
                    "reason": f"{result.reason}, but {', '.join(own)}: check firewalls and allow-lists for {name}"
                }
            elif missed:
                update = {"outcome": "not run", "reason": f"{result.reason}, and no other node connects either"}
            else:
                update = {"outcome": "passed", "reason": ""}
            self.results[name] = self.results[name].with_checks([result.model_copy(update=update)])

    def judge_second_family(self, witnesses: Sequence[str], dual_stack_nodes: set[str]) -> None:
        """Decide whether the second IP family fails only on the suspects: between pods, then through the Service."""
        service = dual_stack.SERVICE
        repeated = [(x, name, peer) for x in _BETWEEN_NODES for name in self._nodes_failing(x) for peer in witnesses]
        if len(witnesses) == 1:
            evidence = [(service, witnesses[0], witnesses[0])]
        else:
            evidence = [(dual_stack.REACHES, *pair) for pair in combinations(witnesses, 2)]
        passed = self._run([*evidence, *repeated] if repeated else [])
        passes_elsewhere = any(name in witnesses for _, name in passed) or (
            len(witnesses) == 1 and witnesses[0] in dual_stack_nodes
        )
        cut_off = {name for x in _BETWEEN_NODES for name in self._nodes_failing(x) if (x, name) not in passed}
        for check in _BETWEEN_NODES:
            self._update_results(check, passed, passes_elsewhere=passes_elsewhere)
        if names := [name for name in self._nodes_failing(service) if name not in cut_off]:
            # The Service also forwards to the test pods on faulty nodes, so delete these pods before the next attempt.
            self._verification.delete_pods(sorted(cut_off))
            passed = self._run((service, name, name) for name in (*witnesses, *names))
            passes_elsewhere = any(name in witnesses for _, name in passed)
        self._update_results(service, passed, passes_elsewhere=passes_elsewhere)

    def _nodes_failing(self, check: ShellCheck) -> list[str]:
        return [name for name, result in self.results.items() if any(x.check == check.name for x in result.failed)]

    def _run(self, runs: Iterable[tuple[ShellCheck, str, str]]) -> dict[tuple[ShellCheck, str], Result]:
        """Run each (check, node, peer) in parallel; return the results that passed, by check and node."""

        def run(check: ShellCheck, name: str, peer: str) -> Result | None:
            try:
                return self._verification.run_shell_check(check, name, peer)
            except ScalerError:
                return None

        with Threads(_AT_ONCE) as pool:
            started = [(each[:2], pool.submit(run, *each)) for each in runs]
            return {key: x for key, future in started if (x := future.result()) and x.outcome == "passed"}

    def _update_results(
        self, check: ShellCheck, passed: Mapping[tuple[ShellCheck, str], Result], *, passes_elsewhere: bool
    ) -> None:
        for name in self._nodes_failing(check):
            result = self.results[name]
            if (check, name) in passed:
                self.results[name] = result.with_checks([passed[check, name]])
            elif not passes_elsewhere:
                failed = next(each for each in result.failed if each.check == check.name)
                why = f"{failed.reason}, and other nodes do not pass this check either"
                self.results[name] = result.with_checks(
                    [failed.model_copy(update={"outcome": "not run", "reason": why})]
                )


def _is_dual_stack(node: Node) -> bool:
    return len({":" in each.address for each in node.status.addresses if each.type == "InternalIP"}) > 1
