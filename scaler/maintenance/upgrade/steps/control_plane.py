"""Upgrade one etcd member, API server or pair of controllers while the others serve.

Each step ends with components that work: after a failure it restores the previous files itself. So no later failure
has anything to undo here.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.gateways.parallel import catch_error
from scaler.maintenance.upgrade.facts import etcd_cluster_version
from scaler.maintenance.upgrade.steps import components
from scaler.model.etcd import client_url, peer_url
from scaler.model.findings import Finding
from scaler.model.upgrade import API_SERVER, CONTROLLERS, MEMBER
from scaler.model.versions import Parts, minor
from scaler.plan import may_stop
from scaler.plan.step import NoUndo, Tag
from scaler.steps.control_plane.restart import HostRestart
from scaler.steps.control_plane.start_control_plane import must_be_healthy
from scaler.steps.control_plane.validate_apiserver import must_read_and_write
from scaler.steps.load_balancers.backends import enable_ready_masters, wait_for_api_endpoint

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.model.inventory import Host
    from scaler.plan.step import Failures
    from scaler.steps.base import StepContext

_RESTORES = "After a failure, restore the previous files."


def why_needed(context: StepContext, host: Host, *, stops_member: bool) -> str:
    """Return why the upgrade of the control plane cannot begin with ``host``; empty if it can."""
    state = context.etcd.inspect()
    if stops_member:
        refusal = may_stop.refuse_stop_at(state, peer_url(host), may_stop.UPGRADE)
    else:
        refusal = may_stop.refuse_stop(state, None, may_stop.UPGRADE)
    # Also if the host has only etcd: the API servers are next.
    refusal = refusal or HostRestart(context, host, may_stop.UPGRADE).refuse_unready_masters()
    return refusal.message if refusal else ""


def _member_restart(context: StepContext, host: Host) -> HostRestart:
    return HostRestart(
        context,
        host,
        may_stop.UPGRADE,
        stops_member=True,
        moves_leader=True,
        verifies_all_members=True,
        may_have_disabled_masters=True,
    )


class _ApiServerUpgrade(HostRestart):
    """A restart after which the API server must also read and write."""

    def verify(self) -> None:
        """Wait until the API server is ready, and test it."""
        super().verify()
        # The only master is the backend that answers.
        wait_for_api_endpoint(self.context)
        must_read_and_write(self.context, self.host)


def _install_and_restart(context: StepContext, host: Host, among: Collection[str]) -> None:
    if failures := components.install(context, [host], among):
        raise StepError(failures[host.name])
    components.restart(context, host, among, new=True)


def _roll_back(
    context: StepContext, host: Host, among: Collection[str], verify: Callable[[], None], cause: ScalerError
) -> Failures:
    """Restore the previous files, and return ``cause`` as the failure; raises StepError if they do not work."""
    if error := catch_error(lambda: components.restore(context, host, among)) or catch_error(verify):
        raise StepError(f"{cause.message}\nthe rollback failed too: {error.message}", hint=error.hint) from cause
    return {host.name: f"{cause.with_hint}\n{host.name} runs its previous {' and '.join(among)} again"}


class UpgradeMember(NoUndo):
    """Ensure that the etcd member runs the new version, and has caught up."""

    name = "member_upgraded"
    title = "Upgrade etcd"
    phase = "Upgrade"
    words = "upgrade etcd"
    tags = (Tag.DISABLES_BACKEND, Tag.PAUSES_API_SERVERS)
    description = (
        "Check that all other members are healthy. Move etcd's leader, and disable a master in the load balancers.",
        f"Install the new binaries, restart etcd, and wait until all members are healthy. {_RESTORES}",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Upgrade the member on the only host."""
        (host,) = hosts
        install = partial(_install_and_restart, context, host, MEMBER)
        failures = _member_restart(context, host).run(install, partial(_repair_member, context, host))
        wait_for_api_endpoint(context)
        components.forget(context, host, MEMBER)
        return failures


def _repair_member(context: StepContext, host: Host, cause: ScalerError) -> Failures:
    """Make a member work that has failed with ``cause``; return the failure if that took its previous files.

    Raises StepError if it does not work. It then has the binary that can read its data.
    """
    verify = _member_restart(context, host).verify
    if _keeps_minor(context):
        return _roll_back(context, host, MEMBER, verify, cause)

    if not _has_new_minor(context, host):
        try:
            return _roll_back(context, host, MEMBER, verify, cause)
        except StepError as e:
            if _keeps_minor(context):
                raise
            # The member may have migrated its data, and exited before that could be seen.
            cause = e

    # A restart also reports an error if etcd only takes long to start, or if the response is lost.
    if not (catch_error(lambda: _install_and_restart(context, host, MEMBER)) or catch_error(verify)):
        message = f"etcd runs its new version after an error: {cause.message}"
        context.warn(Finding.note("member-started-late", message, subject=host.name))
        return {}
    raise StepError(
        f"{cause.message}\nit keeps its new files: "
        "etcd does not start with an older minor once all members have run the new one",
        hint=cause.hint or f"see journalctl -u etcd on {host.name}; then run the same command again",
    ) from cause


