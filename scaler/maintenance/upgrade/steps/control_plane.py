"""Upgrade one etcd member, API server or pair of controllers while the others serve.

Each step ends with components that work: after a failure it restores the previous files itself. So no later failure
has anything to undo here.
"""

from __future__ import annotations

from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING

from scaler.errors import GuardError, ScalerError, StepError
from scaler.gateways.parallel import catch_error
from scaler.gateways.timeouts import limit_text
from scaler.maintenance.upgrade.facts import etcd_cluster_version
from scaler.maintenance.upgrade.steps import components
from scaler.model.upgrade import API_SERVER, CONTROLLERS, MEMBER
from scaler.model.versions import Parts, minor
from scaler.steps.base import FixedDescription, NoUndo, without
from scaler.steps.control_plane.api_servers import must_be_ready, why_not_ready
from scaler.steps.control_plane.start_control_plane import must_be_healthy
from scaler.steps.control_plane.validate_apiserver import must_read_and_write
from scaler.steps.etcd.health import TIMEOUT_SECONDS, client_url, converge, peer_url, refuse_removal
from scaler.steps.etcd.leader import MOVE_ETCD_LEADER
from scaler.steps.load_balancers.backends import enable_if_ready, must_answer, out_of_service
from scaler.steps.units import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Sequence

    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext

MEMBER_SECONDS = 120.0
_RESTORES = "After a failure, restore the previous files."


def why_member_needed(context: StepContext, host: Host | None = None) -> str:
    """Return what is wrong with etcd, apart from the member on ``host``; empty if nothing is."""
    state = context.etcd.inspect()
    own = state.at(peer_url(host)) if host else None
    if down := [m.called for m in state.voting_members if m != own and m.id not in state.healthy]:
        return f"etcd is unhealthy on {', '.join(down)}"
    # Without this member, a cluster of one or two has no quorum, and no leader to agree on.
    refusal = refuse_removal(state, context.own_members, ()) if own is None or own.id in state.healthy else None
    return refusal.text if refusal else ""


def why_master_needed(context: StepContext, host: Host) -> str:
    """Return which other API servers are not ready; empty if all are."""
    reasons = {each.name: why_not_ready(context, each) for each in without(context.masters, {host.name})}
    return "; ".join(f"the API server of {name} is not ready: {why}" for name, why in reasons.items() if why)


def _must_be_spared(context: StepContext, why_needed: Callable[[], str]) -> None:
    if why := converge(context.clock, why_needed, timeout=TIMEOUT_SECONDS, every=1.0):
        raise GuardError(
            f"it cannot restart now: {why}; waited {limit_text(TIMEOUT_SECONDS)}",
            hint="repair that first; see scaler status",
        )


@contextmanager
def _out_of_service(context: StepContext, host: Host) -> Iterator[None]:
    """Disable a master in the load balancers during the block; an earlier run may have left it disabled in some."""
    if not context.is_master(host):
        yield
        return
    _must_be_spared(context, partial(why_master_needed, context, host))
    enable_if_ready(context, ())
    with out_of_service(context, host):
        yield
    enable_if_ready(context, ())
    must_answer(context)


def _install_and_restart(context: StepContext, host: Host, among: Collection[str]) -> None:
    if failures := components.install(context, [host], among):
        raise StepError(failures[host.name])
    components.restart(context, host, among, new=True)


def _upgrade(context: StepContext, host: Host, among: Collection[str], verify: Callable[[], None]) -> Failures:
    """Install, restart and ``verify`` the components; return the failure if their previous files work again."""
    cause = catch_error(lambda: _install_and_restart(context, host, among)) or catch_error(verify)
    return _roll_back(context, host, among, verify, cause) if cause else {}


