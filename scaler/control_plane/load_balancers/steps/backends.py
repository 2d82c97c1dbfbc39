"""Enable and disable masters in load balancers, and wait until each load balancer serves its masters."""

from __future__ import annotations

from contextlib import contextmanager, suppress
from enum import Enum, auto
from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.clients.clock import wait_while
from scaler.clients.kube import kubeconfig
from scaler.clients.parallel import catch_error, run_each
from scaler.clients.silence import is_silent
from scaler.clients.ssh import on_each
from scaler.clients.timeouts import limit_text
from scaler.control_plane.load_balancers.steps.takeover import holds_vip, must_have_no_clients
from scaler.control_plane.steps.api_servers import is_ready
from scaler.engine.host_context import hosts_except, run_playbook
from scaler.errors import ScalerError, StepError, UnreachableError
from scaler.network import load_balancers

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.network.load_balancers import Backend, Balancer, BalancerClients, LoadBalancer, Play

UP_SECONDS = 30.0
FORKS = 50


def ca_of(context: StepContext) -> str:
    """Return the cluster's CA in PEM."""
    return kubeconfig.read(context.cluster.settings.admin_kubeconfig).ca.decode()


def driver_of(context: StepContext) -> LoadBalancer:
    """Return the driver of the cluster's load balancers."""
    return load_balancers.driver_for(context.cluster.settings.loadbalancer)


def driver_clients(context: StepContext) -> BalancerClients:
    """Return what a load balancer driver works with: the cluster, SSH, a playbook runner and the cluster's CA."""
    return load_balancers.BalancerClients(
        _cluster_with_new_masters(context), context.ssh, playbook_runner(context), ca_of(context)
    )


def playbook_runner(context: StepContext) -> Play:
    """Return the function with which a driver runs a playbook; that function returns each host's failure."""

    def play(
        playbook: str, group: str, hosts: Sequence[Host], variables: dict[str, dict[str, Any]], *, check: bool
    ) -> dict[str, str]:
        return run_playbook(context, playbook, group, hosts, variables, check=check)

    return play


def _cluster_with_new_masters(context: StepContext) -> Cluster:
    """Return a copy of the cluster that also has the masters that serve already, but are not in the inventory yet."""
    inventory_masters = context.cluster.masters
    serving_masters = context.masters
    masters_by_name = {host.name: host for host in (*inventory_masters, *serving_masters)}
    return context.cluster.model_copy(update={"masters": tuple(masters_by_name.values())})


def reachable_balancers(context: StepContext, skipped_names: Collection[str] = ()) -> list[Balancer]:
    """Return the load balancers except those in ``skipped_names``, those permanently lost and those known as down."""
    permanently_lost_names = context.plan.dead
    excluded_names = {*skipped_names, *permanently_lost_names, *context.balancers_down}
    balancers = driver_of(context).balancers(_cluster_with_new_masters(context))
    return [balancer for balancer in balancers if balancer.name not in excluded_names]


def read_backends(context: StepContext, skipped_names: Collection[str] = ()) -> dict[str, tuple[Backend, ...]]:
    """Return the backends by load balancer, except for the load balancers in ``skipped_names``.

    A load balancer that turns out to be down is left out of the result and of the rest of the run.
    """
    driver = driver_of(context)
    lb_clients = driver_clients(context)
    balancers = {balancer.name: balancer for balancer in reachable_balancers(context, skipped_names)}

    def read_backends_of(name: str) -> tuple[Backend, ...]:
        return driver.serving(lb_clients, balancers[name])

    backends_or_errors = run_each(balancers, read_backends_of)

    backends = {}
    errors_of_down_balancers = {}
    for name, result in backends_or_errors.items():
        if not isinstance(result, ScalerError):
            backends[name] = result
        elif _may_be_down(context, balancers[name], result):
            errors_of_down_balancers[name] = result
        else:
            raise result
    if errors_of_down_balancers:
        # Skip these load balancers for the rest of the run; this raises an error if clients still use them.
        leave_out(context, errors_of_down_balancers)
    return backends


