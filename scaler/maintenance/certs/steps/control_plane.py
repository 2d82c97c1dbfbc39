"""Renew the certificates of masters and etcd members: one host at a time, or at once where they have expired."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.timeouts import limit_text
from scaler.control_plane import may_stop
from scaler.control_plane.steps.api_servers import must_be_ready, probe_each
from scaler.control_plane.steps.restart import HostRestart
from scaler.engine.host_context import failures_on, hosts_except
from scaler.errors import ScalerError
from scaler.maintenance.certs.steps import files
from scaler.maintenance.certs.steps.services import APISERVER, ETCD, Restarts
from scaler.model.plans.step import NoUndo, Right, Step, Tag

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures

API_SECONDS = 90.0


class RenewControlPlane(Step):
    """Ensure that a master or an etcd member has its new certificates and uses them, while the others serve."""

    name = "control_plane_certs_renewed"
    title = "Renew certificates of the control plane"
    phase = "Renew"
    words = "Control plane ({hosts}), one at a time: replace files, disable, restart, enable"
    tags = (Tag.DISABLES_BACKEND, Tag.PAUSES_API_SERVERS, Tag.UNDO_RESTARTS_KUBELET)
    rights = (Right.WITHDRAW_API_ENDPOINT,)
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
    """Restart the host's services that use previous certificates; etcd and the API server out of service."""
    services = Restarts(context, host)
    # A member that is down is only started, which cannot cost the quorum.
    stops_member = ETCD in services.pending and not services.is_down(ETCD)
    restart = HostRestart(
        context, host, may_stop.RESTART, stops_member=stops_member, may_have_disabled_masters=interrupted
    )

    def restart_control_plane() -> None:
        services.restart([ETCD])
        restart.wait_for_member()
        services.restart([APISERVER])

    if ETCD in services.pending or APISERVER in services.pending:
        restart.run(restart_control_plane)
    elif interrupted:
        # The earlier run may have ended right after the restart.
        restart.verify()
        restart.put_back()
    services.restart(services.pending)
    services.verify()


def _ready(context: StepContext) -> set[str]:
    return {name for name, why_not in probe_each(context, context.masters).items() if not why_not}


class RecoverControlPlane(NoUndo):
    """Ensure that the masters and members whose certificates have expired serve again; ready ones keep running."""

    name = "control_plane_recovered"
    title = "Recover the control plane"
    phase = "Renew"
    words = "Recover ({hosts}), all at once: replace files, restart the masters that are not ready"
    tags = (Tag.REPLACES_EXPIRED,)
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
        failures |= failures_on(hosts_except(hosts, failures), restart_member)
        masters = [host for host in hosts_except(hosts, {*failures, *ready}) if context.is_master(host)]
        return failures | failures_on(masters, restart_master)


class TakeLease(NoUndo):
    """Ensure that the API answers, and that the run holds the cluster's Lease from now on."""

    name = "lease_taken"
    title = "Wait for the API and take the Lease"
    phase = "Finish"
    words = "Wait for the API, and take the Lease"
    tags = (Tag.ACTS_ELSEWHERE,)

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
