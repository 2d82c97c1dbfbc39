"""Run smoke tests on new nodes: pods start, logs and exec work, Services and other nodes are reachable."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.steps.units import failing_units
from scaler.steps.workers import readiness
from scaler.verify import checks
from scaler.verify.checks import ClusterFeatures
from scaler.verify.namespace import ScratchNamespace
from scaler.verify.peers import candidates, choose_peers
from scaler.verify.verification import Verification, reasons

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.model.state import Node
    from scaler.model.verify_pods import VerifyPods
    from scaler.plan.plan import Plan
    from scaler.steps.base import StepContext
    from scaler.steps.context import Failures, RunContext


def describe_namespace(site: VerifyPods) -> str:
    """Describe the namespace of the test pods."""
    return f"in namespace {site.namespace}" if site.namespace else "in a temporary namespace"


def describe_smoke_tests(image: str, site: VerifyPods) -> str:
    """Describe what the smoke tests will do on each node."""
    names = ", ".join(check.name for check in checks.checks() if isinstance(check, checks.ShellCheck))
    return f"Start a pod of {image} on it {describe_namespace(site)}; check logs, {names}."


def run_smoke_tests(context: RunContext, names: Sequence[str], peers: Sequence[str], image: str) -> Failures:
    """Start one pod on each of ``names`` and ``peers``, run all checks, and always clean up."""
    where = ScratchNamespace(context.kube, context.clock, context.run, context.verify_pods)
    verification = Verification(where, ClusterFeatures(), checks.checks(), image=image, quick=True)
    try:
        # The tests of the hosts before these had the same namespace.
        where.wait_until_deleted()
        verification.begin()
        results = verification.verify(names, peers, lambda _: None)
        return {result.node: reasons(result) for result in results if result.failed}
    finally:
        clean_up(context)


def clean_up(context: RunContext) -> None:
    """Delete the test objects of this run and of the runs that it resumes, if they exist."""
    for run in context.runs:
        context.warn(ScratchNamespace(context.kube, context.clock, run, context.verify_pods).clean_up())


def peers_for(
    context: RunContext, names: Sequence[str], existing: Iterable[Node], last: Iterable[str], hosts: Mapping[str, Host]
) -> list[str]:
    """Return existing nodes to test ``names`` with; warn about those that cannot be used."""
    peers = choose_peers(context.kube, names, existing, last, hosts)
    for fault in peers.faulty.values():
        context.warn(fault)
    if peers.faulty and not peers.names:
        raise ScalerError(
            f"the network cannot be verified with any other node: {'; '.join(peers.faulty.values())}",
            hint=f"repair {', '.join(peers.faulty)} first; {', '.join(names)} need not be the cause",
        )
    return peers.names


class RunSmokeTests:
    """Ensure that each node has run a pod that passed every check, and stays Ready."""

    title = "Run smoke tests"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [describe_smoke_tests(settings.verify_image, settings.verify_pods)]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start one pod on each node and some on existing nodes, workers before masters, and run all checks."""
        names = [host.name for host in hosts]
        masters = [master.name for master in context.cluster.masters]
        existing = candidates(context.kube, names, masters)
        peers = peers_for(context, names, existing, last=masters, hosts=context.cluster.hosts())
        failures = run_smoke_tests(context, names, peers, context.cluster.settings.verify_image)
        failures |= readiness.wait_until_stable(context, [name for name in names if name not in failures])
        return {
            host.name: failures[host.name] + failing_units(context, host) for host in hosts if host.name in failures
        }

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the run's namespace, if a killed run left it."""
        del host
        clean_up(context)


RUN_SMOKE_TESTS = RunSmokeTests()
