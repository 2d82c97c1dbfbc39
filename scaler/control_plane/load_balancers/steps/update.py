"""Validate and update the load balancer backends, one load balancer at a time.

Each configuration is validated and reloaded, and the load balancer must serve before the next one is updated.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.ansible.playbooks import is_lost
from scaler.clients.parallel import run_each
from scaler.control_plane.load_balancers.steps.backends import (
    describe_update,
    driver_clients,
    driver_of,
    leave_out,
    must_serve,
    reachable_balancers,
    read_backends,
    refuses_login,
    serving_balancers,
    suppress_error_if_down,
    vip_holder_last,
    wait_for_api_endpoint,
)
from scaler.control_plane.steps.api_servers import is_ready
from scaler.engine.host_context import hosts_except
from scaler.errors import ScalerError, StepError, UnreachableError
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.network.load_balancers import must_set_backends

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures
    from scaler.network.load_balancers import Balancer

# If every worker has a load balancer, one is updated first, then batches of this fraction of them.
BATCH = 0.1


class ValidateLoadBalancers(NoUndo):
    """Ensure that the program of each load balancer that serves accepts the configuration with the new master."""

    name = "balancers_rehearsed"
    title = "Validate load balancer configurations"
    phase = "Prepare"
    words = "validate load balancers"
    tags = (Tag.ACTS_ELSEWHERE,)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Let each load balancer ({settings.loadbalancer}) validate its new configuration; nothing is changed."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Validate the load balancers' configuration with ``hosts`` as new masters; raises StepError if invalid."""
        balancers = serving_balancers(context)
        masters = [*context.masters, *hosts]
        failures = _validate(context, balancers, masters)
        # A lost connection says nothing about the configuration.
        configuration_was_rejected = any(not is_lost(why) for why in failures.values())
        if configuration_was_rejected:
            raise StepError("\n".join(f"{name}: {why}" for name, why in failures.items()))
        return {}


def _validate(context: StepContext, balancers: Sequence[Balancer], masters: Sequence[Host]) -> Failures:
    """Let ``balancers`` validate a configuration with ``masters`` as the backends; return the failures."""
    driver = driver_of(context)
    each_worker_has_balancer = driver.everywhere
    if not each_worker_has_balancer:
        return driver.validate(driver_clients(context), balancers, masters)
    # All workers have the same configuration, so the first reachable one is enough.
    failures: Failures = {}
    for balancer in balancers:
        failures = driver.validate(driver_clients(context), [balancer], masters)
        was_unreachable = any(is_lost(why) for why in failures.values())
        if not was_unreachable:
            break
    return failures


VALIDATE_LOAD_BALANCERS = ValidateLoadBalancers()


