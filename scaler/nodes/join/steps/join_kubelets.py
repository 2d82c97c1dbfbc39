"""Approve the kubelets' certificate requests, and wait until each node is Ready."""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.clients.kube.errors import is_port_closed, lacks_serving_certificate
from scaler.clients.kube.watch import Watcher
from scaler.clients.parallel import Threads, run_each
from scaler.clients.timeouts import limit_text
from scaler.drain.traffic import end_daemons
from scaler.errors import ScalerError, UnreachableError
from scaler.install.installer import node_installer
from scaler.install.workers import TOKEN_GROUP, TOKEN_IDS, NoCertificateError
from scaler.model.plans.step import Step, Tag
from scaler.model.state import Csr
from scaler.network.cni.daemonset import agent_problems
from scaler.nodes.join.steps.issue_credentials import delete_token_or_warn
from scaler.nodes.join.steps.readiness import record_readiness, watched_nodes
from scaler.pki.approval import SERVING_SIGNER, Expected, refusal
from scaler.session.units.control import failing_units, log_excerpt

if TYPE_CHECKING:
    from collections.abc import Sequence
    from concurrent.futures import Future

    from scaler.engine.host_context import StepContext
    from scaler.install.workers import NodeInstaller
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures
    from scaler.model.state import Node

JOIN_SECONDS = 120.0
PROBE_EVERY = 5.0
_HANDSHAKE_SECONDS = 3.0
# A restarted kubelet opens its port within this time. One that stays closed is left to the smoke tests.
_LISTEN_SECONDS = 20.0
_INSPECTED_AT_ONCE = 50
# The kubelet reports its heartbeat in whole seconds of the host's clock, for which preflight allows 2 s of difference.
CLOCK_SLACK = 3.0


