"""Run smoke tests on new nodes: pods start, logs, exec and DNS work, Services and other nodes are reachable."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.kube import nodes
from scaler.drain.traffic import daemon_pods, start_daemons
from scaler.engine.context import UntestedError
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.summaries import host_list, shown
from scaler.model.verify_pods import RUN_LABEL
from scaler.nodes.join.steps import pool_resources, readiness, verify_image
from scaler.session.units.control import failing_units
from scaler.smoke_tests import checks, cluster_faults, dns, network_faults, old_peer
from scaler.smoke_tests.checks import ClusterFeatures, dual_stack
from scaler.smoke_tests.checks.addresses import REACHES_ADDRESSES
from scaler.smoke_tests.checks.services import DNS_ANSWERS
from scaler.smoke_tests.namespace import ScratchNamespace, blocks_joins, describe_namespace
from scaler.smoke_tests.peers import candidates, choose_peers, unusable_peers
from scaler.smoke_tests.results import Result
from scaler.smoke_tests.verification import Verification, reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.engine.context import RunContext
    from scaler.engine.host_context import StepContext
    from scaler.model.clouds import ManagedCluster
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node
    from scaler.smoke_tests.peers import Peers
    from scaler.smoke_tests.results import NodeResult


def describe_smoke_tests(settings: Settings | ManagedCluster, *, joins: bool = True) -> list[str]:
    """Describe what the smoke tests will do on each node."""
    conditional_checks = {*dual_stack.CHECKS, REACHES_ADDRESSES}
    shell_checks = [check for check in checks.checks() if isinstance(check, checks.ShellCheck)]
    names = ", ".join(check.name for check in shell_checks if check not in conditional_checks)
    where = describe_namespace(settings.verify_pods)
    text = [f"Start a pod of {settings.verify_image} on the node {where}. Check in each IP family: logs, {names}."]
    if settings.verify_addresses:
        text.append(f"Connect from that pod to {', '.join(settings.verify_addresses)}.")
    if joins and settings.verify_daemonsets == "require":
        text.append(daemon_pods.REQUIRED)
    return text


def run_smoke_tests(
    context: RunContext,
    names: Sequence[str],
    existing: Sequence[Node],
    least_preferred: Iterable[str],
    hosts: Mapping[str, Host],
) -> Failures:
    """Test the nodes ``names``, with some ``existing`` nodes as peers; return the faults of the tested nodes.

    The nodes ``least_preferred`` are the last choice as peers. ``hosts`` are the inventory's hosts, by name.
    Checks that did not run are recorded in the context. Raises UntestedError if the cluster lets no test run, unless
    the plan allows that.
    """
    # A peer is another node that runs a test pod, as the other end of the network checks.
    peers = choose_peers(context.kube, names, existing, least_preferred, hosts)
    context.warn(*peers.faulty.values())
    follows_outage = context.kube.outages.catch_up_seconds() > 0
    try:
        dns_caches = dns.wait_for_caches(context.kube, context.clock, names)
        run_checks = partial(_run_checks, context, names, peers, existing, dns_caches)
        results = run_checks()
    except ScalerError as e:
        _leave_untested_or_raise(context, names, e)
        return {}

    results = _repeat_if_api_was_lost(context, results, run_checks, follows_outage=follows_outage)
    results = [_tolerate_blocked_addresses_on_master(context, result) for result in results]
    results = [_without_repeated_problems(result) for result in results]
    results = [_with_dns_cache_state(result, dns_caches.get(result.node)) for result in results]

    passed_results = [result for result in results if not result.failed]
    _warn_of_unverified_features(context, passed_results)
    old_node_names = {node.name for node in existing} - {*names, *context.plan.dead}
    for result in passed_results:
        _record_skipped_checks(context, result, old_node_names)
    return {result.node: reasons(result) for result in results if result.failed}


def _leave_untested_or_raise(context: RunContext, names: Sequence[str], error: ScalerError) -> None:
    """Record that ``error`` prevented all tests of the nodes; raises UntestedError if the run may not continue."""
    could_continue = not blocks_joins(error)
    if could_continue and context.plan.allow_untested:
        for name in names:
            _leave_for_verify(context, name, "the smoke tests", error.message)
        return
    resume = f"scaler runs resume {context.run}"
    hints = [error.hint] if error.hint else []
    hints.append(f"repeat the tests: {resume}")
    if could_continue:
        hints.append(f"or continue without the tests: {resume} --allow-untested")
    raise UntestedError(error.message, hint="; ".join(hints)) from error


def _repeat_if_api_was_lost(
    context: RunContext, results: list[NodeResult], run_checks: Callable[[], list[NodeResult]], *, follows_outage: bool
) -> list[NodeResult]:
    """Give a second try to the nodes that may have failed only because the API server did not answer.

    A VIP that moves, or an API server that restarts, ends the connections of the checks. If the first try
    ``follows_outage``, kube-proxy may not have known the test's Service yet.
    """
    interrupted_nodes = {
        result.node for result in results if _only_lost_the_api(result) or (follows_outage and result.failed)
    }
    if not interrupted_nodes:
        return results
    if seconds := context.kube.outages.catch_up_seconds():
        context.say(f"the API was down; waiting {seconds:.0f} s for kube-proxy to catch up")
        context.clock.sleep(seconds)
    context.say("the API server did not answer: repeating the smoke tests")
    try:
        second_results = run_checks()
    except ScalerError:
        return results
    replacements = {result.node: result for result in second_results if result.node in interrupted_nodes}
    return [replacements.get(result.node, result) for result in results]


def _only_lost_the_api(result: NodeResult) -> bool:
    """Return whether checks have failed, and all of them because the API server did not answer."""
    failed_checks = result.failed
    if not failed_checks:
        return False
    return all(check.lost_api for check in failed_checks)


def _tolerate_blocked_addresses_on_master(context: RunContext, result: NodeResult) -> NodeResult:
    """Count the check of the setting ``verify_addresses`` as "not run" if it failed on a master.

    The allow-lists of these addresses often have only workers.
    """
    failure = result.find(REACHES_ADDRESSES.name, "failed")
    if failure is None or not _is_master(context, result.node):
        return result
    check_as_not_run = failure.model_copy(update={"outcome": "not run"})
    # with_checks replaces the earlier result of the same check.
    return result.with_checks([check_as_not_run])


def _basic_checks(results: Iterable[Result]) -> tuple[Result, ...]:
    """Return ``results`` without the checks of DNS, of the second IP family and of verify_addresses."""
    # The checks to leave out are the ones that can fail through a fault of the whole cluster.
    extra_check_names = cluster_faults.CHECKS
    return tuple(result for result in results if result.check not in extra_check_names)


def _without_repeated_problems(result: NodeResult) -> NodeResult:
    """Return ``result`` without the extra checks (such as DNS) that only repeat the problem of a basic check."""
    basic_checks = _basic_checks(result.checks)
    basic_result = result.model_copy(update={"checks": basic_checks})
    if basic_result.failed:
        # The failure of a basic check makes all extra checks meaningless.
        return basic_result
    # Add the extra checks again, except those whose reason a skipped basic check already gives.
    extra_checks = [check for check in result.checks if check not in basic_checks]
    known_reasons = {check.reason for check in basic_result.not_run}
    independent_checks = [check for check in extra_checks if check.reason not in known_reasons]
    return basic_result.with_checks(independent_checks)


def _with_dns_cache_state(result: NodeResult, cache: dns.DnsCache | None) -> NodeResult:
    """Return ``result`` with its DNS check rewritten to include the message about the node's DNS cache.

    Nothing changes unless that check failed or the cache is faulty.
    """
    if cache is None:
        return result
    dns_failure = result.find(DNS_ANSWERS.name, "failed")
    if dns_failure:
        reason = f"{dns_failure.reason}; {cache.message}"
    elif cache.faulty:
        reason = cache.message
    else:
        return result
    # The node is not at fault if, for example, the cache is Ready on no node at all.
    node_is_not_at_fault = cache.excused
    outcome = "not run" if node_is_not_at_fault else "failed"
    rewritten_check = Result(check=DNS_ANSWERS.name, group="dns", outcome=outcome, reason=reason)
    return result.with_checks([rewritten_check])


def _tolerate_missing_dns_cache(result: NodeResult, cache: dns.DnsCache | None) -> NodeResult:
    """Count a failed check of DNS as not run if the node lacks its DNS cache through no fault of its own."""
    # A node-local DNS cache is "excused" if, for example, it is Ready on no node at all.
    node_is_not_at_fault = cache is not None and cache.excused
    if node_is_not_at_fault:
        # For such a cache, this changes the outcome of the DNS check from "failed" to "not run".
        return _with_dns_cache_state(result, cache)
    return result


def _record_skipped_checks(context: RunContext, result: NodeResult, old_nodes: set[str]) -> None:
    """Record the node's basic checks that did not run, so that a later ``scaler verify`` runs them."""
    skipped = _basic_checks(result.not_run)
    if not skipped:
        # New nodes that reach each other may still be cut off from the cluster. So the stricter result marks the checks
        # between nodes as "not run" unless one of the ``old_nodes`` took part.
        stricter_result = old_peer.require_old_peer(result, old_nodes, why="no old node runs a test pod")
        skipped = _basic_checks(stricter_result.not_run)
    if skipped:
        check_names = ", ".join(check_result.check for check_result in skipped)
        _leave_for_verify(context, result.node, skipped_checks=check_names, why=skipped[0].reason)