def _may_be_down(context: StepContext, balancer: Balancer, error: ScalerError) -> bool:
    """Return whether the ``error`` of reading ``balancer`` can mean that the load balancer is down."""
    if not isinstance(error, StepError):
        return is_silent(error)
    # The host answers, but its backends cannot be read.
    if balancer.host in context.cluster.loadbalancers and not context.cluster.settings.balancer_on_each_node:
        # For these hosts, leave_out verifies that no client uses them.
        return True
    probe = partial(driver_of(context).probe, driver_clients(context), balancer)
    probe_failure = catch_error(probe)
    return bool(probe_failure)


def serving_balancers(context: StepContext, skipped_names: Collection[str] = ()) -> list[Balancer]:
    """Return the load balancers that are not down, except those in ``skipped_names``.

    Shared load balancers of an existing cluster are checked first: an error is raised if clients still depend on one
    that is down. Load balancers that run on every worker are not checked.
    """
    runs_on_every_worker = driver_of(context).everywhere
    if not runs_on_every_worker and not context.plan.creates_cluster:
        # Reading adds the load balancers that are down to context.balancers_down.
        read_backends(context, skipped_names)
        must_have_no_clients(context, context.balancers_down)
    return reachable_balancers(context, skipped_names)


def leave_out(context: StepContext, errors: Mapping[str, ScalerError]) -> None:
    """Continue without the load balancers that have ``errors``; raises an error if clients depend on them."""
    must_have_no_clients(context, {**context.balancers_down, **errors})
    context.balancers_down.update(errors)


@contextmanager
def suppress_error_if_down(context: StepContext, balancer: Balancer, *, reloads: bool = False) -> Iterator[None]:
    """Suppress an error of the ``with`` block if ``balancer`` turns out to be down; the run then skips it.

    ``reloads`` means that the block loads a new configuration. The error is then suppressed only if the host is
    unreachable: otherwise the configuration may have stopped this load balancer, and would stop the next one too.
    """
    try:
        yield
    except ScalerError:
        # Only a load balancer with a known host, in a cluster that exists already, can be skipped.
        if balancer.host is None or context.plan.creates_cluster:
            raise
        configuration_may_be_faulty = reloads and not _is_host_down(context, balancer.host)
        if configuration_may_be_faulty:
            raise
        is_down = _leave_out_if_down(context, balancer)
        if not is_down:
            raise


def _leave_out_if_down(context: StepContext, balancer: Balancer) -> bool:
    """Return whether ``balancer`` is down; if it is, the rest of the run leaves it out."""
    other_names = {other.name for other in reachable_balancers(context) if other.name != balancer.name}
    # read_backends leaves a load balancer that is down out of its result and of the run.
    backends_by_balancer = read_backends(context, skipped_names=other_names)
    return not backends_by_balancer


def _is_host_down(context: StepContext, host: Host) -> bool:
    """Return whether nothing answers SSH on ``host``; a host that refuses the login is running."""
    error = catch_error(lambda: context.ssh.run(host, ["true"]))
    return isinstance(error, ScalerError) and is_silent(error)


def refuses_login(context: StepContext, host: Host) -> bool:
    """Return whether ``host`` may be running although scaler cannot work there."""
    error = catch_error(lambda: context.ssh.run(host, ["true"]))
    return isinstance(error, UnreachableError) and not is_silent(error)


def describe_update(plan: Plan, settings: Settings, masters_up: str) -> list[str]:
    """Describe a change of backends for the plan; ``masters_up`` is the condition that is waited for, in words."""
    lines = [
        f"Validate and reload {_describe_order(settings)}.",
        f"Wait until {masters_up} and the API answers through the load balancer.",
    ]
    files = ", ".join(plan.balancer_files) or load_balancers.driver_for(settings.loadbalancer).configuration
    if files:
        lines.append(f"Change only the lines that name masters in {files}; changes made by hand are kept.")
    return lines


def _describe_order(settings: Settings) -> str:
    """Describe which load balancers are changed, and in which order."""
    if settings.balancer_on_each_node:
        hosts = "each worker"
        on_masters = settings.masters_are_nodes and settings.local_balancer_on_masters
        if settings.loadbalancer == "existing-local" and on_masters:
            hosts += " and each master"
        return f"the load balancer on {hosts}, one first and then in batches"
    if settings.vip:
        return "one load balancer after another, the holder of the VIP last"
    return "one load balancer after another"


