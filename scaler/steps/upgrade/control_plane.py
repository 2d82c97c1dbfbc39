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
from scaler.model.upgrade import API_SERVER, CONTROLLERS, MEMBER
from scaler.model.versions import minor
from scaler.steps.base import FixedDescription, NoUndo, without
from scaler.steps.control_plane.api_servers import must_be_ready, why_not_ready
from scaler.steps.control_plane.start_control_plane import must_be_healthy
from scaler.steps.control_plane.validate_apiserver import must_read_and_write
from scaler.steps.etcd.health import TIMEOUT_SECONDS, converge, peer_url, refuse_removal
from scaler.steps.etcd.leader import MOVE_ETCD_LEADER
from scaler.steps.load_balancers.backends import enable_if_ready, must_answer, out_of_service
from scaler.steps.units import log_excerpt
from scaler.steps.upgrade import components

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


def _upgrade(
    context: StepContext,
    host: Host,
    among: Collection[str],
    verify: Callable[[], None],
    why_final: Callable[[], str] = lambda: "",
) -> Failures:
    """Install, restart and ``verify`` the components; return the failure if their previous files work again.

    Raises StepError if they do not, or if ``why_final`` returns why they cannot once the new version has started.
    """
    started = False
    try:
        if failures := components.install(context, [host], among):
            raise StepError(failures[host.name])
        components.restart(context, host, among, new=True)
        started = True
        verify()
    except ScalerError as e:
        if started and (why := why_final()):
            raise StepError(f"{e.message}\nit keeps its new files: {why}", hint=e.hint) from e
        if error := catch_error(lambda: components.restore(context, host, among)) or catch_error(verify):
            raise StepError(f"{e.message}\nthe rollback failed too: {error.message}", hint=error.hint) from e
        return {host.name: f"{e.with_hint}\n{host.name} runs its previous {' and '.join(among)} again"}
    return {}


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
            final = partial(_why_etcd_is_final, context)
            failures = _upgrade(context, host, MEMBER, partial(_verify_member, context, host), final)
        components.forget(context, host, MEMBER)
        return failures


def _verify_member(context: StepContext, host: Host) -> None:
    if why := converge(context.clock, partial(why_member_needed, context), timeout=MEMBER_SECONDS, every=0.5):
        raise StepError(f"{why} after {limit_text(MEMBER_SECONDS)}{log_excerpt(context, host, 'etcd.service')}")
    if context.is_master(host):
        must_be_ready(context, host)


def _why_etcd_is_final(context: StepContext) -> str:
    """Return why no member can go back: when the last one has started, etcd raises the version of the cluster."""
    upgrade = components.upgrade_in(context.plan)
    before, wanted, found = upgrade.before.get("etcd", ""), upgrade.versions["etcd"], catch_error(context.etcd.inspect)
    running = [] if isinstance(found, ScalerError) else [minor(each.version) for each in found.status.values()]
    # If all members had the new version when this run was planned, the previous one is not known.
    may_go_back = (before != wanted and minor(before) == minor(wanted)) or any(each < minor(wanted) for each in running)
    return "" if may_go_back else "etcd does not start with an older minor once all members have run the new one"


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


UPGRADE_MEMBER, UPGRADE_API_SERVER, UPGRADE_CONTROLLERS = UpgradeMember(), UpgradeApiServer(), UpgradeControllers()
