"""Enable and disable masters in load balancers, and wait until each load balancer serves its masters."""

from __future__ import annotations

from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.drivers import lb
from scaler.errors import ScalerError, StepError, UnreachableError
from scaler.gateways.clock import wait_while
from scaler.gateways.kube import kubeconfig
from scaler.gateways.parallel import catch_error, run_each
from scaler.gateways.ssh import on_each
from scaler.gateways.timeouts import limit_text
from scaler.steps.base import run_playbook
from scaler.steps.control_plane.api_servers import is_ready
from scaler.steps.load_balancers.takeover import holds_vip, must_have_no_clients

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.drivers.lb import Backend, Balancer, BalancerClients, LoadBalancer, Play
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import StepContext

UP_SECONDS = 30.0
FORKS = 50


def ca_of(context: StepContext) -> str:
    """Return the cluster's CA in PEM."""
    return kubeconfig.read(context.cluster.settings.admin_kubeconfig).ca.decode()


def driver_of(context: StepContext) -> LoadBalancer:
    """Return the driver of the cluster's load balancers."""
    return lb.driver_for(context.cluster.settings.loadbalancer)


def clients(context: StepContext) -> BalancerClients:
    """Return the clients that a load balancer driver may use."""
    return lb.BalancerClients(_with_new_masters(context), context.ssh, playbook_runner(context), ca_of(context))


def playbook_runner(context: StepContext) -> Play:
    """Return the function with which a driver runs playbooks."""

    def play(
        playbook: str, group: str, hosts: Sequence[Host], variables: dict[str, dict[str, Any]], *, check: bool
    ) -> dict[str, str]:
        return run_playbook(context, playbook, group, hosts, variables, check=check)

    return play


def _with_new_masters(context: StepContext) -> Cluster:
    """Return the cluster with the masters that serve already, but are not in the inventory yet."""
    masters = {host.name: host for host in (*context.cluster.masters, *context.masters)}
    return context.cluster.model_copy(update={"masters": tuple(masters.values())})


def reachable_balancers(context: StepContext, away: Collection[str] = ()) -> list[Balancer]:
    """Return the load balancers that may be contacted: not those on hosts in ``away``, nor those known to be down."""
    excluded = {*away, *context.plan.dead, *context.balancers_down}
    return [
        balancer
        for balancer in driver_of(context).balancers(_with_new_masters(context))
        if balancer.name not in excluded
    ]


def read_backends(context: StepContext, away: Collection[str] = ()) -> dict[str, tuple[Backend, ...]]:
    """Return the backends of each load balancer; those that are down are left out from now on."""
    driver, lb_clients = driver_of(context), clients(context)
    queried = {balancer.name: balancer for balancer in reachable_balancers(context, away)}
    results = run_each(queried, lambda name: driver.serving(lb_clients, queried[name]))
    errors = {name: result for name, result in results.items() if isinstance(result, ScalerError)}
    for name, error in errors.items():
        if not _may_be_down(context, queried[name], error):
            raise error
    if errors:
        leave_out(context, errors)
    return {name: result for name, result in results.items() if not isinstance(result, ScalerError)}


def _may_be_down(context: StepContext, balancer: Balancer, error: ScalerError) -> bool:
    """Return whether ``balancer`` may be down; for the group ``loadbalancers``, ``leave_out`` checks the clients."""
    if not isinstance(error, StepError):
        return isinstance(error, UnreachableError)
    probe = partial(driver_of(context).probe, clients(context), balancer)
    return balancer.host in context.cluster.loadbalancers or bool(catch_error(probe))


def serving_balancers(context: StepContext, away: Collection[str] = ()) -> list[Balancer]:
    """Return the load balancers to change now; raises an error if one that is left out has clients again.

    If every worker has one, they are not read again.
    """
    if not driver_of(context).everywhere and not context.plan.creates_cluster:
        read_backends(context, away)
        must_have_no_clients(context, context.balancers_down)
    return reachable_balancers(context, away)


def leave_out(context: StepContext, errors: Mapping[str, ScalerError]) -> None:
    """Continue without the load balancers that have ``errors``; raises an error if clients depend on them."""
    must_have_no_clients(context, {**context.balancers_down, **errors})
    context.balancers_down.update(errors)


@contextmanager
def unless_down(context: StepContext, balancer: Balancer, *, reloads: bool = False) -> Iterator[None]:
    """Ignore an error of the block if ``balancer`` is down by then, and leave the load balancer out.

    If the block ``reloads`` it, only a lost host counts: a configuration that stops one would stop the next one too.
    """
    try:
        yield
    except ScalerError:
        if balancer.host is None or context.plan.creates_cluster:
            raise
        if reloads and not isinstance(catch_error(partial(context.ssh.run, balancer.host, ["true"])), UnreachableError):
            raise
        others = {each.name for each in reachable_balancers(context, [balancer.name])}
        if read_backends(context, others):
            raise


