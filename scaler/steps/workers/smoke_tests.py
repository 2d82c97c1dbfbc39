"""Run smoke tests on new nodes: pods start, logs, exec and DNS work, Services and other nodes are reachable."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.kube import SilentServerError, nodes
from scaler.model.summaries import host_list, shown
from scaler.model.verification import Result
from scaler.plan.recipes.add_node import RUN_ANNOTATION
from scaler.steps.context import UntestedError
from scaler.steps.units import failing_units
from scaler.steps.workers import daemon_pods, readiness
from scaler.verify import checks, cluster_faults, dns, network_faults
from scaler.verify.checks import ClusterFeatures, dual_stack
from scaler.verify.checks.addresses import REACHES_ADDRESSES
from scaler.verify.checks.services import DNS_ANSWERS
from scaler.verify.namespace import ScratchNamespace, blocks_joins
from scaler.verify.peers import PEERS, candidates, choose_peers
from scaler.verify.verification import Verification, reasons

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping, Sequence

    from scaler.model.clouds import ManagedCluster
    from scaler.model.inventory import Host, Settings
    from scaler.model.state import Node
    from scaler.model.verification import NodeResult
    from scaler.model.verify_pods import VerifyPods
    from scaler.plan.plan import Plan
    from scaler.steps.base import StepContext
    from scaler.steps.context import Failures, RunContext
    from scaler.verify.peers import Peers


def describe_namespace(site: VerifyPods) -> str:
    """Describe the namespace of the test pods."""
    return f"in namespace {site.namespace}" if site.namespace else "in a temporary namespace"


def describe_smoke_tests(settings: Settings | ManagedCluster, *, joins: bool = True) -> list[str]:
    """Describe what the smoke tests will do on each node."""
    lines = (check for check in checks.checks() if isinstance(check, checks.ShellCheck))
    names = ", ".join(check.name for check in lines if check not in {*dual_stack.CHECKS, REACHES_ADDRESSES})
    where = describe_namespace(settings.verify_pods)
    text = [f"Start a pod of {settings.verify_image} on the node {where}. Check in each IP family: logs, {names}."]
    if settings.verify_addresses:
        text.append(f"Connect from that pod to {', '.join(settings.verify_addresses)}.")
    if joins and settings.verify_daemonsets == "require":
        text.append(daemon_pods.REQUIRED)
    return text


def run_smoke_tests(
    context: RunContext, names: Sequence[str], existing: Sequence[Node], last: Iterable[str], hosts: Mapping[str, Host]
) -> Failures:
    """Test ``names`` with some of the ``existing`` nodes; return only faults of ``names``, and note what did not run.

    Raises UntestedError if the cluster lets no test run, unless the plan allows that.
    """
    peers = choose_peers(context.kube, names, existing, last, hosts)
    for fault in peers.faulty.values():
        context.warn(fault)
    try:
        caches = dns.wait_for_caches(context.kube, context.clock, names)
        results = _verify(context, names, peers, existing, caches)
    except ScalerError as e:
        if blocks_joins(e) or not context.plan.allow_untested:
            resume = f"scaler runs resume {context.run}"
            untested = "" if blocks_joins(e) else f"or continue without the tests: {resume} --allow-untested"
            hint = "; ".join(filter(None, [e.hint, f"repeat the tests: {resume}", untested]))
            raise UntestedError(e.message, hint=hint) from e
        for name in names:
            _leave_for_verify(context, name, "the smoke tests", e.message)
        return {}
    # A VIP that moves, or an API server that restarts, ends the connections of the checks.
    if lost := {each.node for each in results if _only_lost_the_api(each)}:
        context.say("the API server did not answer: repeating the smoke tests")
        with suppress(ScalerError):
            again = {each.node: each for each in _verify(context, names, peers, existing, caches) if each.node in lost}
            results = [again.get(each.node, each) for each in results]
    results = [_excuse_master(context, each) for each in results]
    old = {node.name for node in existing} - set(names)
    results = [_with_cache(_without_consequences(each), caches.get(each.node)) for each in results]
    _warn_of_cluster_faults(context, [each for each in results if not each.failed])
    for result in (each for each in results if not each.failed):
        if skipped := [x for x in result.checks if x.outcome == "not run" and x.check not in cluster_faults.CHECKS]:
            _leave_for_verify(context, result.node, ", ".join(each.check for each in skipped), skipped[0].reason)
        elif old and old.isdisjoint(result.peers):
            _leave_for_verify(
                context, result.node, ", ".join(network_faults.BETWEEN_NODES), "no old node runs a test pod"
            )
    return {result.node: reasons(result) for result in results if result.failed}


def _excuse_master(context: RunContext, result: NodeResult) -> NodeResult:
    """Turn a master's failure to reach verify_addresses into a warning: allow-lists often have only workers."""
    failed = [each for each in result.failed if each.check == REACHES_ADDRESSES.name]
    if failed and any(node.is_master for node in nodes(context.kube, [result.node])):
        return result.with_checks([failed[0].model_copy(update={"outcome": "not run"})])
    return result


def _without_consequences(result: NodeResult) -> NodeResult:
    """Leave out ``cluster_faults.CHECKS`` if a more basic check has failed, or did not run for the same reason."""
    basic = result.model_copy(
        update={"checks": tuple(x for x in result.checks if x.check not in cluster_faults.CHECKS)}
    )
    known = {each.reason for each in basic.checks if each.outcome == "not run"}
    return basic if basic.failed else basic.with_checks(each for each in result.checks if each.reason not in known)


