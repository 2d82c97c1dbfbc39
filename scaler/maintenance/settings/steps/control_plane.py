"""Change the settings of one load balancer, etcd member, API server or pair of controllers while the others serve.

Each step ends with services that work: after a failure it restores the previous files itself. So no later failure has
anything to undo here.
"""

from __future__ import annotations

from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING

from scaler.drivers.lb import Balancer
from scaler.errors import ScalerError, StepError
from scaler.gateways.parallel import catch_error
from scaler.maintenance.settings.steps import files
from scaler.model.findings import Finding
from scaler.plan import may_stop
from scaler.plan.step import Failures, NoUndo, Right, Tag
from scaler.steps.base import StepContext, hosts_except
from scaler.steps.control_plane import clients
from scaler.steps.control_plane.api_servers import is_ready
from scaler.steps.control_plane.restart import HostRestart
from scaler.steps.control_plane.start_control_plane import must_be_healthy
from scaler.steps.control_plane.validate_apiserver import must_read_and_write
from scaler.steps.load_balancers import backends, keepalived
from scaler.steps.load_balancers.install import keeping_vip, wait_for_holder
from scaler.steps.load_balancers.vip import KEEPALIVED

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from scaler.model.inventory import Host
    from scaler.model.settings_change import HostChange, ServiceGroup

_RESTORES = "After a failure, restore the previous files."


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


class _InServiceRestart(HostRestart):
    """A change during which the host's API server keeps its clients."""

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
        for unit in files.change_on(self.context, self.host).restarts["controllers"]:
            must_be_healthy(self.context, self.host, unit)


class _BalancerReload(_InServiceRestart):
    # A check that has failed before is no reason to roll the new files back.
    _check_has_passed = False

    def finish(self, action: Callable[[], None], remedy: Callable[[ScalerError], Failures] | None = None) -> Failures:
        """Let the holder of the VIP answer there while Keepalived reloads."""
        if self.context.cluster.settings.vip:
            self._check_has_passed = keepalived.read_state(self.context.ssh, self.host) == "passes"
        reloads_keepalived = KEEPALIVED in files.change_on(self.context, self.host).restarts["loadbalancer"]
        with keeping_vip(self.context, self.host) if reloads_keepalived else nullcontext():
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


def restart_for(context: StepContext, host: Host, group: ServiceGroup, change: HostChange) -> HostRestart:
    """Return the sequence that guards and verifies the ``change`` of one ``group`` on ``host``."""
    policy = may_stop.RESTART
    is_resumed = group in change.unfinished
    if group == "loadbalancer":
        return _BalancerReload(context, host, policy)
    if not change.restarts[group]:
        return _InServiceRestart(context, host, policy)
    if group == "etcd":
        return _ServingRestart(
            context, host, policy, stops_member=True, moves_leader=True, may_have_disabled_masters=is_resumed
        )
    if group == "apiserver":
        return _ApiServerRestart(context, host, policy, may_have_disabled_masters=is_resumed)
    return _ControllersRestart(context, host, policy)


def _roll_back(restart: HostRestart, group: ServiceGroup, cause: ScalerError) -> Failures:
    """Restore the previous files, and return ``cause`` as the failure; raises StepError if they do not work."""
    name = restart.host.name

    def restore() -> None:
        files.restore(restart.context, restart.host, group)
        restart.verify()

    if error := catch_error(restore):
        restart.context.held[name] = "its rollback has failed; to continue, run: scaler apply"
        raise StepError(f"{cause.message}\nthe rollback failed too: {error.message}", hint=error.hint) from cause
    return {name: f"{cause.message}\n{name} has its previous files back; {files.ADVICE}"}


class ConfigureServices(NoUndo):
    """Ensure that one ``group`` of services works with the new settings, or else with the previous ones."""

    group: ServiceGroup
    phase = "Configure"

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change the settings on the only host."""
        (host,) = hosts
        change = files.change_on(context, host)
        restart = restart_for(context, host, self.group, change)
        # The kept files come first: they also show the next run that this one may have disabled the master.
        variables = files.keep(context, host, self.group)
        try:
            restart.take_out()
        except ScalerError:
            if self.group not in change.unfinished:
                files.forget(context, host, self.group)
            raise

        def write_and_restart() -> None:
            if failures := files.write(context, hosts, {host.name: variables}):
                raise StepError(failures[host.name])
            files.activate(context, host, self.group)

        failures = restart.finish(write_and_restart, partial(_roll_back, restart, self.group))
        backends.wait_for_api_endpoint(context)
        files.forget(context, host, self.group)
        return failures


class RecoverSettings(NoUndo):
    """Ensure that the services whose change was interrupted work, with either settings.

    The previous files stay kept, so the next plan continues on this host.
    """

    name = "settings_recovered"
    title = "Bring the API back"
    phase = "Recover"
    words = "bring the API back"
    description = (
        "Start the load balancer, etcd member or API server whose change was interrupted, and wait until it is ready.",
        f"{_RESTORES} Enable the master in the load balancers.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Recover the services on the only host."""
        (host,) = hosts
        change = files.change_on(context, host)
        for group in change.unfinished:
            restart = restart_for(context, host, group, change)
            failures = restart.finish(
                partial(files.activate, context, host, group), partial(_roll_back, restart, group)
            )
            for name, reason in failures.items():
                # The command's next plan tries the settings again.
                context.warn(Finding.note("recovered-by-rollback", reason, subject=name))
        # With a member on its own host, the masters become ready only now.
        backends.enable_ready_masters(context, excluding=())
        backends.wait_for_api_endpoint(context)
        return {}


RECOVER_SETTINGS = RecoverSettings()


class ConfigureBalancer(ConfigureServices):
    """Configure the load balancer of one host."""

    name = "balancer_configured"
    title = "Configure the load balancer"
    words = "configure the load balancer"
    group = "loadbalancer"
    description = ("Validate and write its files, reload it, and wait until the API answers through it.", _RESTORES)


class ConfigureMember(ConfigureServices):
    """Configure etcd of one host."""

    name = "member_configured"
    title = "Configure etcd"
    words = "configure etcd"
    tags = (Tag.DISABLES_BACKEND, Tag.PAUSES_API_SERVERS)
    group = "etcd"
    description = (
        "Check that etcd keeps its quorum. Move etcd's leader, and disable a master in the load balancers.",
        f"Write the files, restart etcd, and wait until the member has caught up. {_RESTORES}",
    )


class ConfigureApiServer(ConfigureServices):
    """Configure the API server of one host."""

    name = "apiserver_configured"
    title = "Configure the API server"
    words = "configure the API server"
    tags = (Tag.DISABLES_BACKEND,)
    rights = (Right.PROBE_API_SERVERS, Right.WITHDRAW_API_ENDPOINT)
    group = "apiserver"
    description = (
        "Check that another API server is ready, if there is one, and disable the master in the load balancers.",
        f"Write the files, restart the API server, and test that it is ready, reads and writes. {_RESTORES}",
        "Test that it admits kubelets, controllers and the load balancers' check, and enable the master again.",
    )


class ConfigureControllers(ConfigureServices):
    """Configure the controllers of one host."""

    name = "controllers_configured"
    title = "Configure the controllers"
    words = "configure the controller manager or the scheduler"
    group = "controllers"
    description = (
        "Write the files, restart the controller manager or the scheduler, and wait until it is healthy.",
        _RESTORES,
    )


CONFIGURE_BALANCER = ConfigureBalancer()
CONFIGURE_MEMBER = ConfigureMember()
CONFIGURE_API_SERVER = ConfigureApiServer()
CONFIGURE_CONTROLLERS = ConfigureControllers()