class JoinKubelets(Step):
    """Ensure that each node has its certificates, and is Ready; the smoke tests verify that it stays so."""

    name = "kubelet_joined"
    title = "Join kubelets"
    phase = "Join the node"
    words = "wait until Ready"
    tags = (Tag.ADDS_NODE,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        lines = []
        if node_installer(plan).sends_requests:
            lines.append(
                "Approve the kubelet's certificate requests, if they have only this node's name and addresses."
            )
        lines.append("Wait until the node is Ready.")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Watch certificate requests and nodes until every host has joined or failed."""
        installer = node_installer(context.plan)
        watcher = Watcher(context.kube, context.clock)
        # Each host has one thread that starts its kubelet, and one that checks that it is reachable.
        with Threads(len(hosts) * 2) as pool:
            joins = [_Join(context, installer, host, pool) for host in hosts]
            for join in joins:
                # Wake the wait below as soon as a kubelet has started, or has failed to start.
                join.kubelet_start.add_done_callback(watcher.wake)
            # The wait ends when no join is left unfinished.
            watcher.wait_while(lambda: _advance_joins(context, watcher, joins), timeout=JOIN_SECONDS)
            for host in hosts:
                delete_token_or_warn(context, host.name)
            return _explain_failures(context, joins)

    def undo(self, context: StepContext, host: Host) -> None:
        """End the pods of DaemonSets; the undo of ``worker_installed`` removes keys and certificates."""
        end_daemons.end_before_reset(context, host.name)


class _Join:
    """Track the join of one host."""

    def __init__(self, context: StepContext, installer: NodeInstaller, host: Host, pool: Threads) -> None:
        """Set the initial state of the join, and start the host's kubelet in a thread of ``pool``."""
        self.host = host
        # Why the join has failed; empty as long as it has not.
        self.failure = ""
        # Why a certificate request is not approved or signed; this alone does not end the join.
        self.request_problem = ""
        self.has_serving_certificate = False
        # The names of this join's requests for a serving certificate. A request that is already signed when it is first
        # seen is left out, since it may be from an earlier node of the same name.
        self._serving_requests_seen_unsigned: set[str] = set()
        self._context = context
        self._installer = installer
        self._pool = pool
        self._why_not_ready = "its kubelet has not reported"
        # A heartbeat of the Node before this Unix time may come from an earlier kubelet.
        self._earliest_heartbeat = installer.earliest_heartbeat(context.clock)
        self._ready = False
        # Why the kubelet of a Ready Node does not serve yet; it is probed again after each update of the state.
        self.why_not_serving = ""
        self._port_closed_at: float | None = None
        self._ssh_probe: Future[object] | None = None
        self._probed_at = context.clock.monotonic()
        self.kubelet_start = pool.submit(installer.start_kubelet, context, host)

    @cached_property
    def allowed_request(self) -> Expected:
        """Return what the kubelet's certificate requests may contain."""
        name = self.host.name
        addresses = self._installer.addresses(self._context, self.host)
        token_id = self._context[TOKEN_IDS].get(name, "")
        dns_names = frozenset({name})
        return Expected(node=name, token_id=token_id, group=TOKEN_GROUP, names=dns_names, addresses=addresses)

    @property
    def waiting(self) -> bool:
        """Return whether the host has neither joined nor failed."""
        has_joined = self.has_serving_certificate and self._ready and not self.why_not_serving
        return not has_joined and not self.failure

    @property
    def why(self) -> str:
        """Return why the host has not joined: the state of its request, and what the kubelet reports."""
        return "; ".join(part for part in (self.request_problem, self._why_not_ready, self.why_not_serving) if part)

    def update_state(self, node: Node | None) -> None:
        """Record the state of the Node once the kubelet has started, and check that the host is still reachable."""
        now = self._context.clock.monotonic()
        if self.kubelet_start.done():
            error = self.kubelet_start.exception()
            if error:
                self.failure = self._describe_start_error(error)
                return
            # After an incomplete earlier join, the kubelet has its serving certificate and does not request another.
            started_with_serving_certificate = self.kubelet_start.result()
            if started_with_serving_certificate:
                self.has_serving_certificate = True
            self._record_node_state(node)
        self._check_reachable(now)

    def _record_node_state(self, node: Node | None) -> None:
        """Record whether the Node is Ready, and fail the join if the Node has a wrong address."""
        self._ready = False
        self.why_not_serving = ""
        if node is not None:
            self._why_not_ready = node.why_not_ready
            # The error is empty if the address is acceptable.
            self.failure = self._installer.address_error(self.host, node)
            self._ready = self._reports_ready(node)
        # A later step needs to know since when the Node has been Ready.
        ready_node = node if self._ready else None
        record_readiness(self._context, self.host.name, ready_node)

    def _describe_start_error(self, error: BaseException) -> str:
        """Return the reason for a kubelet that did not start; without a certificate, with the state of its request."""
        if isinstance(error, NoCertificateError):
            return f"{error.message}: {self.why}"
        if isinstance(error, ScalerError):
            return error.message
        return repr(error)

    def _reports_ready(self, node: Node) -> bool:
        """Return whether the Node is Ready, with a heartbeat that is recent enough to be from this join."""
        if not node.ready or node.heartbeat is None:
            return False
        # The node's clock may be slightly behind.
        oldest_accepted_timestamp = self._earliest_heartbeat - CLOCK_SLACK
        return node.heartbeat.timestamp() >= oldest_accepted_timestamp

    def review(self, csr: Csr) -> bool:
        """Record the state of one of the kubelet's certificate requests; return whether to approve it now."""
        name = csr.metadata.name
        is_signed = bool(csr.status.certificate)
        if is_signed:
            # A request that was never seen unsigned may be from an earlier node of this name.
            if name in self._serving_requests_seen_unsigned:
                self.has_serving_certificate = True
            return False
        if csr.spec.signer == SERVING_SIGNER:
            self._serving_requests_seen_unsigned.add(name)
        problem = _why_not_approvable(csr, self.allowed_request)
        if problem is None:
            return True
        self.request_problem = f"its request {name} {problem}"
        return False

    @property
    def has_requested_certificate(self) -> bool:
        """Return whether the kubelet has requested a serving certificate during this join."""
        return bool(self._serving_requests_seen_unsigned)

    def wait_for_port(self) -> None:
        """Keep waiting for a kubelet whose port is closed, for as long as it may be starting."""
        now = self._context.clock.monotonic()
        if self._port_closed_at is None:
            self._port_closed_at = now
        if now - self._port_closed_at < _LISTEN_SECONDS:
            self.why_not_serving = "its kubelet does not listen yet"

    def _check_reachable(self, now: float) -> None:
        """Check every few seconds that the host is reachable, so that a lost host fails before the deadline."""
        if self._ssh_probe and self._ssh_probe.done():
            error = self._ssh_probe.exception()
            if isinstance(error, UnreachableError):
                self.failure = f"the host died while joining: {error.message}"
            self._ssh_probe = None
        if self._ssh_probe is None and now - self._probed_at >= PROBE_EVERY:
            self._probed_at = now
            self._ssh_probe = self._pool.submit(self._context.ssh.run, self.host, ["true"], timeout=10)


def _advance_joins(context: StepContext, watcher: Watcher, joins: Sequence[_Join]) -> list[_Join]:
    """Approve new requests and inspect the Nodes; return the joins that have neither succeeded nor failed."""
    waiting = [join for join in joins if join.waiting]
    _approve_requests(context, watcher, waiting)
    # Finished joins are included, since a different list of names would start a new watch.
    node_by_name = watched_nodes(watcher, [join.host.name for join in joins])
    for join in waiting:
        node = node_by_name.get(join.host.name)
        join.update_state(node)
    _confirm_serving_certificates(context, [join for join in waiting if not join.waiting and not join.failure])
    return [join for join in waiting if join.waiting]


def _confirm_serving_certificates(context: StepContext, joined: Sequence[_Join]) -> None:
    """Keep waiting for the kubelets that do not use their signed certificate.

    A kubelet that sent its request before its restart has lost the key, and sends another request.
    """
    join_by_name = {join.host.name: join for join in joined if join.has_requested_certificate}
    probe = context.kube.within(_HANDSHAKE_SECONDS).probe_kubelet
    for name, error in run_each(join_by_name, probe, at_once=_INSPECTED_AT_ONCE).items():
        if lacks_serving_certificate(error):
            join_by_name[name].why_not_serving = "its kubelet has not loaded a serving certificate"
        elif is_port_closed(error):
            join_by_name[name].wait_for_port()


def _explain_failures(context: StepContext, joins: Sequence[_Join]) -> Failures:
    """Return the reason for each host that has failed or is still waiting; the hosts are inspected in parallel."""
    unsuccessful_joins = [join for join in joins if join.failure or join.waiting]
    with Threads(_INSPECTED_AT_ONCE) as pool:
        future_by_host = {join.host.name: pool.submit(_explain_failure, context, join) for join in unsuccessful_joins}
    return {name: future.result() for name, future in future_by_host.items()}


def _explain_failure(context: StepContext, join: _Join) -> str:
    """Return why the host has not joined, with the details that the API and its logs give, if they can be read."""
    reason = join.failure
    if not reason:
        reason = f"not Ready after {limit_text(JOIN_SECONDS)}: {join.why}"
        with suppress(ScalerError):
            for problem in agent_problems(context.kube, join.host.name):
                reason += f"\n{problem}"
    with suppress(ScalerError):
        reason += failing_units(context, join.host) or log_excerpt(context, join.host, "kubelet.service")
    return reason


def _approve_requests(context: StepContext, watcher: Watcher, waiting: Sequence[_Join]) -> None:
    """Approve the pending requests that match the waiting hosts exactly."""
    join_by_username: dict[str, _Join] = {}
    for join in waiting:
        # The reviews below record the problem again if it still exists.
        join.request_problem = ""
        # A kubelet sends its first request with its bootstrap token, and later ones as its node.
        token_id = context[TOKEN_IDS].get(join.host.name, "")
        join_by_username[f"system:bootstrap:{token_id}"] = join
        join_by_username[f"system:node:{join.host.name}"] = join
    csr_names_to_approve = []
    for body in watcher.get(resources.CSRS):
        requesting_join = join_by_username.get(body["spec"].get("username"))
        if requesting_join is None:
            continue
        csr = Csr.model_validate(body)
        should_approve = requesting_join.review(csr)
        if should_approve:
            csr_names_to_approve.append(csr.metadata.name)
    context.kube.approve(csr_names_to_approve)


def _why_not_approvable(csr: Csr, expected: Expected) -> str | None:
    """Return why an unsigned request cannot be approved; None if it is pending and has the ``expected`` content."""
    if csr.pending:
        why_refused = refusal(csr, expected)
        if why_refused is None:
            return None
        return f"is not approved: {why_refused}"
    # The request was already decided: for example, it was denied, or approved but not signed.
    states = []
    for condition in csr.status.conditions:
        detail = f": {condition.message}" if condition.message else ""
        states.append(condition.type + detail)
    return f"has no certificate, its state is {', '.join(states)}"


JOIN_KUBELETS = JoinKubelets()