def _roll_back(
    context: StepContext, host: Host, among: Collection[str], verify: Callable[[], None], cause: ScalerError
) -> Failures:
    """Restore the previous files, and return ``cause`` as the failure; raises StepError if they do not work."""
    if error := catch_error(lambda: components.restore(context, host, among)) or catch_error(verify):
        raise StepError(f"{cause.message}\nthe rollback failed too: {error.message}", hint=error.hint) from cause
    return {host.name: f"{cause.with_hint}\n{host.name} runs its previous {' and '.join(among)} again"}


class UpgradeMember(FixedDescription, NoUndo):
    """Ensure that the etcd member runs the new version, and has caught up."""

    title = "Upgrade etcd"
    description = (
        "Check that all other members are healthy. Move etcd's leader, and disable a master in the load balancers.",
        f"Install the new binaries, restart etcd, and wait until all members are healthy. {_RESTORES}",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Upgrade the member on the only host."""
        (host,) = hosts
        _must_be_spared(context, partial(why_member_needed, context, host))
        state = context.etcd.inspect()
        if state.leader and state.voting_members[1:]:
            MOVE_ETCD_LEADER.apply(context, hosts)
        with _out_of_service(context, host):
            failures = _start_member(context, host, partial(_install_and_restart, context, host, MEMBER))
        components.forget(context, host, MEMBER)
        return failures


def _verify_member(context: StepContext, host: Host) -> None:
    if why := converge(context.clock, partial(why_member_needed, context), timeout=MEMBER_SECONDS, every=0.5):
        raise StepError(f"{why} after {limit_text(MEMBER_SECONDS)}{log_excerpt(context, host, 'etcd.service')}")
    if context.is_master(host):
        must_be_ready(context, host)


def _start_member(context: StepContext, host: Host, start: Callable[[], None]) -> Failures:
    """Call ``start``, and verify the member; return the failure if it works with its previous files instead.

    Raises StepError if it does not work. It then has the binary that can read its data.
    """
    verify = partial(_verify_member, context, host)
    cause = catch_error(start) or catch_error(verify)
    if cause is None:
        return {}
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
        context.warn(f"{host.name}: etcd runs its new version after an error: {cause.message}")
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


class UpgradeApiServer(FixedDescription, NoUndo):
    """Ensure that the API server runs the new version, and has read and written before it gets clients again."""

    title = "Upgrade the API server"
    description = (
        "Check that all other API servers are ready, and disable the master in the load balancers.",
        f"Install the new files, restart the API server, and test that it is ready, reads and writes. {_RESTORES}",
        "Enable the master in the load balancers.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Upgrade the API server on the only host."""
        (host,) = hosts

        def verify() -> None:
            must_be_ready(context, host)
            # The only master is the backend that answers.
            must_answer(context)
            must_read_and_write(context, host)

        with _out_of_service(context, host):
            failures = _upgrade(context, host, API_SERVER, verify)
        components.forget(context, host, API_SERVER)
        return failures


class UpgradeControllers(FixedDescription, NoUndo):
    """Ensure that the controller manager and the scheduler run the new version."""

    title = "Upgrade the controllers"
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

        failures = _upgrade(context, host, names, verify)
        components.forget(context, host, names)
        return failures


class RecoverUpgrade(FixedDescription, NoUndo):
    """Ensure that a member or an API server whose upgrade was interrupted works, in either version.

    The previous files stay kept, so the upgrade continues on this host.
    """

    title = "Bring the API back"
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
            rolled_back |= _start_member(context, host, partial(components.restart, context, host, MEMBER, new=False))
        if own.among(API_SERVER):
            start = partial(components.restart, context, host, API_SERVER, new=False)
            verify = partial(must_be_ready, context, host)
            if cause := catch_error(start) or catch_error(verify):
                rolled_back |= _roll_back(context, host, API_SERVER, verify, cause)
        for reason in rolled_back.values():
            context.warn(reason)
        enable_if_ready(context, ())
        must_answer(context)
        return {}


RECOVER_UPGRADE = RecoverUpgrade()
UPGRADE_MEMBER, UPGRADE_API_SERVER, UPGRADE_CONTROLLERS = UpgradeMember(), UpgradeApiServer(), UpgradeControllers()