def vip_holder_last(context: StepContext, balancers: Sequence[Balancer]) -> list[Balancer]:
    """Return the load balancers, the holder of the VIP last: errors in a change then show on a standby first."""
    if not context.cluster.settings.vip:
        return list(balancers)
    hosts = [balancer.host for balancer in balancers if balancer.host]
    results = on_each(hosts, partial(holds_vip, context))
    # Each result is True, False, or the error of a host that could not be asked.
    holder_names = {name for name, result in results.items() if result is True}
    standbys = [balancer for balancer in balancers if balancer.name not in holder_names]
    holders = [balancer for balancer in balancers if balancer.name in holder_names]
    return standbys + holders


def _leaving_addresses(context: StepContext) -> set[str]:
    return {host.address for host in context.plan.leaving}


def must_serve(
    context: StepContext,
    balancer: Balancer,
    masters: Sequence[Host],
    down: Sequence[Host] = (),
    *,
    exactly: bool = True,
    seconds: float = UP_SECONDS,
) -> None:
    """Wait until ``masters`` are backends of the load balancer, and the API answers through the load balancer.

    Each master must be up, unless it is listed in ``down`` or the plan removes it.
    With ``exactly``, the load balancer must have no other backend.
    """
    driver = driver_of(context)
    lb_clients = driver_clients(context)
    master_addresses = {master.address for master in masters}
    addresses_allowed_down = _leaving_addresses(context) | {master.address for master in down}

    def why_not_serving() -> str:
        try:
            backends = driver.serving(lb_clients, balancer)
            if not exactly:
                backends = tuple(backend for backend in backends if backend.address in master_addresses)
            if difference := _describe_mismatch(backends, master_addresses, addresses_allowed_down):
                return difference
            why_api_does_not_answer = driver.probe(lb_clients, balancer)
        except ScalerError as error:
            return error.message or error.kind
        return why_api_does_not_answer

    if why := wait_while(context.clock, why_not_serving, timeout=seconds, every=0.25):
        names = ", ".join(master.name for master in masters)
        raise StepError(f"{balancer.name} does not serve {names}: {why}; waited {limit_text(seconds)}")


def _describe_mismatch(
    backends: Sequence[Backend], wanted_addresses: set[str], addresses_allowed_down: set[str]
) -> str:
    """Return a text on how ``backends`` differ from ``wanted_addresses``; empty if they match.

    Wanted backends that are down are reported first, except ``addresses_allowed_down``.
    """
    addresses_required_up = wanted_addresses - addresses_allowed_down
    down_descriptions = []
    for backend in backends:
        if backend.address in addresses_required_up and not backend.up:
            reason = f" ({backend.reason})" if backend.reason else ""
            down_descriptions.append(backend.address + reason)
    if down_descriptions:
        return f"down: {', '.join(down_descriptions)}"
    missing_or_extra_addresses = wanted_addresses.symmetric_difference(backend.address for backend in backends)
    if missing_or_extra_addresses:
        return f"differs in {', '.join(sorted(missing_or_extra_addresses))}"
    return ""


def must_be_up(context: StepContext, balancers: Sequence[Balancer], master: Host) -> None:
    """Wait until each of ``balancers`` that is not down sends requests to ``master``."""
    running_balancers = [balancer for balancer in balancers if balancer.name not in context.balancers_down]
    _on_each_balancer(
        context, running_balancers, lambda balancer: must_serve(context, balancer, [master], exactly=False)
    )


def _on_each_balancer(context: StepContext, balancers: Sequence[Balancer], work: Callable[[Balancer], None]) -> None:
    """Call ``work`` for all ``balancers``; ignore errors of those that are down, and raise the first other error."""
    by_name = {balancer.name: balancer for balancer in balancers}

    def work_on(name: str) -> None:
        with suppress_error_if_down(context, by_name[name]):
            work(by_name[name])

    # The value is None for a load balancer without an error.
    errors_by_name = run_each(by_name, work_on, at_once=_max_parallel_changes(driver_of(context)))
    for result in errors_by_name.values():
        if isinstance(result, ScalerError):
            raise result