def _warn_of_unverified_features(context: RunContext, results: Sequence[NodeResult]) -> None:
    """Warn if DNS, the second IP family or the access to verify_addresses could not be verified on a node."""
    _warn_of_skipped_group(context, results, group="dns", feature="DNS")
    _warn_of_skipped_group(context, results, group="dual-stack", feature="the second IP family")
    for result in results:
        skipped = result.find(REACHES_ADDRESSES.name, "not run")
        if skipped:
            context.warn(_unverified_addresses(context, result.node, skipped.reason))


def _unverified_addresses(context: RunContext, name: str, why: str) -> Finding:
    """Return that the node ``name`` has not reached ``verify_addresses``, which only workers must."""
    message = f"access to verify_addresses is not verified: {why}"
    fix = f"once that is fixed: scaler verify {name}"
    if _is_master(context, name):
        return Finding.note("addresses-unverified", message, subject=name)
    if context.plan.allow_untested:
        return Finding.action("addresses-unverified", message, fix=fix, subject=name)
    return Finding.unmet("addresses-unverified", message, fix=fix, subject=name)


def _is_master(context: RunContext, name: str) -> bool:
    return any(node.is_master for node in nodes(context.kube, [name]))


def _warn_of_skipped_group(context: RunContext, results: Sequence[NodeResult], *, group: str, feature: str) -> None:
    """Warn once about all nodes on which a check of ``group`` did not run, with the first node's reason."""
    reason_by_node = {}
    for result in results:
        for check in result.not_run:
            if check.group == group:
                reason_by_node[result.node] = check.reason
    if reason_by_node:
        names = list(reason_by_node)
        first_reason = reason_by_node[names[0]]
        _warn_unverified(context, feature, names, why=first_reason)


