"""Approve the kubelets' certificate requests, and wait until each node is Ready three times in a row.

A kubelet that starts without a certificate sends anonymous requests for ten seconds before it uses its new certificate
(client-go checks for a rotated certificate every 10 s). It is restarted as soon as the certificate is on disk, which
saves this time. Its key is created on the host and stays there.
"""

from __future__ import annotations

from functools import cached_property
from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError, UnreachableError
from scaler.gateways.clock import retried
from scaler.gateways.kube import csrs, nodes
from scaler.gateways.parallel import Threads
from scaler.pki.approval import SERVING_SIGNER, Expected, refusal
from scaler.steps.units import failing_units, log
from scaler.steps.workers.install_model import values_of
from scaler.steps.workers.issue_credentials import GROUP, drop_used_token

if TYPE_CHECKING:
    from collections.abc import Sequence
    from concurrent.futures import Future

    from scaler.model.inventory import Host, Settings
    from scaler.model.state import Csr, Node
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

JOIN_SECONDS = 120.0
READY_TIMES = 3
READY_EVERY = 1.0
ALIVE_EVERY = 5.0
# The kubelet reports its heartbeat in whole seconds of the host's clock, for which preflight allows 2 s of difference.
CLOCK_SLACK = 3.0

_RESTART = """
for i in $(seq 600); do
  [ -e /var/lib/kubelet/pki/kubelet-client-current.pem ] && break
  sleep 0.1
done
[ -e /var/lib/kubelet/pki/kubelet-client-current.pem ] || exit 3
rm -f /var/lib/kubelet/bootstrap.kubeconfig
[ -e /var/lib/kubelet/pki/kubelet-server-current.pem ] && echo serves
# A kubelet that is still starting does not heed SIGTERM; it has nothing to lose yet.
systemctl kill --signal=KILL kubelet.service
exec systemctl restart kubelet.service
"""
NO_CERTIFICATE = 3