def describe_update(plan: Plan, settings: Settings, masters_up: str) -> list[str]:
    """Describe where and in which files the backends are changed, and what is waited for."""
    last = ", the holder of the VIP last" if settings.vip else ""
    where = f"one load balancer after another{last}"
    if settings.balancer_on_each_node:
        on_masters = settings.masters_are_nodes and settings.local_balancer_on_masters
        masters = " and each master" if settings.loadbalancer == "existing-local" and on_masters else ""
        where = f"the load balancer on each worker{masters}, one first and then in batches"
    files = ", ".join(plan.balancer_files) or lb.driver_for(settings.loadbalancer).configuration
    edit = [f"Change only the lines that name masters in {files}; changes made by hand are kept."] if files else []
    return [
        f"Validate and reload {where}.",
        f"Wait until {masters_up} and the API answers through the load balancer.",
        *edit,
    ]


def vip_holder_last(context: StepContext, balancers: Sequence[Balancer]) -> list[Balancer]:
    """Return the load balancers, the holder of the VIP last: errors in a change then show on a standby first."""
    if not context.cluster.settings.vip:
        return list(balancers)
    holds = on_each([each.host for each in balancers if each.host], partial(holds_vip, context))
    return sorted(balancers, key=lambda each: holds.get(each.name) is True)


def _leaving_addresses(context: StepContext) -> set[str]:
    return {host.address for host in context.plan.leaving}


def must_serve(
    context: StepContext,
    balancer: Balancer,
    masters: Sequence[Host],
    down: Sequence[Host] = (),
    *,
    enabled: Host | None = None,
) -> None:
    """Wait until the load balancer's backends are exactly ``masters``, and the API answers through the load balancer.

    All must be up, except those known to be ``down``, and leaving ones: a broken API server is a reason to remove one.
    If only one master was ``enabled``, the other backends may be stale.
    """
    driver, lb_clients = driver_of(context), clients(context)
    wanted = {master.address for master in masters}
    leaving = _leaving_addresses(context) | {master.address for master in down}

    def problem() -> str:
        try:
            backends = driver.serving(lb_clients, balancer)
            staying = [b for b in backends if b.address in wanted - leaving]
            if failing := [f"{b.address} ({b.reason})" if b.reason else b.address for b in staying if not b.up]:
                return f"down: {', '.join(failing)}"
            found = {backend.address for backend in backends}
            if others := {enabled.address} - found if enabled else found ^ wanted:
                return f"differs in {', '.join(sorted(others))}"
            return driver.probe(lb_clients, balancer)
        except ScalerError as e:
            return e.message or e.kind

    if why := wait_while(context.clock, problem, timeout=UP_SECONDS, every=0.25):
        why += f"; waited {limit_text(UP_SECONDS)}"
        raise StepError(f"{balancer.name} does not serve {', '.join(m.name for m in masters)}: {why}")


@contextmanager
def out_of_service(context: StepContext, master: Host, down: Sequence[Host] = ()) -> Iterator[bool]:
    """Disable ``master`` for a restart, then enable it and wait until all masters but those ``down`` are served.

    Yields whether it is disabled, which the only backend is not. After an error, it stays disabled.
    """
    aside = {balancer.name: balancer for balancer in disable(context, master)}
    if not aside:
        yield False
        return
    try:
        must_answer(context)
    except ScalerError:
        enable(context, list(aside.values()), master)
        raise
    try:
        yield True
    except ScalerError as e:
        raise StepError(
            f"{master.name}: {e.message}\n{', '.join(aside)} send nothing to it until this command is run again",
            hint=e.hint,
        ) from e
    enable(context, list(aside.values()), master)

    def wait(name: str) -> None:
        with unless_down(context, aside[name]):
            must_serve(context, aside[name], context.masters, down, enabled=master)

    serving = [name for name in aside if name not in context.balancers_down]
    for error in filter(None, run_each(serving, wait, at_once=_at_once(driver_of(context))).values()):
        raise error


def disable(context: StepContext, master: Host) -> list[Balancer]:
    """Disable ``master`` in each load balancer that has it as a backend; return these, for ``enable``.

    A disabled master gets no new connections. The result is empty if no load balancer has another backend. If only some
    have another one, if no other backend is up, or if a load balancer cannot be changed, ``master`` is enabled again
    and StepError is raised. A load balancer that is down is left out.
    """
    balancers = {balancer.name: balancer for balancer in serving_balancers(context)}

    def disable_in(name: str) -> bool | None:
        with unless_down(context, balancers[name]):
            return _disable(context, balancers[name], master)
        return False

    results = run_each(balancers, disable_in, at_once=_at_once(driver_of(context)))
    disabled = [balancers[name] for name, result in results.items() if result is True]
    refusals = [result.message for result in results.values() if isinstance(result, ScalerError)]
    refusals += [
        f"{master.name} is the only backend of {name}"
        for name, result in results.items()
        if result is None and disabled
    ]
    if refusals:
        enable(context, disabled, master)
        raise StepError("; ".join(refusals))
    return disabled


