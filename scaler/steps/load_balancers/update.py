"""Validate and update the load balancer backends, one load balancer at a time.

Each configuration is validated and reloaded, and the load balancer must serve before the next one is updated.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers.lb import must_set_backends
from scaler.errors import ScalerError, StepError, UnreachableError
from scaler.gateways.ansible.playbooks import is_lost
from scaler.gateways.parallel import run_each
from scaler.steps.base import NoUndo, without
from scaler.steps.control_plane.api_servers import is_ready
from scaler.steps.load_balancers.backends import (
    clients,
    describe_update,
    driver_of,
    leave_out,
    must_answer,
    must_serve,
    reachable_balancers,
    read_backends,
    serving_balancers,
    unless_down,
    vip_holder_last,
)

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.drivers.lb import Balancer
    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

# If every worker has a load balancer, one is updated first, then batches of this fraction of them.
BATCH = 0.1


class ValidateLoadBalancers(NoUndo):
    """Ensure that the program of each load balancer that serves accepts the configuration with the new master."""

    title = "Validate load balancer configurations"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan
        return [f"Let each load balancer ({settings.loadbalancer}) validate its new configuration; nothing is changed."]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Validate on each one; if every worker has one, only on the first reachable, since all get the same."""
        driver = driver_of(context)
        balancers = serving_balancers(context)
        failures: Failures = {}
        for batch in [[one] for one in balancers] if driver.everywhere else [balancers]:
            failures = driver.validate(clients(context), batch, [*context.masters, *hosts])
            if not any(is_lost(why) for why in failures.values()) or not driver.everywhere:
                break
        if not all(is_lost(why) for why in failures.values()):
            raise StepError("\n".join(f"{name}: {why}" for name, why in failures.items()))
        return {}


VALIDATE_LOAD_BALANCERS = ValidateLoadBalancers()


class UpdateLoadBalancers(NoUndo):
    """Ensure that all masters are backends of each load balancer, all up, and that the API answers through it."""

    title = "Update load balancer backends"
    commits = "it is a backend of the load balancers"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        return describe_update(plan, settings, "the new backend is up")

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Update each load balancer; if one fails, restore the backends of those that were already updated."""
        if not context.plan.adds_to:
            # A repair adds no host, so there is nothing to restore.
            set_backends(context, _outdated(context, context.masters), context.masters, [])
            return {}
        former = without(context.masters, {host.name for host in hosts})
        set_backends(context, serving_balancers(context), context.masters, former)
        return {}


def _outdated(context: StepContext, masters: Sequence[Host], away: Collection[str] = ()) -> list[Balancer]:
    """Return the load balancers that do not send to exactly ``masters``, except those on the hosts ``away``."""
    wanted, backends = {(master.address, True) for master in masters}, read_backends(context, away)
    names = {name for name, found in backends.items() if {(b.address, b.up) for b in found} != wanted}
    return [balancer for balancer in reachable_balancers(context) if balancer.name in names]


def set_backends(
    context: StepContext, balancers: Sequence[Balancer], masters: Sequence[Host], former: Sequence[Host]
) -> None:
    """Make ``masters`` the only backends of ``balancers``; if one fails, those already updated get ``former`` again."""
    driver, updated = driver_of(context), []
    if driver.everywhere:
        _set_in_batches(context, balancers, masters, former)
        return
    try:
        for balancer in vip_holder_last(context, balancers):
            context.say(f"{balancer.name}: setting the backends to {', '.join(m.name for m in masters)}")
            updated.append(balancer)
            with unless_down(context, balancer, reloads=True):
                must_set_backends(driver, clients(context), balancer, masters)
                must_serve(context, balancer, masters)
            must_answer(context)
    except ScalerError as e:
        raise StepError(e.message + _restore(context, updated, former), hint=e.hint) from e


def _restore(context: StepContext, updated: Sequence[Balancer], former: Sequence[Host]) -> str:
    """Restore the former backends; return the load balancers where that failed, one per line."""
    left = []
    for balancer in reversed(updated) if former else ():
        try:
            must_set_backends(driver_of(context), clients(context), balancer, former)
        except ScalerError as e:
            left.append(f"{balancer.name} keeps the new configuration: {e.message}")
    return "".join(f"\n{line}" for line in left)


def _set_in_batches(
    context: StepContext, balancers: Sequence[Balancer], masters: Sequence[Host], former: Sequence[Host]
) -> None:
    """Update one, then batches; report unreachable ones for later, and stop after a batch with any other failure."""
    driver = driver_of(context)
    size = max(1, round(len(balancers) * BATCH))
    starts = [0, *range(1, len(balancers), size)] if balancers else []
    batches = [balancers[i : i + (size if i else 1)] for i in starts]
    reached: list[Balancer] = []
    for batch in batches:
        context.say(f"{', '.join(b.name for b in batch)}: setting the backends to {', '.join(m.name for m in masters)}")
        failures = driver.set_backends(clients(context), batch, masters)
        away = {name: UnreachableError(why) for name, why in failures.items() if is_lost(why)}
        leave_out(context, away)
        reloaded = {balancer.name: balancer for balancer in batch if balancer.name not in failures}
        failures |= _not_serving(context, reloaded, masters)
        errors = [f"{name}: {why}" for name, why in failures.items() if name not in away]
        reached += [balancer for balancer in batch if balancer.name not in away]
        if errors:
            left = driver.set_backends(clients(context), reached, former) if former else {}
            errors += [f"{name} keeps the new configuration: {why}" for name, why in left.items()]
            raise StepError("\n".join(errors))


def _not_serving(context: StepContext, balancers: dict[str, Balancer], masters: Sequence[Host]) -> Failures:
    results = run_each(balancers, lambda name: must_serve(context, balancers[name], masters), at_once=len(balancers))
    return {name: error.message for name, error in results.items() if error}


UPDATE_LOAD_BALANCERS = UpdateLoadBalancers()


class RemoveFromLoadBalancers:
    """Ensure that each load balancer's backends are exactly the masters that stay, and the API answers through it."""

    title = "Remove the host from load balancers"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        return describe_update(plan, settings, "the remaining masters are up")

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Update each load balancer; if one fails, restore the backends of those that were already updated."""
        away = {host.name for host in hosts}
        staying = without(context.masters, away)
        set_backends(context, serving_balancers(context, away), staying, context.masters)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Add the host to the backends again, unless it is permanently lost."""
        if host.name in context.plan.dead:
            return
        leaving = context.plan.leaving
        # Another leaving master that is stopped is added by its own rollback, if it has one.
        away = {each.name for each in leaving if each.name != host.name and not is_ready(context, each)}
        masters = [*without(context.masters, {host.name, *away}), host]
        # The load balancer on a leaving master was not updated, so it is usually right.
        own = {each.name for each in leaving}
        read_backends(context, own)
        stayers = reachable_balancers(context, own)
        others = {balancer.name for balancer in stayers} | away
        set_backends(context, [*stayers, *_outdated(context, masters, others)], masters, [])


REMOVE_FROM_LOAD_BALANCERS = RemoveFromLoadBalancers()