class KubeletJoined:
    """Ensure that each node has its certificates, and is and stays Ready."""

    title = "Join kubelets"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        if plan.from_model and not plan.from_model.model.kubelet.requests_serving:
            return ["wait until it is Ready"]
        return [
            "approve its client and serving certificate requests, if they are exactly its own; wait until it is Ready"
        ]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Watch certificate requests and nodes until every host has joined or failed."""
        joins = [_Join(context, host) for host in hosts]
        deadline = context.clock.monotonic() + JOIN_SECONDS
        with Threads(len(joins) * 2 + 2) as pool:
            for join in joins:
                join.restarted = pool.submit(_restart, context, join.host)
            while any(join.waiting for join in joins):
                waiting = [join for join in joins if join.waiting]
                seen = pool.submit(nodes, context.kube, [join.host.name for join in waiting])
                _approve(context, waiting)
                by_name = {node.name: node for node in seen.result()}
                for join in waiting:
                    join.inspect(by_name.get(join.host.name), pool)
                    if join.waiting and context.clock.monotonic() > deadline:
                        join.failure = f"not Ready after {JOIN_SECONDS:g} s: {join.why}"
                context.clock.sleep(0.3)
            for join in joins:
                drop_used_token(context, join.host.name)
                if join.failure:
                    join.failure += failing_units(context, join.host) or log(context, join.host, "kubelet.service")
        return {join.host.name: join.failure for join in joins if join.failure}

    def undo(self, context: StepContext, host: Host) -> None:
        """Do nothing: the undo of ``worker_installed`` removes keys and certificates."""


class NoCertificateError(ScalerError):
    """Report that the kubelet got no client certificate."""


class _Join:
    """Track the join of one host."""

    def __init__(self, context: StepContext, host: Host) -> None:
        self.host = host
        self.failure = ""
        self.request = ""
        self.serves = False
        self.restarted: Future[bool] | None = None
        self._report = "its kubelet has not reported"
        self._alive: Future[object] | None = None
        self._context = context
        # A kubelet with a certificate may have reported before this step, and reports again only after minutes.
        self._since = 0.0 if context.plan.from_model else context.clock.now().timestamp()
        self._ready: list[float] = []
        self._probed_at = context.clock.monotonic()

    @cached_property
    def addresses(self) -> frozenset[str]:
        """Return the addresses that its serving certificate may have."""
        second = values_of(self._context, self.host).node_ip6 if self._context.plan.from_model else ""
        return frozenset({self.host.address, second} - {""})

    @property
    def waiting(self) -> bool:
        """Return whether the host has neither joined nor failed."""
        return not self.failure and not (self.serves and len(self._ready) >= READY_TIMES)

    @property
    def why(self) -> str:
        """Return why the host has not joined: the state of its request, and what the kubelet reports."""
        return "; ".join(part for part in (self.request, self._report) if part)

    def inspect(self, node: Node | None, pool: Threads) -> None:
        """Update the state of the join from the current Node."""
        now = self._context.clock.monotonic()
        if self.restarted and self.restarted.done():
            error = self.restarted.exception()
            if error:
                why = f": {self.why}" if isinstance(error, NoCertificateError) else ""
                self.failure = f"{error.message}{why}" if isinstance(error, ScalerError) else repr(error)
                return
            # After an incomplete earlier join, the kubelet has its serving certificate and does not request another.
            self.serves = self.serves or self.restarted.result()
            if node is not None and self._reports_ready(node):
                if not self._ready or now - self._ready[-1] >= READY_EVERY:
                    self._ready.append(now)
            else:
                self._ready.clear()
        self._still_alive(pool, now)

    def _reports_ready(self, node: Node) -> bool:
        self._report = node.why_not_ready
        if self._context.plan.from_model and node.internal_ip not in {"", self.host.address}:
            self.failure = (
                f"its kubelet reports the address {node.internal_ip}, the inventory has {self.host.address}: "
                "correct the inventory, or give the kubelet --node-ip in the worker model"
            )
        heartbeat = node.heartbeat
        return node.ready and heartbeat is not None and heartbeat.timestamp() >= self._since - CLOCK_SLACK

    def _still_alive(self, pool: Threads, now: float) -> None:
        """Check every few seconds that the host is reachable, so that a lost host fails before the deadline."""
        if self._alive and self._alive.done():
            error = self._alive.exception()
            if isinstance(error, UnreachableError):
                self.failure = f"the host died while joining: {error.message}"
            self._alive = None
        if self._alive is None and now - self._probed_at >= ALIVE_EVERY:
            self._probed_at = now
            self._alive = pool.submit(_probe, self._context, self.host)


def _probe(context: StepContext, host: Host) -> None:
    context.ssh.run(host, ["true"], timeout=10)


def _restart(context: StepContext, host: Host) -> bool:
    """Restart the kubelet once it has its client certificate; return whether it has its serving certificate too.

    A host that is shutting down refuses the restart, so it is retried.
    """
    if context.plan.from_model:
        # It has started with its client certificate.
        kubelet = context.plan.from_model.model.kubelet
        serves = ["test", "-e", f"{kubelet.cert_dir}/kubelet-server-current.pem"]
        return not kubelet.requests_serving or context.ssh.run(host, serves).status == 0

    def restart() -> bool:
        result = context.ssh.run(host, ["sh", "-c", _RESTART], timeout=90)
        if result.status == NO_CERTIFICATE:
            raise NoCertificateError("it got no client certificate in 60 s")
        if result.status != 0:
            raise StepError(f"the kubelet did not start with its certificate: {result.err.strip()}")
        return "serves" in result.out

    seconds = context.cluster.settings.reconnect_seconds
    return retried(context.clock, restart, lambda e: isinstance(e, StepError), seconds=seconds)


def _approve(context: StepContext, waiting: Sequence[_Join]) -> None:
    """Approve the pending requests that match the waiting hosts exactly."""
    expected = [
        Expected(
            join.host.name,
            context.tokens.get(join.host.name, ""),
            GROUP,
            frozenset({join.host.name}),
            join.addresses,
        )
        for join in waiting
    ]
    good: dict[str, _Join | None] = {}
    for join in waiting:
        join.request = ""
    for csr in (each for each in csrs(context.kube) if not each.status.certificate):
        for join, each in zip(waiting, expected, strict=True):
            own = {f"system:node:{join.host.name}", f"system:bootstrap:{each.token_id}"}
            why = _why_unsigned(csr, each)
            if why is None:
                good[csr.metadata.name] = join if csr.spec.signer == SERVING_SIGNER else None
            elif csr.spec.username in own:
                join.request = f"its request {csr.metadata.name} {why}"
    if good:
        context.kube.call(["certificate", "approve", *good])
    for served in good.values():
        if served:
            served.serves = True


def _why_unsigned(csr: Csr, expected: Expected) -> str | None:
    """Return why a request has no certificate: why it must not be approved, or its conditions; None if it may be."""
    if csr.pending:
        why = refusal(csr, expected)
        return why and f"is not approved: {why}"
    text = ", ".join(f"{c.type}: {c.message}" if c.message else c.type for c in csr.status.conditions)
    return f"has no certificate, its state is {text}"


JOIN_KUBELETS = KubeletJoined()