class _DisableOutcome(Enum):
    """The results of disabling a master in one load balancer."""

    DISABLED = auto()
    # The master is no backend, or the load balancer is down.
    NOT_NEEDED = auto()
    ONLY_BACKEND = auto()


def disable(context: StepContext, master: Host) -> list[Balancer]:
    """Disable ``master`` in each load balancer that has it as a backend; return those load balancers.

    A disabled master gets no new connections. A load balancer that is down is left out.
    If ``master`` is the only backend everywhere, it stays enabled and the result is empty.

    Enables ``master`` again and raises StepError if a load balancer:
    - cannot be changed,
    - has other backends, but none that is up, or
    - has no other backend, although another load balancer has one.
    """
    balancers = {balancer.name: balancer for balancer in serving_balancers(context)}

    def try_to_disable(name: str) -> _DisableOutcome:
        with suppress_error_if_down(context, balancers[name]):
            return _disable_in_balancer(context, balancers[name], master)
        # suppress_error_if_down has swallowed the error of a load balancer that is down.
        return _DisableOutcome.NOT_NEEDED

    outcomes_or_errors = run_each(balancers, try_to_disable, at_once=_max_parallel_changes(driver_of(context)))
    disabled_in = [balancers[name] for name, result in outcomes_or_errors.items() if result is _DisableOutcome.DISABLED]
    # A load balancer disables the master only if it has another backend that is up.
    has_other_backend_somewhere = bool(disabled_in)
    refusals = []
    for name, result in outcomes_or_errors.items():
        if isinstance(result, ScalerError):
            refusals.append(result.message)
        elif result is _DisableOutcome.ONLY_BACKEND and has_other_backend_somewhere:
            refusals.append(f"{master.name} is the only backend of {name}")
    if refusals:
        enable(context, disabled_in, master)
        raise StepError("; ".join(refusals))
    return disabled_in


def _disable_in_balancer(context: StepContext, balancer: Balancer, master: Host) -> _DisableOutcome:
    """Disable ``master`` in one load balancer, provided that another backend is up or can be enabled.

    Otherwise ``master`` stays enabled. That is an error (StepError), unless the plan removes all other backends or
    there are none: then the result is ONLY_BACKEND.
    """
    driver = driver_of(context)
    lb_clients = driver_clients(context)
    backends = driver.serving(lb_clients, balancer)
    addresses = {backend.address for backend in backends}
    if master.address not in addresses:
        return _DisableOutcome.NOT_NEEDED
    another_is_up = _is_another_backend_up(backends, master)
    if not another_is_up:
        another_is_up = _enable_others(context, balancer, master)
    if another_is_up:
        # Disable the master: it gets no new connections.
        driver.set_aside(lb_clients, balancer, context.masters, master)
        return _DisableOutcome.DISABLED
    other_staying_addresses = addresses - {master.address} - _leaving_addresses(context)
    if other_staying_addresses:
        raise StepError(f"{balancer.name} has no master up but {master.name}, which stays in it")
    return _DisableOutcome.ONLY_BACKEND


def _is_another_backend_up(backends: Sequence[Backend], master: Host) -> bool:
    """Return whether a backend other than ``master`` is up."""
    return any(backend.up for backend in backends if backend.address != master.address)


def _enable_others(context: StepContext, balancer: Balancer, master: Host) -> bool:
    """Enable the other ready masters, which an earlier run may have left disabled; return whether one is up."""
    driver = driver_of(context)
    lb_clients = driver_clients(context)
    ready = [other for other in context.masters if other.name != master.name and is_ready(context, other)]
    if not ready:
        return False
    for other in ready:
        # A master that is not a backend of this load balancer was not disabled there.
        with suppress(StepError):
            driver.enable(lb_clients, balancer, [*ready, master], other)

    def are_all_down() -> bool:
        return not _is_another_backend_up(driver.serving(lb_clients, balancer), master)

    stay_down = wait_while(context.clock, are_all_down, timeout=UP_SECONDS, every=0.5)
    return not stay_down


