"""Give the inventory's settings to services that are down, since their present settings may be the cause.

They serve nobody, so they need no guard and no drain. Their fault may have another cause, so it does not stop the run.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, NoReturn

from scaler.clients.kube import nodes
from scaler.clients.parallel import catch_error
from scaler.clients.ssh import https
from scaler.control_plane.etcd.health import retry_until_done
from scaler.control_plane.host_state import health_request
from scaler.control_plane.load_balancers.steps import backends
from scaler.control_plane.steps import clients
from scaler.control_plane.steps.api_servers import is_ready, why_not_ready
from scaler.engine.host_context import StepContext, failures_on
from scaler.errors import StepError
from scaler.maintenance.rolling.nodes import READY_SECONDS
from scaler.maintenance.settings.steps.files import SETTINGS
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.plans.step import Failures, NoUndo, Tag
from scaler.model.summaries import without_name
from scaler.network.load_balancers import Balancer
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host
    from scaler.model.settings_change import ServiceGroup

# Each of these groups may need those before it.
API_GROUPS: tuple[ServiceGroup, ...] = ("etcd", "apiserver", "loadbalancer")
GROUPS: tuple[ServiceGroup, ...] = (*API_GROUPS, "node")


def why_down(context: StepContext, host: Host, group: ServiceGroup) -> str:
    """Return why one of the ``GROUPS`` of ``host`` does not serve; empty if it does."""
    if group == "etcd":
        return _why_member_is_down(context, host)
    if group == "apiserver":
        return _why_api_server_is_down(context, host)
    if group == "loadbalancer":
        return _why_balancer_is_down(context, host)
    node = next(iter(nodes(context.kube, [host.name])), None)
    return f"it is not Ready ({node.why_not_ready})" if node and not node.ready else ""


def _why_member_is_down(context: StepContext, host: Host) -> str:
    if context.plan.without_api:
        (response,) = https.send(context.ssh, host, [health_request(context.cluster, host)])
        # A restore or a removal, maybe from another machine, disables the units that must stay down.
        is_down = response.error and units.active_units(context, host, "etcd.service")
        return f"its etcd member is down ({response.error})" if is_down else ""
    state = context.etcd.inspect()
    member = state.at(peer_url(host))
    # Without a leader in sight, it may be this machine that cannot reach the members.
    return "its etcd member is down" if member and state.leader and member.id not in state.healthy else ""


def _why_api_server_is_down(context: StepContext, host: Host) -> str:
    why = why_not_ready(context, host)
    if why and context.plan.without_api:
        # It may be this machine that reaches no master.
        why = clients.request_readyz(context, host).anonymous_error
        if not units.active_units(context, host, "kube-apiserver.service"):
            return ""
    why = why or clients.why_check_is_refused(context, host)
    return f"its API server is not ready ({why})" if why else ""


def _why_balancer_is_down(context: StepContext, host: Host) -> str:
    driver = backends.driver_of(context)
    lb_clients = backends.driver_clients(context)
    balancer = Balancer(host.name, host)
    try:
        servers = driver.serving(lb_clients, balancer)
    except StepError as error:
        return f"its load balancer is down ({without_name(host.name, error.message)})"
    # Without a master that serves, no request shows whether the load balancer works.
    if not any(server.up for server in servers) and not any(_serves(context, master) for master in context.masters):
        return ""
    why = driver.probe(lb_clients, balancer)
    return f"the API does not answer through its load balancer ({why})" if why else ""


def _serves(context: StepContext, master: Host) -> bool:
    return is_ready(context, master) and not catch_error(partial(clients.why_check_is_refused, context, master))


class ConfigureUnhealthyHosts(NoUndo):
    """Ensure that services which are down have the new settings, unless they do not start with them."""

    name = "unhealthy_configured"
    title = "Configure unhealthy hosts"
    phase = "Configure"
    words = "configure the services that are down, without a drain"
    tags = (Tag.CONFIGURES_UNHEALTHY,)
    description = (
        "Write the files of each etcd member, API server, load balancer and node that is down, and start it.",
        "Restore the previous files if it does not start. A host that stays unhealthy is named, and the run continues.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change the hosts, and leave those that stay down to the operator."""
        for name, reason in _configure_groups(context, hosts).items():
            context.postpone(name, Finding.unmet("host-stays-unhealthy", reason))
        return {}