def _warn_unverified(context: RunContext, feature: str, names: Sequence[str], why: str) -> None:
    """Report that ``feature`` is not verified on the nodes ``names``, since it is broken in the whole cluster."""
    message = f"{feature} is not verified on {shown(host_list(names))}: {why}"
    context.warn(Finding.action("cluster-feature-broken", message, fix=f"once that is fixed: scaler verify {names[0]}"))


def _run_checks(
    context: RunContext,
    names: Sequence[str],
    peers: Peers,
    existing: Sequence[Node],
    dns_caches: Mapping[str, dns.DnsCache],
) -> list[NodeResult]:
    """Start one pod on each of ``names`` and ``peers``, run all checks, and always clean up.

    An error in the first round of checks is raised. An error while failed checks are repeated keeps their results.
    """
    scratch = ScratchNamespace(context.kube, context.clock, context.run, context.verify_pods)
    features = _read_features(context, names)
    all_checks = checks.checks()
    # With quick=True, each node gets one small pod that bypasses the scheduler.
    verification = Verification(scratch, features, all_checks, image=context.verify_image, quick=True)
    results: list[NodeResult] = []
    try:
        # The namespace may still be terminating after the tests of earlier hosts of this run.
        scratch.wait_until_deleted()
        verification.begin()
        # Nothing is reported yet, since the results can still change below.
        # peers.names are the chosen peers; the spare ones are tried if the chosen ones run no test pod.
        results = verification.verify(names, peers.names, report=lambda _: None, spare=peers.spare)
        results = [_tolerate_missing_dns_cache(result, dns_caches.get(result.node)) for result in results]

        # A failure may be the fault of a peer or of the cluster, so failed checks are repeated with other nodes.
        results = _recheck_network(verification, results, peers)
        old_nodes = _usable_old_nodes(verification, results, peers, existing)
        results = cluster_faults.recheck(verification, results, old_nodes, context.verify_addresses)
        _warn_of_single_stack_pods(context, verification, results)
    except ScalerError as e:
        first_round_finished = bool(results)
        if not first_round_finished:
            raise
        message = f"the network checks were not repeated with other nodes: {e.message}"
        context.warn(Finding.note("checks-not-repeated", message))
    finally:
        _clean_up_or_warn(context, scratch.namespace)
    context.warn(*unusable_peers(verification.unusable))
    return results


