"""Change one load balancer, etcd member, API server or pair of controllers while the others serve.

Each step ends with services that work: after a failure it restores the previous files itself. So no later failure has
anything to undo here.
"""

from __future__ import annotations

from contextlib import nullcontext
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from scaler.control_plane.load_balancers.steps import backends, keepalived
from scaler.control_plane.load_balancers.steps.install import keeping_vip, wait_for_holder
from scaler.control_plane.load_balancers.steps.vip import KEEPALIVED
from scaler.control_plane.steps import clients
from scaler.control_plane.steps.api_servers import is_ready
from scaler.control_plane.steps.restart import HostRestart
from scaler.control_plane.steps.start_control_plane import must_be_healthy
from scaler.control_plane.steps.validate_apiserver import must_read_and_write
from scaler.engine.host_context import StepContext, hosts_except
from scaler.errors import ScalerError, StepError
from scaler.model.findings import Finding
from scaler.model.plans.step import Failures, NoUndo
from scaler.network.load_balancers import Balancer

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.control_plane.may_stop import StopPolicy
    from scaler.maintenance.rolling.rollout import Rollout
    from scaler.model.inventory import Host
    from scaler.model.settings_change import HostChange, ServiceGroup

RESTORES = "After a failure, restore the previous files."


class _ServingRestart(HostRestart):
    """A restart of an etcd member or an API server; other masters may be down if one of them serves."""

    def refusal(self) -> Finding | None:
        """Also refuse to stop the last ready one of several API servers."""
        if refusal := super().refusal():
            return refusal
        ready = [master.name for master in self.context.masters if is_ready(self.context, master)]
        return self.refuse_unready_masters() if ready == [self.host.name] else None


class _ApiServerRestart(_ServingRestart):
    """A restart after which the API server must also read, write, and admit the cluster's own clients."""

    def verify(self) -> None:
        """Wait until the API server is ready, and test it."""
        super().verify()
        # An interrupted run may have locked these clients out before this restart.
        clients.must_pass(self.context, self.host, clients.required_probes(self.context, self.host))
        # Without the API, no other master serves, and this one may still be disabled.
        if not self.context.plan.without_api:
            backends.wait_for_api_endpoint(self.context)
            must_read_and_write(self.context, self.host)


@dataclass
class _InServiceRestart(HostRestart):
    """A change of ``units`` during which the host's API server keeps its clients."""

    units: tuple[str, ...] = ()

    def refusal(self) -> None:
        """Never refuse: nothing stops that the cluster needs."""

    def take_out(self) -> bool:
        """Leave the host in service."""
        return False

    def verify(self) -> None:
        """Check that the API answers."""
        backends.wait_for_api_endpoint(self.context)


class _ControllersRestart(_InServiceRestart):
    def verify(self) -> None:
        """Wait until the restarted controllers are healthy."""
        for unit in self.units:
            must_be_healthy(self.context, self.host, unit)


class _BalancerReload(_InServiceRestart):
    # A check that has failed before is no reason to roll the new files back.
    _check_has_passed = False

    def finish(self, action: Callable[[], None], remedy: Callable[[ScalerError], Failures] | None = None) -> Failures:
        """Let the holder of the VIP answer there while Keepalived reloads."""
        if self.context.cluster.settings.vip:
            self._check_has_passed = keepalived.read_state(self.context.ssh, self.host) == "passes"
        with keeping_vip(self.context, self.host) if KEEPALIVED in self.units else nullcontext():
            return super().finish(action, remedy)

    def verify(self) -> None:
        """Wait until the API answers through the load balancer, and exactly one host has the VIP."""
        context = self.context
        backends.must_serve(context, Balancer(self.host.name, self.host), (), exactly=False)
        # An interrupted run may have left this load balancer down.
        context.balancers_down.pop(self.host.name, None)
        if context.cluster.settings.vip and not context.plan.without_api:
            wait_for_holder(context, hosts_except(context.cluster.loadbalancers, context.balancers_down))
        super().verify()
        if self._check_has_passed:
            # Keepalived keeps the state from before its reload.
            context.clock.sleep(keepalived.CHANGE_SECONDS)
            keepalived.must_pass(context, context.cluster, [self.host])


def restart_for(
    context: StepContext, host: Host, group: ServiceGroup, change: HostChange, policy: StopPolicy
) -> HostRestart:
    """Return the sequence that guards and verifies the ``change`` of one ``group`` on ``host``."""
    units = change.restarts[group]
    if group == "loadbalancer":
        return _BalancerReload(context, host, policy, units=units)
    if not units:
        return _InServiceRestart(context, host, policy)
    if group == "controllers":
        return _ControllersRestart(context, host, policy, units=units)
    # A change that needs all masters leaves none disabled, whoever has disabled it.
    enables_masters = group in change.unfinished or policy.needs_all_others
    if group == "apiserver":
        return _ApiServerRestart(context, host, policy, may_have_disabled_masters=enables_masters)
    return _ServingRestart(
        context,
        host,
        policy,
        stops_member=True,
        moves_leader=True,
        verifies_all_members=policy.needs_all_others,
        may_have_disabled_masters=enables_masters,
    )


def _remedy(rollout: Rollout, restart: HostRestart, group: ServiceGroup, cause: ScalerError) -> Failures:
    """Make the services work again after ``cause``; the host is left to the operator if that fails."""
    try:
        return rollout.remedy(restart, group, cause)
    except StepError:
        restart.context.held[restart.host.name] = f"its rollback has failed; to continue, run: {rollout.command}"
        raise


class RollOutServices(NoUndo):
    """Ensure that one ``group`` of services works with the new files, or else with the previous ones."""

    rollout: Rollout
    group: ServiceGroup

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change the services on the only host."""
        (host,) = hosts
        rollout = self.rollout
        change = rollout.change_on(context, host)
        restart = restart_for(context, host, self.group, change, rollout.policy)
        # The kept files come first: they also show the next run that this one may have disabled the master.
        variables = rollout.keep(context, host, self.group)
        try:
            restart.take_out()
        except ScalerError:
            if self.group not in change.unfinished:
                rollout.forget(context, host, self.group)
            raise

        install = partial(rollout.install, context, host, self.group, variables)
        failures = restart.finish(install, partial(_remedy, rollout, restart, self.group))
        backends.wait_for_api_endpoint(context)
        rollout.forget(context, host, self.group)
        return failures


class RecoverServices(NoUndo):
    """Ensure that the services whose change was interrupted work, with the new or the previous files.

    The previous files stay kept, so the next plan continues on this host.
    """

    rollout: Rollout
    title = "Bring the API back"
    phase = "Recover"
    words = "bring the API back"
    description = (
        "Start the load balancer, etcd member or API server whose change was interrupted, and wait until it is ready.",
        f"{RESTORES} Enable the master in the load balancers.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Recover the services on the only host."""
        (host,) = hosts
        rollout = self.rollout
        change = rollout.change_on(context, host)
        for group in change.unfinished:
            restart = restart_for(context, host, group, change, rollout.policy)
            start = partial(rollout.activate, context, host, group)
            failures = restart.finish(start, partial(_remedy, rollout, restart, group))
            for name, reason in failures.items():
                # The command's next plan tries the change again.
                context.warn(Finding.note("recovered-by-rollback", reason, subject=name))
        # With a member on its own host, the masters become ready only now.
        backends.enable_ready_masters(context, excluding=())
        backends.wait_for_api_endpoint(context)
        return {}
