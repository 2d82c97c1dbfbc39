"""Define what a driver does for the load balancers of the API servers: set, read, drain and probe backends."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol
lazy from collections.abc import Sequence

from scaler.clients.kube import kubeconfig
from scaler.discovery import find_modules
from scaler.errors import InputError, StepError
lazy from scaler.clients.ssh import Ssh
lazy from scaler.network.frontends import Frontend

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host, Settings


class Backend(NamedTuple):
    """An API server that is a backend of a load balancer, and whether it would get a new connection now."""

    address: str
    up: bool
    reason: str = ""
    # scaler's own probe got no HTTP response, for example after a timeout.
    no_answer: bool = False
    # A command to the load balancer took it out of service, not a health check.
    disabled: bool = False


class Balancer(NamedTuple):
    """One load balancer by its name; ``host`` is where it runs, None if scaler does not know that."""

    name: str
    host: Host | None


class Play(Protocol):
    """Run a playbook on hosts of a group, each with its variables, and return the failures by host."""

    def __call__(
        self, playbook: str, group: str, hosts: Sequence[Host], variables: dict[str, dict[str, Any]], *, check: bool
    ) -> dict[str, str]:
        """Run the playbook, or only test it in check mode with ``check``."""


@dataclass(frozen=True)
class BalancerClients:
    """What a driver may use for one cluster; ``ca`` is the cluster's, in PEM."""

    cluster: Cluster
    ssh: Ssh
    play: Play
    ca: str
    # By host: where each load balancer there listened when its backends were last read with these clients.
    frontends: dict[str, list[list[Frontend]]] = field(default_factory=dict, kw_only=True)

    @property
    def server_name(self) -> str:
        """Return the name by which to verify the API servers; empty if their certificates have their addresses."""
        path = self.cluster.settings.admin_kubeconfig
        return kubeconfig.read(path).server_name if path.exists() else ""

    @property
    def port(self) -> int:
        """Return the port of the API servers."""
        return self.cluster.settings.api_server_port

    @property
    def masters_by_name(self) -> dict[str, str]:
        """Return the masters' addresses by each name that a configuration may have for them."""
        return {alias: host.address for host in self.cluster.masters for alias in host.aliases}


class LoadBalancer(Protocol):
    """The interface of a driver for one kind of load balancer.

    Methods for several load balancers return the failures by name; methods for one raise an error.
    """

    title: str
    # The file with the backends, if it is the same on all hosts and known without reading them.
    configuration: str
    # Whether one runs on every worker: these are updated in batches, and unreachable ones are updated later.
    everywhere: bool

    def balancers(self, cluster: Cluster) -> tuple[Balancer, ...]:
        """Return the load balancers of ``cluster``."""

    def validate(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Let each load balancer validate the configuration with ``masters``, and change nothing."""

    def set_backends(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Set exactly ``masters`` as backends: the configuration is validated first, and reloaded without a restart."""

    def serving(self, clients: BalancerClients, balancer: Balancer) -> tuple[Backend, ...]:
        """Return the backends of the running load balancer."""

    def set_aside(self, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host], master: Host) -> None:
        """Send no new connection to ``master``, one of ``masters``."""

    def enable(self, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host], master: Host) -> None:
        """Send new connections to ``master`` again."""

    def probe(self, clients: BalancerClients, balancer: Balancer) -> str:
        """Probe the API through this load balancer; return why it does not answer, empty if it does."""


def driver_for(name: str) -> LoadBalancer:
    """Return the driver called ``name``; raises InputError where there is none."""
    drivers: dict[str, LoadBalancer] = {
        key.replace("_", "-"): each for key, each in find_modules(__name__, "DRIVER").items()
    }
    if name not in drivers:
        raise InputError(f"loadbalancer: there is no driver {name!r}", hint=f"one of {', '.join(drivers)}")
    return drivers[name]


def own_program(settings: Settings) -> str:
    """Return the program, and its driver, of a load balancer that scaler sets up; adopted clusters get HAProxy."""
    return "nginx" if settings.loadbalancer == "nginx" else "haproxy"


def must_set_backends(
    driver: LoadBalancer | ByConfiguration, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host]
) -> None:
    """Set exactly ``masters`` as backends of one load balancer; raises StepError with the reason if that fails."""
    for name, failure in driver.set_backends(clients, [balancer], masters).items():
        raise StepError(f"{name}: {failure}")


class ByConfiguration:
    """A load balancer that can drain a master only by a configuration without it."""

    def set_aside(self, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host], master: Host) -> None:
        """Apply a configuration without ``master``."""
        must_set_backends(self, clients, balancer, [other for other in masters if other.name != master.name])

    def enable(self, clients: BalancerClients, balancer: Balancer, masters: Sequence[Host], master: Host) -> None:
        """Apply the configuration with all ``masters`` again."""
        del master
        must_set_backends(self, clients, balancer, masters)

    def set_backends(
        self, clients: BalancerClients, balancers: Sequence[Balancer], masters: Sequence[Host]
    ) -> dict[str, str]:
        """Set exactly ``masters`` as backends of each load balancer."""
        raise NotImplementedError


def host_of(balancer: Balancer) -> Host:
    """Return the host of a load balancer; raises StepError if it does not run on a host of the inventory."""
    if balancer.host is None:
        raise StepError(f"{balancer.name} runs on no host of the inventory")
    return balancer.host