def _read_features(context: RunContext, names: Sequence[str]) -> ClusterFeatures:
    """Return the features of the cluster to test on the nodes ``names``; warn if DNS cannot be tested."""
    dns_problem = dns.why_unavailable(context.kube)
    # In a new cluster, the DNS pods wait for the first node.
    dns_should_work = not context.plan.creates_cluster
    if dns_problem == checks.NO_DNS.reason and dns_should_work and names:
        context.warn(Finding.note("no-dns", f"DNS is not verified on {shown(host_list(names))}: {dns_problem}"))
    elif dns_problem and dns_should_work and names:
        _warn_unverified(context, "DNS", names, dns_problem)
    dns_service = "" if dns_problem else "kube-dns"
    return ClusterFeatures(dns=dns_service, addresses=context.verify_addresses)


def _recheck_network(verification: Verification, results: list[NodeResult], peers: Peers) -> list[NodeResult]:
    """Return ``results`` after repeating the network checks that might pass with another peer."""
    another_peer_might_help = any(network_faults.is_in_doubt(result) for result in results)
    if not another_peer_might_help:
        return results
    chosen_and_spare_peers = peers.names + peers.spare
    usable_peers = [name for name in chosen_and_spare_peers if name not in verification.unusable]
    return network_faults.recheck(verification, results, usable_peers)


def _usable_old_nodes(
    verification: Verification, results: Sequence[NodeResult], peers: Peers, existing: Sequence[Node]
) -> list[Node]:
    """Return the old nodes on which a check can be repeated; the peers that were used already come first."""
    tested_nodes = {result.node for result in results}
    excluded_names = tested_nodes | set(verification.unusable)
    usable_by_name = {node.name: node for node in existing if node.name not in excluded_names}
    used_peers: list[str] = []
    for result in results:
        used_peers.extend(result.peers)
    # dict.fromkeys drops duplicates and keeps the order.
    # peers.names are the nodes that were chosen as peers, and peers.spare are their substitutes.
    peers_in_order = dict.fromkeys([*used_peers, *peers.names, *peers.spare])
    return [usable_by_name[name] for name in peers_in_order if name in usable_by_name]


def _warn_of_single_stack_pods(context: RunContext, verification: Verification, results: Sequence[NodeResult]) -> None:
    """Warn about nodes whose test pod has one IP family, although Services have two."""
    second_address_check = dual_stack.ADDRESS.name
    # The outcome "not there" means that the test pod has no address of the second family.
    names = [result.node for result in results if result.find(second_address_check, "not there")]
    if not names:
        return
    # The test Service gets a second cluster IP only if the cluster's Services have two IP families.
    services_are_dual_stack = bool(verification.second_service_ip)
    if services_are_dual_stack:
        _warn_unverified(context, "the second IP family", names, "Services have two families, but test pods only one")


