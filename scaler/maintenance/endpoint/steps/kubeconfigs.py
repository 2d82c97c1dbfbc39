"""Move the components of hosts to the new endpoint, and back."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.clients import kube
from scaler.clients.clock import wait_while
from scaler.clients.ssh import https
from scaler.clients.timeouts import limit_text
from scaler.control_plane.load_balancers.steps.backends import ca_of
from scaler.engine.host_context import failures_on
from scaler.errors import StepError
from scaler.host.read.certificates import SERVICES
from scaler.maintenance.certs.steps.renew import on_reachable
from scaler.maintenance.certs.steps.services import SETTLE_SECONDS, restart_service, was_down_before
from scaler.maintenance.endpoint import facts
from scaler.maintenance.endpoint.steps import edits
from scaler.maintenance.rolling.restarts import restart_batches
from scaler.model.endpoints import split_host_port
from scaler.model.journal_facts import HostsMoved, facts_of_type
from scaler.model.plans.step import Step, Tag
from scaler.model.run_state import RunState
from scaler.model.summaries import by_host
from scaler.session.units.control import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


REACH_SECONDS = 10.0
# The hosts that a rollback has moved back.
_MOVED_BACK = RunState[set[str]](lambda _: set())


class MoveKubeconfigs(Step):
    """Ensure that the components of each host that answers use the new endpoint."""

    name = "kubeconfigs_moved"
    title = "Move hosts to the new endpoint"
    phase = "Move hosts"
    words = "one first, then batches: test the connection, change kubeconfigs, restart, verify"
    tags = (Tag.UNDO_RESTARTS_KUBELET,)
    explains = ("bypasses-endpoint",)
    description = (
        "Request /readyz at the new endpoint from the host, then change server: in its components' kubeconfigs.",
        "Restart these components, and wait until the kubelet renews its Lease.",
        "If the components fail, give them the old server again.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Move the hosts in parallel."""
        return on_reachable(context, hosts, partial(_move, context), edits.change_in(context.plan).command)

    def undo(self, context: StepContext, host: Host) -> None:
        """Write the old servers again, and restart the components."""
        if host in _moved_hosts(context):
            _move_back(context, host)


def move_all_back(context: StepContext) -> None:
    """Move back every host that the run has moved; raises StepError if one may still use the new endpoint."""
    hosts, change = {host.name: host for host in _moved_hosts(context)}, edits.change_in(context.plan)
    for batch in restart_batches(list(hosts), {*change.runtime_restarts, *context.cluster.control_plane}):
        if failures := failures_on([hosts[name] for name in batch], partial(_move_back, context)):
            raise StepError(
                f"{change.new} stays in service until all hosts are moved back: {by_host(failures.items())}"
            )


def _moved_hosts(context: StepContext) -> list[Host]:
    names: set[str] = set()
    for fact in facts_of_type(HostsMoved, context.earlier_facts):
        names.update(fact.moved_hosts)
    moved_back = context[_MOVED_BACK]
    names -= moved_back
    cluster = context.cluster
    return [host for host in (*cluster.working(), *cluster.waiting(), *cluster.masters) if host.name in names]


def _move(context: StepContext, host: Host) -> None:
    change, before = edits.change_in(context.plan), facts.inspect(context.ssh, host)
    planned = [
        each for each in before.edits(context.cluster, host, change) if each.path in change.kubeconfigs[host.name]
    ]
    _must_reach(context, host, change.new)
    context.note(HostsMoved(moved_hosts=[host.name]))
    edits.apply(context, host, planned)
    try:
        _restart_pending(context, host)
    except StepError as e:
        edits.revert(context, host, "server")
        _restart_pending(context, host)
        raise StepError(
            f"{e.message}\n{host.name} has its previous kubeconfigs again",
            hint=f"if its components use an HTTP proxy, add {change.name} to their NO_PROXY",
        ) from e


def _move_back(context: StepContext, host: Host) -> None:
    edits.revert(context, host, "server")
    _restart_pending(context, host)
    context[_MOVED_BACK].add(host.name)


def _must_reach(context: StepContext, host: Host, endpoint: str) -> None:
    address, port = split_host_port(endpoint)
    request = https.Request(address=address, port=port, ca=ca_of(context))

    def failure() -> str:
        return https.send(context.ssh, host, [request])[0].anonymous_error

    if why := wait_while(context.clock, failure, timeout=REACH_SECONDS, every=1.0):
        raise StepError(
            f"{host.name} does not reach {endpoint}, and was not moved: {why}", hint="check DNS, routes and firewalls"
        )


def _restart_pending(context: StepContext, host: Host) -> None:
    """Restart the services with changed files; raises StepError if one of them worked before, and now does not."""
    before = facts.inspect(context.ssh, host)
    if not before.pending:
        return
    pending = [name for name in SERVICES if name in before.pending and name in before.services]
    nodes = kube.nodes(context.kube, [host.name]) if "kubelet" in pending else []
    for name in pending:
        restart_service(context, host, name, before.services[name])
    last_renewal = _lease_renewal(context, host)

    def faults() -> dict[str, str]:
        found = {}
        if nodes and _lease_renewal(context, host) == last_renewal:
            found["kubelet"] = "has not renewed its Lease"
        running = {name for name, service in facts.inspect(context.ssh, host).services.items() if service.started}
        return found | {name: "does not run" for name in pending if name not in running}

    for name, why in wait_while(context.clock, faults, timeout=SETTLE_SECONDS, every=1.0).items():
        service = before.services[name]
        if service.started and all(node.ready for node in nodes):
            log = log_excerpt(context, host, service.unit)
            raise StepError(f"{host.name}: {name} {why} {limit_text(SETTLE_SECONDS)} after its restart{log}")
        context.warn(was_down_before(host, name, why, service))
    edits.clear_pending(context, host)


def _lease_renewal(context: StepContext, host: Host) -> str:
    lease = context.kube.find(kube.resources.LEASES, host.name, namespace="kube-node-lease") or {}
    return str(lease.get("spec", {}).get("renewTime", ""))


MOVE_KUBECONFIGS = MoveKubeconfigs()
