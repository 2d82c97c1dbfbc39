"""Renew the certificates of masters and etcd members: one host at a time, or at once where they have expired."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import GuardError, ScalerError, StepError
from scaler.gateways.clock import wait_while
from scaler.gateways.parallel import run_each
from scaler.gateways.timeouts import limit_text
from scaler.maintenance.certs.steps import files
from scaler.maintenance.certs.steps.services import APISERVER, ETCD, Restarts
from scaler.plan.quorum import quorum
from scaler.steps.base import FixedDescription, NoUndo, failures_on, without
from scaler.steps.control_plane.api_servers import is_ready, must_be_ready
from scaler.steps.etcd.health import converge
from scaler.steps.load_balancers.backends import enable_if_ready, out_of_service, read_backends

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

ETCD_SECONDS = 60.0
API_SECONDS = 90.0


class RenewControlPlane(FixedDescription):
    """Ensure that a master or an etcd member has its new certificates and uses them, while the others serve."""

    title = "Renew certificates of the control plane"
    commits = ""
    description = (
        "Replace the certificates, and keep the previous ones; etcd needs a restart only for a new CA.",
        "Disable the master in the load balancers, restart its API server, wait until it is ready, and enable it.",
        "Restart its other services that have new certificates, and verify the handshakes.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Replace the certificates, and restart what uses previous ones."""
        for host in hosts:
            interrupted = files.replace(context, host).unfinished
            _restart_in_turn(context, host, interrupted=interrupted)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Restore the previous certificates, and restart what uses the new ones."""
        files.restore(context, host)
        _restart_in_turn(context, host, interrupted=True)
        files.forget(context, host)


def _restart_in_turn(context: StepContext, host: Host, *, interrupted: bool) -> None:
    restarts, master = Restarts(context, host), context.is_master(host)
    if interrupted and master:
        # An earlier run may have left it disabled, or in the middle of its restart.
        if APISERVER not in restarts.pending:
            must_be_ready(context, host)
        enable_if_ready(context, ())
    healthy = _must_spare_member(context, host) if ETCD in restarts.pending and not restarts.is_down(ETCD) else 0
    if master and {ETCD, APISERVER} & set(restarts.pending):
        down = without(context.masters, {host.name, *_serving(context)})
        with out_of_service(context, host, down):
            _restart_member(context, host, restarts, healthy)
            restarts.restart([APISERVER])
            must_be_ready(context, host)
        if interrupted:
            enable_if_ready(context, ())
    _restart_member(context, host, restarts, healthy)
    restarts.restart(restarts.pending)
    restarts.verify()


def _serving(context: StepContext) -> set[str]:
    """Return the ready masters, except those that a person or an unfinished run has disabled in a load balancer."""
    unused = {each.address for backends in read_backends(context).values() for each in backends if not each.up}
    return _ready(context) - {master.name for master in context.masters if master.address in unused}


def _ready(context: StepContext) -> set[str]:
    masters = {master.name: master for master in context.masters}
    return {name for name, ready in run_each(masters, lambda n: is_ready(context, masters[n])).items() if ready is True}


def _must_spare_member(context: StepContext, host: Host) -> int:
    """Return the number of healthy voting members; raises GuardError if the restart of one would cost the quorum."""
    healthy = 0

    def refusal() -> str:
        nonlocal healthy
        state = context.etcd.inspect()
        healthy, voting = len(state.healthy), len(state.voting_members)
        # With one or two members, no restart keeps the quorum.
        return "" if healthy == voting or healthy > quorum(voting) else f"{healthy} of {voting} members are healthy"

    if why := converge(context.clock, refusal, timeout=ETCD_SECONDS):
        raise GuardError(
            f"{host.name}: a restart of etcd could cost the quorum: {why}; waited {limit_text(ETCD_SECONDS)}",
            hint="repair the other members first: scaler status",
        )
    return healthy


def _restart_member(context: StepContext, host: Host, restarts: Restarts, healthy: int) -> None:
    """Restart etcd if that is pending, and wait until as many members are ``healthy`` as before."""
    if ETCD not in restarts.pending:
        return
    restarts.restart([ETCD])

    def missing() -> str:
        state = context.etcd.inspect()
        return "" if len(state.healthy) >= healthy else "; ".join(state.why.values()) or "a member does not answer"

    if why := converge(context.clock, missing, timeout=ETCD_SECONDS):
        raise StepError(f"{host.name}: etcd is not healthy {limit_text(ETCD_SECONDS)} after its restart: {why}")


class RecoverControlPlane(FixedDescription, NoUndo):
    """Ensure that the masters and members whose certificates have expired serve again; ready ones keep running."""

    title = "Recover the control plane"
    commits = "its previous certificates had expired"
    description = (
        "Replace the certificates on all these hosts at once: one member of etcd alone has no quorum.",
        "Restart the services of the masters that are not ready, and wait until they are.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Replace all files, then restart etcd, the API servers and the rest, each on all hosts at once."""
        ready, restarts = _ready(context), dict[str, Restarts]()
        files.signer_of(context)

        def replace(host: Host) -> None:
            files.replace(context, host)

        def restart_member(host: Host) -> None:
            restarts[host.name] = own = Restarts(context, host)
            # While a master is ready, a member that runs may be needed for the quorum.
            own.restart([ETCD] if not ready or own.is_down(ETCD) else [])

        def restart_master(host: Host) -> None:
            own = restarts[host.name]
            own.restart([APISERVER])
            must_be_ready(context, host)
            own.restart(set(own.pending) - {ETCD})
            own.verify()

        failures = failures_on(hosts, replace)
        failures |= failures_on(without(hosts, failures), restart_member)
        masters = [host for host in without(hosts, {*failures, *ready}) if context.is_master(host)]
        return failures | failures_on(masters, restart_master)


class TakeLease(NoUndo):
    """Ensure that the API answers, and that the run holds the cluster's Lease from now on."""

    title = "Wait for the API and take the Lease"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Wait until the API answers at {settings.api_endpoint}; until then only this machine is locked."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Wait for the API, and take the Lease."""
        del hosts
        if why := wait_while(context.clock, context.kube.within(5).why_not_ready, timeout=API_SECONDS, every=1.0):
            raise ScalerError(
                f"the API does not answer through {context.cluster.settings.api_endpoint}: {why}; "
                f"waited {limit_text(API_SECONDS)}",
                hint="find the cause: scaler status",
            )
        context.take_lease()
        return {}


RENEW_CONTROL_PLANE = RenewControlPlane()
RECOVER_CONTROL_PLANE = RecoverControlPlane()
TAKE_LEASE = TakeLease()
