"""Read the sections of the load balancers, and find the hosts that their servers stand for."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from pydantic import Field

from scaler.clients.silence import is_silent
from scaler.clients.ssh import host_script
from scaler.errors import ScalerError, StepError
from scaler.model import balancer_config
from scaler.model.base import Value
from scaler.model.names import canonical
from scaler.network.load_balancers.in_place import RunningBalancer

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.model.server_lines import ServerLine
    from scaler.model.worker_backends import WorkerBackend

_FAILED = "its load balancer could not be read"
_ETCD_PORT = "2379"


class ServerState(Value):
    """A server in a running HAProxy; the fields ``loaded_…`` are from the file at the last reload."""

    address: str
    in_maintenance: bool
    drains: bool
    loaded_disabled: bool
    is_down: bool
    is_checked: bool
    check_fails: bool
    weight: int
    loaded_weight: int


class _States(Value):
    states: dict[str, ServerState] = Field(default={})


class BalancerProgram(RunningBalancer, _States):
    """A running load balancer; only an HAProxy with an admin ``socket`` has ``states``."""

    socket: str = ""


class _Reading(Value):
    running: tuple[BalancerProgram, ...]
    addresses: dict[str, tuple[str, ...]] = Field(default={})
    real_paths: dict[str, str] = Field(default={})


class _Connections(Value):
    # The local port and the peer's port of each.
    ports: frozenset[tuple[int, int]]


@dataclass(frozen=True, eq=False)
class ServerSection:
    """A section on one load balancer, with its ``entry`` in ``worker_backends`` if it has one."""

    balancer: Host
    program: BalancerProgram
    path: str
    name: str
    entry: WorkerBackend | None
    servers: list[ServerLine]
    servers_by_alias: dict[str, list[ServerLine]]

    def __str__(self) -> str:
        """Return its name for messages."""
        return f"section {self.name} on {self.balancer.name}"

    @property
    def is_managed(self) -> bool:
        """Whether scaler keeps its server lines."""
        return self.entry is not None and self.entry.managed

    def lines_of(self, host: Host) -> list[ServerLine]:
        """Return the servers that stand for ``host``, by an address or a name."""
        found: set[ServerLine] = set()
        for alias in (*host.aliases, host.listed_as):
            found.update(self.servers_by_alias.get(canonical(alias), ()))
        return sorted(found)

    def listed(self, hosts: Iterable[Host]) -> list[Host]:
        """Return those of ``hosts`` that have a line."""
        return [host for host in hosts if self.lines_of(host)]

    def is_enabled(self, line: ServerLine) -> bool:
        """Return whether nobody has disabled a server, in the file or in the running process."""
        state = self.program.states.get(line.runtime_name)
        return not (state.in_maintenance or state.drains) if state else not line.is_disabled

    def is_up(self, line: ServerLine) -> bool:
        """Return whether a server can get new connections, as far as the load balancer shows that."""
        state = self.program.states.get(line.runtime_name)
        return self.is_enabled(line) and (state is None or (not state.is_down and state.weight > 0))

    def serves(self, host: Host) -> bool:
        """Return whether a server of ``host`` is up."""
        return any(map(self.is_up, self.lines_of(host)))

    def takes(self, cluster: Cluster, host: Host, *, as_master: bool) -> bool:
        """Return whether ``host`` gets a line when it joins."""
        pool = self.entry.pool if self.entry else None
        if as_master:
            other_masters = [master for master in cluster.masters if master.name != host.name]
            return pool is None and bool(cluster.settings.master_is_worker or self.listed(other_masters))
        return pool in {None, host.pool}


class _StoppedError(StepError):
    """The host answers, but runs no load balancer."""


def is_down(error: ScalerError) -> bool:
    """Return whether ``error`` shows that a load balancer serves no client, unlike a refused login, key or sudo."""
    return is_silent(error) or isinstance(error, _StoppedError)


def read(ssh: Ssh, cluster: Cluster, balancer: Host) -> list[ServerSection]:
    """Return the sections on ``balancer``, except those of the API and etcd; raises an error if it is down."""
    entries = [entry for entry in cluster.settings.worker_backends if balancer in cluster.balancers_of(entry)]
    request = {"paths": [entry.file for entry in entries if entry.file]}
    reading = host_script.read(ssh, balancer, "balancers.servers.read", request, _Reading, failed=_FAILED)
    if not reading.running and any(entry.managed for entry in entries):
        raise _StoppedError(f"{balancer.name}: no HAProxy or nginx runs there as a systemd service")
    control_plane_ports = {str(cluster.settings.api_server_port), _ETCD_PORT}
    sections = []
    for program in reading.running:
        for path, text in program.files.items():
            named = {each.section: each for each in entries if not each.file or reading.real_paths[each.file] == path}
            for section in balancer_config.parse(text):
                name, servers = section.name, section.servers
                if name and control_plane_ports.isdisjoint(server.parts["port"] for server in servers):
                    by_alias = _by_alias(servers, reading)
                    sections.append(ServerSection(balancer, program, path, name, named.get(name), servers, by_alias))
    return sections


def _by_alias(servers: Iterable[ServerLine], reading: _Reading) -> dict[str, list[ServerLine]]:
    by_alias: dict[str, list[ServerLine]] = {}
    for server in servers:
        for alias in (server.host.rstrip("."), *reading.addresses.get(server.host, ())):
            by_alias.setdefault(canonical(alias), []).append(server)
    return by_alias


def read_states(ssh: Ssh, balancer: Host, socket: str) -> dict[str, ServerState]:
    """Return the current states of an HAProxy's servers."""
    request = {"path": socket}
    return host_script.read(ssh, balancer, "balancers.servers.read_states", request, _States, failed=_FAILED).states


def read_connections(ssh: Ssh, section: ServerSection, host: Host) -> set[int]:
    """Return the local ports of the load balancer's connections to a port at which ``section`` lists ``host``."""
    request = {"addresses": sorted(host.aliases)}
    operation = "balancers.servers.read_connections"
    connections = host_script.read(ssh, section.balancer, operation, request, _Connections, failed=_FAILED).ports
    # Without a port, nginx takes 80, and HAProxy the client's port.
    ports = {line.parts["port"] for line in section.lines_of(host)}
    if None in ports:
        ports |= {"80", "443"}
    return {local_port for local_port, port in connections if str(port) in ports}
