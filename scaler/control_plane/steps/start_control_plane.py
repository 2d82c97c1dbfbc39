"""Start the new masters' control planes: the API server with the local etcd member first, then the controllers."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.probes import running
from scaler.clients.ssh import https
from scaler.clients.timeouts import limit_text
from scaler.control_plane.etcd.health import client_urls
from scaler.control_plane.load_balancers.steps.backends import disable, enable, read_backends
from scaler.control_plane.steps import abilities, inherited
from scaler.control_plane.steps.api_servers import must_be_ready
from scaler.control_plane.steps.place_files import APISERVER, CONTROLLERS, ETCD_UNIT, install_hosts
from scaler.control_plane.steps.validate_apiserver import end_test
from scaler.engine.host_context import failures_on, hosts_except
from scaler.errors import StepError
from scaler.install.masters import COMPONENTS, CONTROLLER_PORTS
from scaler.model.plans.step import NoUndo
from scaler.network.frontends import ANY_IPV4, ANY_IPV6
from scaler.session.units.control import log_excerpt

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from scaler.network.load_balancers import Balancer

HEALTHY_SECONDS = 60.0


class ControlPlaneStarted(NoUndo):
    """Ensure that the API server is ready, with the local etcd member first, and the controllers on it are healthy."""

    name = "control_plane_started"
    title = "Start the control plane"
    phase = "Serve"
    words = "start the control plane"
    description = (
        "Start the API server with the host's etcd member first in --etcd-servers, and wait until it is ready.",
        "Start the controller manager and the scheduler, and wait until they are healthy.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Start the control plane on ``hosts``, and add them to the run's masters in service."""
        backend_addresses: set[str] = set()
        for backends in read_backends(context).values():
            backend_addresses |= {backend.address for backend in backends}
        # An earlier run may have made a host a backend already. Its API server may restart now, so such hosts are
        # disabled in the load balancers and started one at a time.
        backend_hosts = [host for host in hosts if host.address in backend_addresses]
        # Record them first: some load balancer drivers rewrite the backends from the masters in service.
        _record_as_in_service(context, backend_hosts)

        failures: Failures = {}
        for host in backend_hosts:
            balancers_to_reenable = disable(context, host)
            failures |= _start(context, [host], balancers_to_reenable)

        new_hosts = [host for host in hosts if host not in backend_hosts]
        if new_hosts:
            failures |= _start(context, new_hosts, balancers_to_reenable=())
        started_hosts = hosts_except(new_hosts, failures)
        _record_as_in_service(context, started_hosts)
        return failures


def _record_as_in_service(context: StepContext, hosts: Sequence[Host]) -> None:
    """Add ``hosts`` to the run's masters in service, unless they are among them."""
    names_in_service = {master.name for master in context.masters}
    context.masters += hosts_except(hosts, names_in_service)


def _start(context: StepContext, hosts: Sequence[Host], balancers_to_reenable: Sequence[Balancer]) -> Failures:
    """Start and verify the control planes of ``hosts`` in parallel; return each host's failure.

    Once a host's API server is ready, the host is enabled again in ``balancers_to_reenable``.
    """
    members = context.etcd.members()
    etcd_servers = {host.name: client_urls(members, first=host) for host in hosts}
    units = [APISERVER, *CONTROLLERS]
    if context.has_stacked_etcd:
        units.insert(0, ETCD_UNIT)

    def verify(host: Host) -> None:
        """Wait for the API server, enable it, wait for the controllers, and compare the host with other masters."""
        must_be_ready(context, host)
        abilities.must_make_calls(context, host)
        enable(context, balancers_to_reenable, host)
        for unit in CONTROLLERS:
            must_be_healthy(context, host, unit)
        inherited.must_equal_the_others(context, host, COMPONENTS)

    installer = context.installer.masters

    def prepare_restart(host: Host) -> None:
        abilities.must_reach_network(context, host)
        end_test(context, host)
        # An earlier run may have started the API server with other --etcd-servers. The installer stops it
        # if install_hosts would not restart it.
        installer.prepare_restart(context.ssh, host, etcd_servers[host.name])

    failures = failures_on(hosts, prepare_restart)
    prepared_hosts = hosts_except(hosts, failures)
    failures |= install_hosts(context, prepared_hosts, units, etcd_servers=etcd_servers)
    started_hosts = hosts_except(hosts, failures)
    return failures | failures_on(started_hosts, verify)


def health_request(controller: str, flags: Mapping[str, str]) -> https.Request:
    """Return the request for /healthz of a ``controller`` that runs with ``flags``."""
    address = flags.get("bind-address", ANY_IPV4)
    if address in {ANY_IPV4, ANY_IPV6}:
        address = "127.0.0.1"
    port = int(flags.get("secure-port", CONTROLLER_PORTS[controller]))
    return https.Request(address=address, port=port, path="/healthz")


def must_be_healthy(context: StepContext, host: Host, unit: str) -> None:
    """Wait until the controller in ``unit`` answers /healthz; raises StepError with its log."""
    controller = unit.removesuffix(".service")

    def probe() -> str:
        flags = running.read_flags(context.ssh, host).components.get(controller, {})
        return https.send(context.ssh, host, [health_request(controller, flags)])[0].error

    if why := wait_while(context.clock, probe, timeout=HEALTHY_SECONDS, every=0.5):
        raise StepError(
            f"{host.name}: {unit} is not healthy: {why}; waited {limit_text(HEALTHY_SECONDS)}"
            + log_excerpt(context, host, unit)
        )


START_CONTROL_PLANE = ControlPlaneStarted()