class UpdateLoadBalancers(NoUndo):
    """Ensure that all masters are backends of each load balancer, all up, and that the API answers through it."""

    name = "balancers_updated"
    title = "Update load balancer backends"
    phase = "Serve"
    words = "update load balancers"
    tags = (Tag.ACTS_ELSEWHERE, Tag.SETS_BACKENDS)
    completes_join = ("masters",)
    commits = "it is a backend of the load balancers"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        return describe_update(plan, settings, "the new backend is up")

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Update each load balancer; if one fails, restore the backends of those that were already updated."""
        # adds_to names the inventory group that the hosts join; it is empty if they stay in their groups.
        plan_adds_hosts = bool(context.plan.adds_to)
        if not plan_adds_hosts:
            # The plan is a repair, so there are no former backends to restore.
            outdated_balancers = _outdated(context, context.masters)
            set_backends(context, outdated_balancers, context.masters, former=[])
            return {}
        # An earlier step has added ``hosts``, the new masters, to context.masters.
        former_masters = hosts_except(context.masters, {host.name for host in hosts})
        set_backends(context, serving_balancers(context), context.masters, former_masters)
        return {}


def _outdated(context: StepContext, masters: Sequence[Host], away: Collection[str] = ()) -> list[Balancer]:
    """Return the load balancers that do not send to exactly ``masters``, except those on the hosts ``away``."""
    wanted = {master.address for master in masters}
    names = set()
    for name, backends in read_backends(context, away).items():
        addresses = {backend.address for backend in backends}
        if addresses != wanted or not all(backend.up for backend in backends):
            names.add(name)
    return [balancer for balancer in reachable_balancers(context) if balancer.name in names]


def set_backends(
    context: StepContext, balancers: Sequence[Balancer], masters: Sequence[Host], former: Sequence[Host]
) -> None:
    """Make ``masters`` the only backends of ``balancers``.

    If an update fails, the load balancers changed so far get the ``former`` masters back, and StepError is raised.
    """
    each_worker_has_balancer = driver_of(context).everywhere
    if each_worker_has_balancer:
        _set_in_batches(context, balancers, masters, former)
        return
    attempted = []
    try:
        # The holder of the VIP comes last, so that a faulty change fails on a standby first.
        for balancer in vip_holder_last(context, balancers):
            context.say(f"{balancer.name}: setting the backends to {_names(masters)}")
            attempted.append(balancer)
            _update_and_verify(context, balancer, masters)
    except ScalerError as e:
        restore_errors = _restore(context, attempted, former)
        raise StepError("\n".join([e.message, *restore_errors]), hint=e.hint) from e


def _update_and_verify(context: StepContext, balancer: Balancer, masters: Sequence[Host]) -> None:
    """Make ``masters`` the backends of ``balancer``; verify that it serves them, and that the API still answers."""
    driver = driver_of(context)
    # The block reloads the configuration, which may itself stop the load balancer. So an error is suppressed only if
    # the whole host is unreachable.
    with suppress_error_if_down(context, balancer, reloads=True):
        must_set_backends(driver, driver_clients(context), balancer, masters)
        must_serve(context, balancer, masters)
        context.changed_hosts.add(balancer.name)
    wait_for_api_endpoint(context)


def _names(hosts: Sequence[Host | Balancer]) -> str:
    return ", ".join(host.name for host in hosts)


def _restore(context: StepContext, updated: Sequence[Balancer], former: Sequence[Host]) -> list[str]:
    """Give the ``updated`` load balancers their ``former`` backends, if any; return a message for each failure."""
    if not former:
        return []
    errors = []
    for balancer in reversed(updated):
        try:
            must_set_backends(driver_of(context), driver_clients(context), balancer, former)
        except ScalerError as e:
            errors.append(f"{balancer.name} keeps the new configuration: {e.message}")
    return errors


def _set_in_batches(
    context: StepContext, balancers: Sequence[Balancer], masters: Sequence[Host], former: Sequence[Host]
) -> None:
    """Make ``masters`` the backends of ``balancers``, batch by batch.

    An unreachable load balancer is left for later. After any other failure, all load balancers that were reached get
    their ``former`` backends again, and StepError is raised.
    """
    driver = driver_of(context)
    reached: list[Balancer] = []
    for batch in _batches(balancers):
        context.say(f"{_names(batch)}: setting the backends to {_names(masters)}")
        failures = driver.set_backends(driver_clients(context), batch, masters)
        unreachable = _find_down(context, batch, failures)
        leave_out(context, unreachable)
        reloaded = {balancer.name: balancer for balancer in batch if balancer.name not in failures}
        context.changed_hosts.update(reloaded)
        failures |= _not_serving(context, reloaded, masters)
        errors = [f"{name}: {why}" for name, why in failures.items() if name not in unreachable]
        reached += [balancer for balancer in batch if balancer.name not in unreachable]
        if errors:
            not_restored = driver.set_backends(driver_clients(context), reached, former) if former else {}
            errors += [f"{name} keeps the new configuration: {why}" for name, why in not_restored.items()]
            raise StepError("\n".join(errors))


def _find_down(context: StepContext, balancers: Sequence[Balancer], failures: Failures) -> dict[str, ScalerError]:
    """Return the error of each load balancer that was lost; Ansible reports a refused login in the same way."""
    down: dict[str, ScalerError] = {}
    for balancer in balancers:
        why = failures.get(balancer.name, "")
        if is_lost(why) and not (balancer.host and refuses_login(context, balancer.host)):
            down[balancer.name] = UnreachableError(why)
    return down


def _batches(balancers: Sequence[Balancer]) -> list[Sequence[Balancer]]:
    """Split ``balancers``: the first one alone, then the fraction BATCH of them at a time."""
    if not balancers:
        return []
    size = max(1, round(len(balancers) * BATCH))
    later_batches = [balancers[start : start + size] for start in range(1, len(balancers), size)]
    return [balancers[:1], *later_batches]


def _not_serving(context: StepContext, balancers: dict[str, Balancer], masters: Sequence[Host]) -> Failures:
    """Check in parallel that each load balancer serves ``masters``; return the failures."""
    results = run_each(balancers, lambda name: must_serve(context, balancers[name], masters), at_once=len(balancers))
    return {name: error.message for name, error in results.items() if error}


UPDATE_LOAD_BALANCERS = UpdateLoadBalancers()


class RemoveFromLoadBalancers(Step):
    """Ensure that each load balancer's backends are exactly the masters that stay, and the API answers through it."""

    name = "balancers_without"
    title = "Remove backends from load balancers"
    phase = "Reconfigure"
    words = "update load balancers"
    tags = (Tag.ACTS_ELSEWHERE, Tag.SETS_BACKENDS)

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        return describe_update(plan, settings, "the remaining masters are up")

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Update each load balancer; if one fails, restore the backends of those that were already updated."""
        away = {host.name for host in hosts}
        staying = hosts_except(context.masters, away)
        set_backends(context, serving_balancers(context, away), staying, context.masters)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Add the host to the backends again, unless it is permanently lost."""
        if host.name in context.plan.dead:
            return
        leaving = context.plan.leaving
        # Another leaving master that is stopped is added by its own rollback, if it has one.
        away = {master.name for master in leaving if master.name != host.name and not is_ready(context, master)}
        masters = [*hosts_except(context.masters, {host.name, *away}), host]
        # The load balancer on a leaving master was not updated, so it is usually right.
        leaving_names = {master.name for master in leaving}
        read_backends(context, leaving_names)
        stayers = reachable_balancers(context, leaving_names)
        others = {balancer.name for balancer in stayers} | away
        set_backends(context, [*stayers, *_outdated(context, masters, others)], masters, [])


REMOVE_FROM_LOAD_BALANCERS = RemoveFromLoadBalancers()