def _with_cache(result: NodeResult, cache: dns.DnsCache | None) -> NodeResult:
    """Return ``result`` with the state of the node's DNS cache in the check of DNS."""
    if cache is None:
        return result
    failed = [each.reason for each in result.failed if each.check == DNS_ANSWERS.name]
    if not (cache.faulty or failed):
        return result
    reason = "; ".join([*failed, cache.message])
    outcome = "not run" if cache.excused else "failed"
    return result.with_checks([Result(check=DNS_ANSWERS.name, group="dns", outcome=outcome, reason=reason)])


def _warn_of_cluster_faults(context: RunContext, results: Sequence[NodeResult]) -> None:
    for group, what in (("dns", "DNS"), ("dual-stack", "the second IP family")):
        why = {r.node: x.reason for r in results for x in r.checks if (x.group, x.outcome) == (group, "not run")}
        if why:
            _warn_unverified(context, what, list(why), next(iter(why.values())))
    for result in results:
        for each in result.checks:
            if (each.check, each.outcome) == (REACHES_ADDRESSES.name, "not run"):
                _warn_unverified(context, "access to verify_addresses", [result.node], each.reason)


def _warn_unverified(context: RunContext, what: str, names: Sequence[str], why: str) -> None:
    context.warn(f"{what} is not verified on {shown(host_list(names))}: {why}; test it later: scaler verify {names[0]}")


def _only_lost_the_api(result: NodeResult) -> bool:
    return bool(result.failed) and all(SilentServerError.summary in each.reason for each in result.failed)


def _verify(
    context: RunContext,
    names: Sequence[str],
    peers: Peers,
    existing: Sequence[Node],
    caches: Mapping[str, dns.DnsCache],
) -> list[NodeResult]:
    """Start one pod on each of ``names`` and ``peers``, run all checks, and always clean up."""
    where = ScratchNamespace(context.kube, context.clock, context.run, context.verify_pods)
    no_dns = dns.why_unavailable(context.kube)
    # In a new cluster, the DNS pods wait for the first node.
    if no_dns and names and not context.plan.creates_cluster:
        _warn_unverified(context, "DNS", names, no_dns)
    features = ClusterFeatures(dns="" if no_dns else "kube-dns", addresses=context.verify_addresses)
    verification = Verification(where, features, checks.checks(), image=context.verify_image, quick=True)
    results: list[NodeResult] = []
    try:
        # The tests of the hosts before these had the same namespace.
        where.wait_until_deleted()
        verification.begin()
        results = verification.verify(names, peers.names, lambda _: None, peers.spare)
        results = [
            _with_cache(x, caches[x.node]) if x.node in caches and caches[x.node].excused else x for x in results
        ]
        if any(map(network_faults.is_in_doubt, results)):
            usable = [name for name in (*peers.names, *peers.spare) if name not in verification.unusable]
            results = network_faults.recheck(verification, results, usable)
        by_name = {node.name: node for node in existing if node.name not in {*names, *verification.unusable}}
        ordered = dict.fromkeys([*(name for each in results for name in each.peers), *peers.names, *peers.spare])
        old = [by_name[name] for name in ordered if name in by_name]
        results = cluster_faults.recheck(verification, results, old, context.verify_addresses)
        single = [
            r.node for r in results for x in r.checks if (x.check, x.outcome) == (dual_stack.ADDRESS.name, "not there")
        ]
        if single and verification.second_service_ip:
            _warn_unverified(context, "the second IP family", single, "Services have two families, but no test pod has")
    except ScalerError as e:
        # Failed checks stay failed if they cannot be repeated.
        if not results:
            raise
        context.warn(f"the network checks were not repeated with other nodes: {e.message}")
    finally:
        try:
            clean_up(context)
        except ScalerError as e:
            context.warn(f"the test objects in namespace {where.namespace} were not deleted: {e.message}")
    unusable = list(verification.unusable)
    for name in unusable[:PEERS]:
        context.warn(f"node {name} cannot take part in the smoke tests: {verification.unusable[name]}")
    if unusable[PEERS:]:
        context.warn(f"more nodes cannot take part in the smoke tests: {shown(host_list(unusable[PEERS:]))}")
    return results


def _leave_for_verify(context: RunContext, name: str, what: str, why: str) -> None:
    context.untested[name] = f"{what} did not run: {why}; once that is fixed: scaler verify {name}"


def clean_up(context: RunContext) -> None:
    """Delete the test objects of this run and of the runs that it resumes, if they exist."""
    for run in context.runs:
        context.warn(ScratchNamespace(context.kube, context.clock, run, context.verify_pods).clean_up())


class RunSmokeTests:
    """Ensure that each node has run a pod that passed every check that can run, and stays Ready."""

    title = "Run smoke tests"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        return describe_smoke_tests(settings, joins=bool(plan.joining))

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start one pod on each node and some on existing nodes, workers before masters, and run all checks."""
        names = [host.name for host in hosts]
        masters = [master.name for master in context.cluster.masters]
        existing = candidates(context.kube, names, masters)
        failures = run_smoke_tests(context, names, existing, masters, context.cluster.hosts())
        failures |= readiness.wait_until_stable(context, [name for name in names if name not in failures])
        if context.cluster.settings.verify_daemonsets == "require":
            # A node that was rebooted or upgraded is not new.
            joining = [node.name for node in nodes(context.kube, names) if RUN_ANNOTATION in node.metadata.annotations]
            failures |= daemon_pods.hold_failing(context, [name for name in joining if name not in failures])
        return {
            host.name: failures[host.name] + failing_units(context, host) for host in hosts if host.name in failures
        }

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the run's namespace, if a killed run left it."""
        del host
        clean_up(context)


RUN_SMOKE_TESTS = RunSmokeTests()
