"""Approve the kubelets' certificate requests, and wait until each node is Ready three times in a row."""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from scaler.errors import ScalerError, UnreachableError
from scaler.gateways.clock import wait_while
from scaler.gateways.kube import csrs, nodes
from scaler.gateways.parallel import Threads
from scaler.install.installer import node_installer
from scaler.install.workers import TOKEN_GROUP, NoCertificateError
from scaler.pki.approval import SERVING_SIGNER, Expected, refusal
from scaler.steps.units import failing_units, log_excerpt
from scaler.steps.workers.issue_credentials import delete_used_token

if TYPE_CHECKING:
    from collections.abc import Sequence
    from concurrent.futures import Future

    from scaler.install.workers import NodeInstaller
    from scaler.model.inventory import Host, Settings
    from scaler.model.state import Csr, Node
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

JOIN_SECONDS = 120.0
READY_TIMES = 3
READY_EVERY = 1.0
PROBE_EVERY = 5.0
# The kubelet reports its heartbeat in whole seconds of the host's clock, for which preflight allows 2 s of difference.
CLOCK_SLACK = 3.0


class JoinKubelets:
    """Ensure that each node has its certificates, and is and stays Ready."""

    title = "Join kubelets"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        approval = "Approve the kubelet's certificate requests, if they are exactly its own."
        return [*([approval] if node_installer(plan).sends_requests else []), "Wait until the node is Ready."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Watch certificate requests and nodes until every host has joined or failed."""
        installer = node_installer(context.plan)
        with Threads(len(hosts) * 2 + 2) as pool:
            joins = [_Join(context, installer, host, pool) for host in hosts]
            for join in wait_while(context.clock, lambda: _poll(context, joins, pool), timeout=JOIN_SECONDS, every=0.3):
                join.failure = f"not Ready after {JOIN_SECONDS:g} s: {join.why}"
            for join in joins:
                delete_used_token(context, join.host.name)
                if join.failure:
                    join.failure += failing_units(context, join.host) or log_excerpt(
                        context, join.host, "kubelet.service"
                    )
        return {join.host.name: join.failure for join in joins if join.failure}

    def undo(self, context: StepContext, host: Host) -> None:
        """Do nothing: the undo of ``worker_installed`` removes keys and certificates."""


class _Join:
    """Track the join of one host."""

    def __init__(self, context: StepContext, installer: NodeInstaller, host: Host, pool: Threads) -> None:
        self.host = host
        self.failure = ""
        self.request = ""
        self.serves = False
        self._context, self._installer, self._pool = context, installer, pool
        self._report = "its kubelet has not reported"
        self._since = installer.earliest_heartbeat(context.clock)
        self._ready: list[float] = []
        self._probe: Future[object] | None = None
        self._probed_at = context.clock.monotonic()
        self._start = pool.submit(installer.start_kubelet, context, host)

    @cached_property
    def expected(self) -> Expected:
        """Return what the kubelet's certificate requests may contain."""
        name, addresses = self.host.name, self._installer.addresses(self._context, self.host)
        return Expected(name, self._context.tokens.get(name, ""), TOKEN_GROUP, frozenset({name}), addresses)

    @property
    def waiting(self) -> bool:
        """Return whether the host has neither joined nor failed."""
        return not self.failure and not (self.serves and len(self._ready) >= READY_TIMES)

    @property
    def why(self) -> str:
        """Return why the host has not joined: the state of its request, and what the kubelet reports."""
        return "; ".join(part for part in (self.request, self._report) if part)

    def inspect(self, node: Node | None) -> None:
        """Update the state of the join from the current Node."""
        now = self._context.clock.monotonic()
        if self._start.done():
            error = self._start.exception()
            if error:
                why = f": {self.why}" if isinstance(error, NoCertificateError) else ""
                self.failure = f"{error.message}{why}" if isinstance(error, ScalerError) else repr(error)
                return
            # After an incomplete earlier join, the kubelet has its serving certificate and does not request another.
            self.serves = self.serves or self._start.result()
            if node is not None and self._reports_ready(node):
                if not self._ready or now - self._ready[-1] >= READY_EVERY:
                    self._ready.append(now)
            else:
                self._ready.clear()
        self._check_reachable(now)

    def _reports_ready(self, node: Node) -> bool:
        self._report = node.why_not_ready
        self.failure = self._installer.address_error(self.host, node)
        heartbeat = node.heartbeat
        return node.ready and heartbeat is not None and heartbeat.timestamp() >= self._since - CLOCK_SLACK

    def _check_reachable(self, now: float) -> None:
        """Check every few seconds that the host is reachable, so that a lost host fails before the deadline."""
        if self._probe and self._probe.done():
            error = self._probe.exception()
            if isinstance(error, UnreachableError):
                self.failure = f"the host died while joining: {error.message}"
            self._probe = None
        if self._probe is None and now - self._probed_at >= PROBE_EVERY:
            self._probed_at = now
            self._probe = self._pool.submit(self._context.ssh.run, self.host, ["true"], timeout=10)


def _poll(context: StepContext, joins: Sequence[_Join], pool: Threads) -> list[_Join]:
    """Approve new requests and read the Nodes; return the hosts that have neither joined nor failed."""
    waiting = [join for join in joins if join.waiting]
    reading = pool.submit(nodes, context.kube, [join.host.name for join in waiting])
    _approve_requests(context, waiting)
    by_name = {node.name: node for node in reading.result()}
    for join in waiting:
        join.inspect(by_name.get(join.host.name))
    return [join for join in waiting if join.waiting]


def _approve_requests(context: StepContext, waiting: Sequence[_Join]) -> None:
    """Approve the pending requests that match the waiting hosts exactly."""
    matching: list[str] = []
    serving: list[_Join] = []
    for join in waiting:
        join.request = ""
    for csr in (each for each in csrs(context.kube) if not each.status.certificate):
        for join in waiting:
            why = _why_unsigned(csr, join.expected)
            if why is None:
                matching.append(csr.metadata.name)
                serving += [join] if csr.spec.signer == SERVING_SIGNER else []
            elif csr.spec.username in {f"system:node:{join.host.name}", f"system:bootstrap:{join.expected.token_id}"}:
                join.request = f"its request {csr.metadata.name} {why}"
    context.kube.approve(matching)
    for join in serving:
        join.serves = True


def _why_unsigned(csr: Csr, expected: Expected) -> str | None:
    """Return why a request has no certificate: why it must not be approved, or its conditions; None if it may be."""
    if csr.pending:
        why = refusal(csr, expected)
        return why and f"is not approved: {why}"
    text = ", ".join(f"{c.type}: {c.message}" if c.message else c.type for c in csr.status.conditions)
    return f"has no certificate, its state is {text}"


JOIN_KUBELETS = JoinKubelets()