def _disable(context: StepContext, balancer: Balancer, master: Host) -> bool | None:
    """Disable ``master`` in one load balancer; return whether it was a backend, None if no other can serve."""
    driver, lb_clients = driver_of(context), clients(context)
    served = driver.serving(lb_clients, balancer)
    if master.address not in {backend.address for backend in served}:
        return False
    if not _others_up(served, master) and not _enable_others(context, balancer, master):
        if {backend.address for backend in served} <= {master.address, *_leaving_addresses(context)}:
            return None
        raise StepError(f"{balancer.name} has no master up but {master.name}, which stays in it")
    driver.set_aside(lb_clients, balancer, context.masters, master)
    return True


def _others_up(served: Sequence[Backend], master: Host) -> bool:
    return any(backend.up for backend in served if backend.address != master.address)


def _enable_others(context: StepContext, balancer: Balancer, master: Host) -> bool:
    """Enable the other ready masters, which an earlier run may have left disabled; return whether one is up."""
    driver, lb_clients = driver_of(context), clients(context)
    ready = [other for other in context.masters if other.name != master.name and is_ready(context, other)]
    for other in ready:
        # A master that is not a backend of this load balancer was not disabled there.
        with suppress(StepError):
            driver.enable(lb_clients, balancer, [*ready, master], other)
    return bool(ready) and not wait_while(
        context.clock,
        lambda: not _others_up(driver.serving(lb_clients, balancer), master),
        timeout=UP_SECONDS,
        every=0.5,
    )


def enable(context: StepContext, balancers: Sequence[Balancer], master: Host) -> None:
    """Enable ``master`` in ``balancers`` again; raises the error of the first one that cannot be changed."""
    by_name = {balancer.name: balancer for balancer in balancers}
    driver, lb_clients = driver_of(context), clients(context)

    def enable_in(name: str) -> None:
        with unless_down(context, by_name[name]):
            driver.enable(lb_clients, by_name[name], context.masters, master)

    results = run_each(by_name, enable_in, at_once=_at_once(driver))
    for result in results.values():
        if isinstance(result, ScalerError):
            raise result


def enable_if_ready(context: StepContext, leaving: Sequence[Host]) -> None:
    """Enable the ready masters that an earlier run left disabled in load balancers, except those ``leaving``.

    Load balancers that do not answer, and masters that are not their backends, are skipped: if a later step needs them,
    it reports the error.
    """
    driver, lb_clients = driver_of(context), clients(context)
    away = {host.name for host in leaving}
    ready = [m for m in context.masters if m.name not in away and is_ready(context, m)]
    balancers = {balancer.name: balancer for balancer in reachable_balancers(context, away)}

    def enable_in(name: str) -> None:
        backends = driver.serving(lb_clients, balancers[name])
        listed = [m for m in context.masters if m.address in {backend.address for backend in backends}]
        up = {backend.address for backend in backends if backend.up}
        for master in ready:
            if master.address not in up:
                listed = [*(m for m in listed if m.name != master.name), master]
                with suppress(StepError):
                    driver.enable(lb_clients, balancers[name], listed, master)

    run_each(balancers, enable_in, at_once=_at_once(driver))


def forget_removed(context: StepContext, leaving: Sequence[Host]) -> None:
    """Remove the ``leaving`` masters from ``context.masters`` that an earlier run removed from all load balancers."""
    driver, lb_clients = driver_of(context), clients(context)
    away = {host.name for host in leaving}
    balancers = {balancer.name: balancer for balancer in reachable_balancers(context, away)}
    if not away or not balancers:
        return
    results = run_each(balancers, lambda name: driver.serving(lb_clients, balancers[name]))
    if any(isinstance(serving, ScalerError) for serving in results.values()):
        return
    known = {backend.address for serving in results.values() for backend in serving}  # type: ignore[union-attr]
    context.masters[:] = [master for master in context.masters if master.name not in away or master.address in known]


def _at_once(driver: LoadBalancer) -> int:
    """Return how many load balancers are changed at once: only one if all clients share them."""
    return FORKS if driver.everywhere else 1


def must_answer(context: StepContext) -> None:
    """Wait until the API answers through ``api_endpoint``, which is at the VIP if there is one.

    Each probe has a new connection, so it tests the load balancer's present backends.
    """
    if why := wait_while(context.clock, context.kube.why_not_ready, timeout=UP_SECONDS, every=0.5):
        why += f"; waited {limit_text(UP_SECONDS)}"
        raise StepError(f"the API does not answer through {context.cluster.settings.api_endpoint}: {why}")