class RepairApi(NoUndo):
    """Ensure that the API answers, with the inventory's settings for those of its services that are down."""

    name = "settings_repaired"
    title = "Repair the API"
    phase = "Recover"
    words = "configure the services that are down"
    tags = (Tag.CONFIGURES_UNHEALTHY,)
    description = (
        "Write the files of each etcd member, API server and load balancer that is down, and start it.",
        "Restore the previous files if it does not start. Wait until the API answers.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change the hosts; one that stays down is left to the next plan, if the API answers without it."""
        faults = [f"{name}: {reason}" for name, reason in _configure_groups(context, hosts).items()]
        backends.enable_ready_masters(context, excluding=())
        if error := catch_error(partial(backends.wait_for_api_endpoint, context)):
            raise StepError("\n".join([error.message, *faults]), hint="find the cause: scaler status")
        # The command's next plan finds what is still down.
        context.warn(*(Finding.note("service-stays-down", fault) for fault in faults))
        return {}


def _configure_groups(context: StepContext, hosts: Sequence[Host]) -> Failures:
    """Change one group after the other, and return the first reason why each host stays down."""
    faults: Failures = {}
    for group in GROUPS:
        planned = [host for host in hosts if group in SETTINGS.change_on(context, host).unhealthy]
        # An API server that only the load balancers count as down still serves pods.
        one_at_a_time = group == "apiserver" and not context.plan.without_api
        for batch in [[host] for host in planned] if one_at_a_time else [planned]:
            faults = _configure(context, batch, group) | faults
    return faults


def _configure(context: StepContext, hosts: Sequence[Host], group: ServiceGroup) -> Failures:
    """Change ``group`` on all ``hosts`` in parallel, and return what is left to do on each."""
    variables = {}

    def keep(host: Host) -> None:
        needs_guard = group != "node" or SETTINGS.change_on(context, host).drain_reason
        if needs_guard and not why_down(context, host, group):
            raise StepError("it has recovered since the plan, and lacks some settings", hint="run: scaler apply")
        variables[host.name] = SETTINGS.keep(context, host, group)

    not_kept = failures_on(hosts, keep)
    kept = [host for host in hosts if host.name in variables]
    not_written = SETTINGS.write(context, kept, variables)

    def restart(host: Host) -> None:
        if host.name in not_written:
            _roll_back(context, host, group, not_written[host.name])
        if error := catch_error(partial(SETTINGS.activate, context, host, group)):
            _roll_back(context, host, group, error.message)
        error = catch_error(partial(_must_serve, context, host, group))
        if error and group in SETTINGS.change_on(context, host).unfinished:
            # The files from before the interrupted run may still work.
            _roll_back(context, host, group, error.message)
        SETTINGS.forget(context, host, group)
        if error:
            raise error

    return not_kept | failures_on(kept, restart)


def _must_serve(context: StepContext, host: Host, group: ServiceGroup) -> None:
    read_fault = partial(why_down, context, host, group)
    if fault := retry_until_done(context.clock, read_fault, timeout=READY_SECONDS, every=1.0):
        raise StepError(f"{fault}, also with the inventory's settings", hint="repair it, then run: scaler apply")
    if group == "apiserver":
        clients.must_pass(context, host, clients.required_probes(context, host))
    if group == "loadbalancer":
        context.balancers_down.pop(host.name, None)
        servers = backends.driver_of(context).serving(backends.driver_clients(context), Balancer(host.name, host))
        if not {master.address for master in context.masters} <= {server.address for server in servers}:
            raise StepError("its load balancer runs again, but lacks a master", hint="run: scaler apply")


def _roll_back(context: StepContext, host: Host, group: ServiceGroup, cause: str) -> NoReturn:
    """Restore the previous files, and raise a StepError with ``cause``."""
    SETTINGS.restore(context, host, group, must_start=False)
    SETTINGS.forget(context, host, group)
    raise StepError(f"{cause}\n{host.name} has its previous files back", hint=f"repair it or {SETTINGS.advice}")


REPAIR_API = RepairApi()
CONFIGURE_UNHEALTHY_HOSTS = ConfigureUnhealthyHosts()
