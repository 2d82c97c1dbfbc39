"""Approve the kubelets' certificate requests, and wait until each node is Ready."""

from __future__ import annotations

from contextlib import suppress
from functools import cached_property
from typing import TYPE_CHECKING

from scaler.drivers.cni.daemonset import agent_problems
from scaler.errors import ScalerError, UnreachableError
from scaler.gateways.kube import resources
from scaler.gateways.kube.watch import Watcher
from scaler.gateways.parallel import Threads
from scaler.gateways.ssh import on_each
from scaler.gateways.timeouts import limit_text
from scaler.install.installer import node_installer
from scaler.install.workers import TOKEN_GROUP, TOKEN_IDS, NoCertificateError
from scaler.model.state import Csr
from scaler.pki.approval import SERVING_SIGNER, Expected, refusal
from scaler.steps.units import failing_units, log_excerpt
from scaler.steps.workers.issue_credentials import delete_used_token
from scaler.steps.workers.readiness import observe, watched_nodes

if TYPE_CHECKING:
    from collections.abc import Sequence
    from concurrent.futures import Future

    from scaler.install.workers import NodeInstaller
    from scaler.model.inventory import Host, Settings
    from scaler.model.state import Node
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

JOIN_SECONDS = 120.0
PROBE_EVERY = 5.0
# The kubelet reports its heartbeat in whole seconds of the host's clock, for which preflight allows 2 s of difference.
CLOCK_SLACK = 3.0


class JoinKubelets:
    """Ensure that each node has its certificates, and is Ready; the smoke tests verify that it stays so."""

    title = "Join kubelets"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        approval = "Approve the kubelet's certificate requests, if they have only this node's name and addresses."
        return [*([approval] if node_installer(plan).sends_requests else []), "Wait until the node is Ready."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Watch certificate requests and nodes until every host has joined or failed."""
        installer, watcher = node_installer(context.plan), Watcher(context.kube, context.clock)
        with Threads(len(hosts) * 2) as pool:
            joins = [_Join(context, installer, host, pool) for host in hosts]
            for join in joins:
                join.start.add_done_callback(watcher.wake)
            for join in watcher.wait_while(lambda: _advance(context, watcher, joins), timeout=JOIN_SECONDS):
                join.failure = f"not Ready after {limit_text(JOIN_SECONDS)}: {join.why}"
                with suppress(ScalerError):
                    join.failure = "\n".join([join.failure, *agent_problems(context.kube, join.host.name)])
            for host in hosts:
                delete_used_token(context, host.name)
            failures = {join.host.name: join.failure for join in joins if join.failure}
            logs = on_each(
                [host for host in hosts if host.name in failures],
                lambda host: failing_units(context, host) or log_excerpt(context, host, "kubelet.service"),
            )
        return {name: why + (log if isinstance(log := logs[name], str) else "") for name, why in failures.items()}

    def undo(self, context: StepContext, host: Host) -> None:
        """Do nothing: the undo of ``worker_installed`` removes keys and certificates."""


class _Join:
    """Track the join of one host."""

    def __init__(self, context: StepContext, installer: NodeInstaller, host: Host, pool: Threads) -> None:
        self.host = host
        self.failure = ""
        self.request = ""
        self.serves = False
        # The requests for a serving certificate that were seen without one; earlier nodes of this name had others.
        self.serving_requests: set[str] = set()
        self._context, self._installer, self._pool = context, installer, pool
        self._report = "its kubelet has not reported"
        self._since = installer.earliest_heartbeat(context.clock)
        self._ready = False
        self._probe: Future[object] | None = None
        self._probed_at = context.clock.monotonic()
        self.start = pool.submit(installer.start_kubelet, context, host)

    @cached_property
    def expected(self) -> Expected:
        """Return what the kubelet's certificate requests may contain."""
        name, addresses = self.host.name, self._installer.addresses(self._context, self.host)
        return Expected(name, self._context[TOKEN_IDS].get(name, ""), TOKEN_GROUP, frozenset({name}), addresses)

    @property
    def waiting(self) -> bool:
        """Return whether the host has neither joined nor failed."""
        return not self.failure and not (self.serves and self._ready)

    @property
    def why(self) -> str:
        """Return why the host has not joined: the state of its request, and what the kubelet reports."""
        return "; ".join(part for part in (self.request, self._report) if part)

    def inspect(self, node: Node | None) -> None:
        """Update the state of the join from the current Node."""
        now = self._context.clock.monotonic()
        if self.start.done():
            error = self.start.exception()
            if error:
                why = f": {self.why}" if isinstance(error, NoCertificateError) else ""
                self.failure = f"{error.message}{why}" if isinstance(error, ScalerError) else repr(error)
                return
            # After an incomplete earlier join, the kubelet has its serving certificate and does not request another.
            self.serves = self.serves or self.start.result()
            self._ready = node is not None and self._reports_ready(node)
            observe(self._context, self.host.name, node if self._ready else None)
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


def _advance(context: StepContext, watcher: Watcher, joins: Sequence[_Join]) -> list[_Join]:
    """Approve new requests and inspect the Nodes; return the hosts that have neither joined nor failed."""
    waiting = [join for join in joins if join.waiting]
    _approve_requests(context, watcher, waiting)
    by_name = watched_nodes(watcher, [join.host.name for join in joins])
    for join in waiting:
        join.inspect(by_name.get(join.host.name))
    return [join for join in waiting if join.waiting]


def _approve_requests(context: StepContext, watcher: Watcher, waiting: Sequence[_Join]) -> None:
    """Approve the pending requests that match the waiting hosts exactly."""
    by_user: dict[str, _Join] = {}
    for join in waiting:
        join.request = ""
        name = join.host.name
        by_user |= dict.fromkeys([f"system:node:{name}", f"system:bootstrap:{context[TOKEN_IDS].get(name, '')}"], join)
    matching: list[str] = []
    for csr in (Csr.model_validate(x) for x in watcher.get(resources.CSRS) if x["spec"].get("username") in by_user):
        join, name = by_user[csr.spec.username], csr.metadata.name
        if csr.status.certificate:
            join.serves = join.serves or name in join.serving_requests
            continue
        if csr.spec.signer == SERVING_SIGNER:
            join.serving_requests.add(name)
        if (why := _why_unsigned(csr, join.expected)) is None:
            matching.append(name)
        else:
            join.request = f"its request {name} {why}"
    context.kube.approve(matching)


def _why_unsigned(csr: Csr, expected: Expected) -> str | None:
    """Return why a request has no certificate: why it must not be approved, or its conditions; None if it may be."""
    if csr.pending:
        why = refusal(csr, expected)
        return why and f"is not approved: {why}"
    text = ", ".join(f"{c.type}: {c.message}" if c.message else c.type for c in csr.status.conditions)
    return f"has no certificate, its state is {text}"


JOIN_KUBELETS = JoinKubelets()