def enable(context: StepContext, balancers: Sequence[Balancer], master: Host) -> None:
    """Enable ``master`` in ``balancers`` again; raises the error of the first one that cannot be changed."""
    driver = driver_of(context)
    lb_clients = driver_clients(context)
    _on_each_balancer(context, balancers, lambda balancer: driver.enable(lb_clients, balancer, context.masters, master))


def enable_ready_masters(context: StepContext, *, excluding: Sequence[Host]) -> None:
    """Enable the ready masters that an earlier run left disabled in load balancers.

    ``excluding`` are the hosts that leave the cluster. Errors are ignored: a later step reports them if it needs that
    load balancer or master.
    """
    driver = driver_of(context)
    lb_clients = driver_clients(context)
    leaving_names = {host.name for host in excluding}
    ready_masters = [master for master in hosts_except(context.masters, leaving_names) if is_ready(context, master)]
    # A load balancer has the name of its host, so this skips the load balancers on leaving hosts.
    balancers = {balancer.name: balancer for balancer in reachable_balancers(context, leaving_names)}

    def enable_in(name: str) -> None:
        _enable_unless_up(context, lb_clients, balancers[name], ready_masters)

    # run_each returns the errors instead of raising them.
    run_each(balancers, enable_in, at_once=_max_parallel_changes(driver))


def _enable_unless_up(
    context: StepContext, lb_clients: BalancerClients, balancer: Balancer, masters: Sequence[Host]
) -> None:
    """Try to enable each of ``masters`` that is not up in ``balancer``; a StepError skips only that master."""
    driver = driver_of(context)
    # driver.serving returns all backends, also those that are down.
    backends = driver.serving(lb_clients, balancer)
    is_up_by_address = {backend.address: backend.up for backend in backends}
    masters_to_enable = [master for master in masters if not is_up_by_address.get(master.address)]
    # Some drivers enable a master by writing the whole list of backends: the present ones, and that master.
    backend_addresses = {backend.address for backend in backends}
    backend_masters = [master for master in context.masters if master.address in backend_addresses]
    for master in masters_to_enable:
        if master not in backend_masters:
            backend_masters.append(master)
        with suppress(StepError):
            driver.enable(lb_clients, balancer, backend_masters, master)
            context.changed_hosts.add(balancer.name)


def forget_removed_masters(context: StepContext, leaving: Sequence[Host]) -> None:
    """Drop a ``leaving`` master from ``context.masters`` if no load balancer has it as a backend any more."""
    driver = driver_of(context)
    lb_clients = driver_clients(context)
    leaving_names = {host.name for host in leaving}
    # A load balancer has the name of its host, so this skips the load balancers on leaving hosts.
    balancers = {balancer.name: balancer for balancer in reachable_balancers(context, leaving_names)}
    if not leaving or not balancers:
        return

    def read_backends_of(name: str) -> tuple[Backend, ...]:
        return driver.serving(lb_clients, balancers[name])

    backends_or_errors = run_each(balancers, read_backends_of)
    backend_addresses: set[str] = set()
    for result in backends_or_errors.values():
        if isinstance(result, ScalerError):
            # A load balancer that cannot be read may still have the leaving masters.
            return
        backend_addresses.update(backend.address for backend in result)
    removed_names = {host.name for host in leaving if host.address not in backend_addresses}
    context.masters[:] = hosts_except(context.masters, removed_names)


def _max_parallel_changes(driver: LoadBalancer) -> int:
    """Return how many load balancers are changed at once: only one if all clients share them."""
    runs_on_every_worker = driver.everywhere
    return FORKS if runs_on_every_worker else 1


def wait_for_api_endpoint(context: StepContext) -> None:
    """Wait until the API answers through ``api_endpoint``, which is at the VIP if there is one.

    Each probe has a new connection, so it tests the load balancer's present backends.
    """
    if why := wait_while(context.clock, context.kube.why_not_ready, timeout=UP_SECONDS, every=0.5):
        why += f"; waited {limit_text(UP_SECONDS)}"
        raise StepError(f"the API does not answer through {context.cluster.settings.api_endpoint}: {why}")