def _running_minors(context: StepContext) -> list[Parts]:
    state = catch_error(context.etcd.inspect)
    if isinstance(state, ScalerError):
        return []
    return [minor(status.version) for status in state.status.values()]


def _keeps_minor(context: StepContext) -> bool:
    """Return whether the cluster certainly has its old minor: the upgrade is a patch, or a member runs that minor."""
    upgrade = components.upgrade_in(context.plan)
    before, wanted = upgrade.before.get("etcd", ""), upgrade.versions["etcd"]
    # If both are equal, the previous version could not be read.
    is_patch = before != wanted and minor(before) == minor(wanted)
    return is_patch or any(running < minor(wanted) for running in _running_minors(context))


def _has_new_minor(context: StepContext, host: Host) -> bool:
    """Return whether the leader has raised the version of the cluster, or is about to, since all members run."""
    cluster, wanted = context.cluster, components.upgrade_in(context.plan).versions["etcd"]
    if _running_minors(context).count(minor(wanted)) == len(cluster.etcd):
        return True
    urls = [client_url(member) for member in cluster.etcd]
    version = catch_error(lambda: etcd_cluster_version(context.ssh, host, urls, cluster.settings))
    return isinstance(version, str) and minor(version) >= minor(wanted)


class UpgradeApiServer(NoUndo):
    """Ensure that the API server runs the new version, and has read and written before it gets clients again."""

    name = "apiserver_upgraded"
    title = "Upgrade the API server"
    phase = "Upgrade"
    words = "upgrade the API server"
    tags = (Tag.DISABLES_BACKEND,)
    description = (
        "Check that all other API servers are ready, and disable the master in the load balancers.",
        f"Install the new files, restart the API server, and test that it is ready, reads and writes. {_RESTORES}",
        "Enable the master in the load balancers.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Upgrade the API server on the only host."""
        (host,) = hosts
        restart = _ApiServerUpgrade(context, host, may_stop.UPGRADE, may_have_disabled_masters=True)
        install = partial(_install_and_restart, context, host, API_SERVER)
        failures = restart.run(install, partial(_roll_back, context, host, API_SERVER, restart.verify))
        components.forget(context, host, API_SERVER)
        return failures


class UpgradeControllers(NoUndo):
    """Ensure that the controller manager and the scheduler run the new version."""

    name = "controllers_upgraded"
    title = "Upgrade the controllers"
    phase = "Upgrade"
    words = "upgrade the controller manager and the scheduler"
    description = (
        f"Install and restart the controller manager and the scheduler, and wait until both are healthy. {_RESTORES}",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Upgrade the controllers on the only host."""
        (host,) = hosts
        names = components.upgrade_in(context.plan).on(host.name).among(CONTROLLERS)

        def verify() -> None:
            for name in names:
                must_be_healthy(context, host, f"{name}.service")

        cause = catch_error(lambda: _install_and_restart(context, host, names)) or catch_error(verify)
        failures = _roll_back(context, host, names, verify, cause) if cause else {}
        components.forget(context, host, names)
        return failures


class RecoverUpgrade(NoUndo):
    """Ensure that a member or an API server whose upgrade was interrupted works, in either version.

    The previous files stay kept, so the upgrade continues on this host.
    """

    name = "upgrade_recovered"
    title = "Bring the API back"
    phase = "Recover"
    words = "bring the API back"
    description = (
        "Start the etcd member or the API server whose upgrade was interrupted, and wait until it is ready.",
        f"{_RESTORES} Enable the master in the load balancers.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Recover the components on the only host."""
        (host,) = hosts
        own = components.upgrade_in(context.plan).on(host.name)
        rolled_back: Failures = {}
        if own.among(MEMBER):
            start = partial(components.restart, context, host, MEMBER, new=False)
            rolled_back |= _member_restart(context, host).finish(start, partial(_repair_member, context, host))
        if own.among(API_SERVER):
            restart = HostRestart(context, host, may_stop.UPGRADE, may_have_disabled_masters=True)
            start = partial(components.restart, context, host, API_SERVER, new=False)
            rolled_back |= restart.finish(start, partial(_roll_back, context, host, API_SERVER, restart.verify))
        for name, reason in rolled_back.items():
            # The command's next plan tries the upgrade again.
            context.warn(Finding.note("recovered-by-rollback", reason, subject=name))
        # With a member on its own host, the masters become ready only now.
        enable_ready_masters(context, excluding=())
        wait_for_api_endpoint(context)
        return {}


RECOVER_UPGRADE = RecoverUpgrade()
UPGRADE_MEMBER, UPGRADE_API_SERVER, UPGRADE_CONTROLLERS = UpgradeMember(), UpgradeApiServer(), UpgradeControllers()