def _leave_for_verify(context: RunContext, name: str, skipped_checks: str, why: str) -> None:
    """Record that the node ``name`` is untested."""
    context.untested[name] = f"{skipped_checks} did not run: {why}"


def _clean_up_or_warn(context: RunContext, namespace: str) -> None:
    """Delete the test objects; if that fails, only warn, so that the results of the tests still count."""
    try:
        clean_up(context)
    except ScalerError as e:
        message = f"the test objects in namespace {namespace} were not deleted: {e.message}"
        fix = f"scaler kubectl -- -n {namespace} delete pods,services -l {RUN_LABEL}={context.run}"
        if not context.verify_pods.namespace:
            fix = f"scaler kubectl -- delete namespace {namespace}"
        context.warn(Finding.action("test-objects-left", message, fix=fix))


def clean_up(context: RunContext) -> None:
    """Delete the test objects of this run and of the runs that it resumes, if they exist."""
    for run in context.runs:
        scratch = ScratchNamespace(context.kube, context.clock, run, context.verify_pods)
        if still_terminating := scratch.clean_up():
            context.warn(still_terminating)


def _joining_nodes(context: StepContext, names: Sequence[str]) -> list[str]:
    """Return the ``names`` of the nodes that are joining; a node that was rebooted or upgraded is not new."""
    return [node.name for node in nodes(context.kube, names) if RUN_ANNOTATION in node.metadata.annotations]


def _keep_untested_cordoned(context: StepContext, names: Sequence[str]) -> Failures:
    """Return the joining nodes on which basic checks did not run; they stay cordoned, and are not rolled back."""
    untested = [name for name in names if name in context.untested]
    if not untested or context.plan.allow_untested:
        return {}
    failures = {name: context.untested.pop(name) for name in _joining_nodes(context, untested)}
    resume = f"scaler runs resume {context.run}"
    for name in failures:
        context.held[name] = (
            f"its node stays cordoned; repeat the tests: {resume}; or continue without them: {resume} --allow-untested"
        )
    return failures


class RunSmokeTests(Step):
    """Ensure that each node has run a pod that passed every check that can run, and stays Ready."""

    name = "join_verified"
    title = "Run smoke tests"
    phase = "Join the node"
    words = "smoke test"
    tags = (Tag.SMOKE_TESTS,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        tests = describe_smoke_tests(settings, joins=bool(plan.joining))
        return verify_image.describe(plan, settings) + tests + pool_resources.describe(plan, settings)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the smoke tests on the hosts' nodes, and wait until the nodes stay Ready; return the failures.

        With ``verify_daemonsets: require``, a new node also fails if the pod of a DaemonSet fails on it.
        """
        names = [host.name for host in hosts]
        start_daemons.hold_until_tested(context, names)
        masters = [master.name for master in context.cluster.masters]
        possible_peers = candidates(context.kube, names, least_preferred=masters)
        last_choice = masters
        if with_image := verify_image.provide(context, names):
            others = [node for node in possible_peers if node.name not in with_image]
            possible_peers = [*nodes(context.kube, with_image), *others]
            last_choice = [node.name for node in others]
        failures = run_smoke_tests(context, names, possible_peers, last_choice, context.cluster.hosts())

        failures |= _keep_untested_cordoned(context, names)
        passed = [name for name in names if name not in failures]
        failures |= readiness.wait_until_stable(context, passed)
        stable_hosts = [host for host in hosts if host.name not in failures]
        failures |= pool_resources.wait_or_keep_cordoned(context, stable_hosts)

        if context.cluster.settings.verify_daemonsets == "require":
            # This step also tests rebooted and upgraded nodes, to which the setting does not apply.
            stable_new_nodes = [name for name in _joining_nodes(context, names) if name not in failures]
            failures |= daemon_pods.require_or_keep_cordoned(context, stable_new_nodes)

        # A systemd unit that fails on the host may explain the failure.
        explained_failures = {}
        for host in hosts:
            if host.name in failures:
                failing_units_report = failing_units(context, host)
                explained_failures[host.name] = failures[host.name] + failing_units_report
        return explained_failures

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the run's namespace, if a killed run left it."""
        del host
        clean_up(context)


RUN_SMOKE_TESTS = RunSmokeTests()
