"""Validate and probe each load balancer while planning, as the run does when it changes their backends."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.parallel import run_each
from scaler.control_plane.load_balancers.files import must_validate
from scaler.control_plane.load_balancers.steps import backends
from scaler.control_plane.steps.api_servers import is_ready
from scaler.engine import down_balancers
from scaler.engine.down_balancers import changes_balancers
from scaler.engine.host_context import hosts_except
from scaler.errors import PreflightError, ScalerError, StepError
from scaler.network.load_balancers.on_hosts import OnHosts

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.findings import Finding
    from scaler.model.inventory import Host
    from scaler.network.load_balancers import Balancer

# Enough for a health check to pass twice, or for a connection to a lost master to time out.
_SECONDS = 10.0


class _CutOffError(StepError):
    """A worker's own load balancer reaches no master."""


def check(context: StepContext) -> list[Finding]:
    """Raise PreflightError if the update of a load balancer would fail; return warnings about those left out."""
    plan = context.plan
    if not changes_balancers(plan):
        return []
    # In a replacement, the load balancer of the leaving master is updated too.
    skipped = set() if plan.joining else {host.name for host in plan.leaving}
    balancers = {balancer.name: balancer for balancer in backends.reachable_balancers(context, skipped)}
    ready = [master for master in hosts_except(context.masters, skipped) if is_ready(context, master)]
    errors = run_each(balancers, lambda name: _must_serve(context, balancers[name], ready))
    cut_off: dict[str, ScalerError] = {name: error for name, error in errors.items() if isinstance(error, _CutOffError)}
    if refusals := [error.message for name, error in errors.items() if error and name not in cut_off]:
        raise PreflightError(
            "\n".join(refusals),
            hint="check the firewalls and the load balancer's log there, or stop it so that scaler leaves it out; "
            "nothing was changed",
        )
    context.balancers_down.update(cut_off)
    # scaler's own files are validated only if somebody has edited them, since that takes a playbook.
    if not isinstance(backends.driver_of(context), OnHosts):
        must_validate(context, context.ssh, balancers.keys() - cut_off.keys())
    return down_balancers.balancer_warnings(plan, context.cluster, cut_off)


def _must_serve(context: StepContext, balancer: Balancer, ready: Sequence[Host]) -> None:
    """Raise StepError unless ``balancer`` serves the ``ready`` masters that it lists; the run adds the others."""
    driver, clients = backends.driver_of(context), backends.driver_clients(context)
    listed = driver.serving(clients, balancer)
    enabled = {backend.address for backend in listed if not backend.disabled}
    masters = [master for master in ready if master.address in enabled]
    if not masters:
        return
    if all(backend.up for backend in listed) and not driver.probe(clients, balancer):
        return
    try:
        backends.must_serve(context, balancer, masters, exactly=False, seconds=_SECONDS)
    except StepError as e:
        cluster = context.cluster
        is_workers_own = balancer.host in cluster.working() and balancer.host not in cluster.loadbalancers
        if is_workers_own and not any(backend.up for backend in listed):
            raise _CutOffError(e.message) from e
        raise
