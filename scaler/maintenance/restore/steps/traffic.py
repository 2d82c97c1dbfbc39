"""Send traffic between pods after a restore, and uncordon the repaired nodes that pass."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.clock import wait_while
from scaler.engine.context import UntestedError
from scaler.maintenance.restore.steps.nodes import REPAIRED, cordon_for_test, leave_cordoned
from scaler.maintenance.restore.steps.observe import planned_nodes
from scaler.model.findings import Finding
from scaler.model.rejoin import BEFORE_ANNOTATION, RUN_ANNOTATION
from scaler.nodes.dns import steps as dns
from scaler.nodes.join.steps import one_pod
from scaler.nodes.join.steps.smoke_tests import run_smoke_tests
from scaler.nodes.rejoin.cordons import was_cordoned
from scaler.smoke_tests.peers import candidates

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.plans.step import Failures


def wait_for_repaired(context: StepContext) -> None:
    """Wait until the repaired nodes can run pods; the others stay cordoned."""
    names = [*context[REPAIRED]]

    def unusable() -> Failures:
        one_pod.approve_requests(context, names)
        reasons = {node.name: one_pod.why_unusable(context, node) for node in kube.nodes(context.kube, names)}
        return {name: f"it {why}" for name, why in reasons.items() if why}

    if names:
        leave_cordoned(context, wait_while(context.clock, unusable, timeout=one_pod.NODE_SECONDS, every=1.0))


def send_traffic(context: StepContext, sample: str) -> str:
    """Run the smoke tests on the repaired nodes and on the node ``sample``; return the reasons if none passes."""
    names = list(dict.fromkeys([sample, *context[REPAIRED]]))
    try:
        failures = _test(context, names, "net")
        if failures:
            # kube-proxy and the CNI wait up to a minute before they connect to the API again.
            context.say(f"repeating the smoke tests on {', '.join(failures)}")
            failures = _test(context, list(failures), "net2")
    except UntestedError as e:
        message = f"no traffic was sent to verify the restore: {e.message}"
        context.warn(Finding.unmet("restore-untested", message, fix=f"scaler verify {sample}"))
        return ""
    if len(failures) == len(names):
        return "; ".join(f"the smoke tests fail on {name}: {why}" for name, why in failures.items())
    if sample in failures and sample in planned_nodes(context).names:
        for node in kube.nodes(context.kube, [sample]):
            cordon_for_test(context, node)
    leave_cordoned(context, {name: f"its smoke tests fail: {why}" for name, why in failures.items()})
    return ""


def _test(context: StepContext, names: Sequence[str], suffix: str) -> Failures:
    masters = [master.name for master in context.cluster.masters]
    peers = [node for node in candidates(context.kube, names, masters) if node.name not in context.postponed]
    # The namespace of an earlier test may still be terminating.
    own = replace(context, run=f"{context.run}-{suffix}")
    return run_smoke_tests(own, names, peers, masters, context.cluster.hosts())


def uncordon_repaired(context: StepContext) -> None:
    """End the repair of the nodes; a cordon that people had set stays."""
    if names := [*context[REPAIRED]]:
        context.kube.uncordon(node.name for node in kube.nodes(context.kube, names) if not was_cordoned(node))
        context.kube.annotate(names, {RUN_ANNOTATION: None, BEFORE_ANNOTATION: None})


def renew_dns(context: StepContext) -> None:
    """Give DNS new pods, which read the restored data, and spread them over the repaired nodes too."""
    dns.replace_pods(context)
    repaired = list(context[REPAIRED].values())
    if context.plan.dns_nodes or repaired:
        dns.SPREAD_DNS.apply(context, repaired)
