"""Find the clients that would lose the API with one master.

A component that uses a master's API server directly has a connection to it. Load balancers, and pods that use the
Service ``kubernetes``, have one too. So the connected hosts are read, where these can be told apart.
"""

from __future__ import annotations

import shlex
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.parallel import run_each
from scaler.clients.probes import running
from scaler.clients.ssh import on_each
from scaler.clients.ssh.addresses import interfaces
from scaler.clients.ssh.errors import AccessError
from scaler.clients.timeouts import scaled
from scaler.control_plane import endpoint
from scaler.control_plane.api_clients import probes
from scaler.control_plane.api_clients.departure import Departure, direct_clients, masters_by_alias, server_name
from scaler.errors import GuardError, ScalerError
from scaler.model.findings import Finding
from scaler.model.plans.endpoint import find_owner
from scaler.model.status import ApiClient
from scaler.model.summaries import without_name
from scaler.network import load_balancers

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence

    from scaler.clients.probes.running import Running
    from scaler.control_plane.api_clients.model import HostClients
    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState
    from scaler.session.session import Session

# Limits the logins of status: pods in the host network can connect a thousand nodes to one master.
LIMIT = 20
# Limits the search for kubeconfigs on workers that are not connected to a leaving master.
SEARCHED_WORKERS, SEARCH_SECONDS = 200, 20.0


def _connected_nodes(cluster: Cluster, seen: Iterable[tuple[Host, Running]]) -> list[Host]:
    """Return the nodes with a connection to the own address of a master in ``seen``."""
    clients = {
        client for master, item in seen for server, client in item.api_connections if server == master.address != client
    }
    nodes = {host.name: host for host in (*cluster.workers, *cluster.masters)}
    return [host for host in nodes.values() if host.address in clients]


def find_clients(session: Session, seen: Mapping[str, Running], *, seconds: float) -> list[ApiClient]:
    """Return the clients that depend on one master, on the hosts in ``seen`` and up to LIMIT other connected nodes."""
    cluster = session.cluster
    nodes = _connected_nodes(
        cluster, [(master, seen[master.name]) for master in cluster.masters if master.name in seen]
    )
    more = dict([(host.name, host) for host in nodes if host.name not in seen][:LIMIT])
    results = run_each(more, lambda name: running.inspect(session.ssh, more[name], etcd=False), seconds=seconds)
    every = {**seen, **{name: each for name, each in results.items() if not isinstance(each, ScalerError)}}
    clients = [client for name, each in every.items() for client in direct_clients(cluster, name, each.kubeconfigs)]
    return [*clients, *_clients_by_dns(cluster, every)]


def _clients_by_dns(cluster: Cluster, seen: Mapping[str, Running]) -> Iterator[ApiClient]:
    """Yield the components that use another master by a name that the inventory lacks, such as a former endpoint."""
    names = {server_name(server) for each in seen.values() for _, server in each.kubeconfigs.values()}
    resolved = endpoint.resolve_names(names - {"", "localhost", cluster.settings.api_host, *masters_by_alias(cluster)})
    owners = {name: find_owner(cluster.masters, name, addresses) for name, addresses in resolved.items()}
    for host, each in seen.items():
        for component, (file, server) in each.kubeconfigs.items():
            if (master := owners.get(server_name(server))) and master != host:
                yield ApiClient(host=host, component=component, file=file, server=server, master=master)


def may_leave(
    session: Session, cluster: Cluster, state: ClusterState, hosts: Sequence[Host], *, dead: bool
) -> list[Finding]:
    """Raise GuardError if nodes use the API servers of ``hosts`` directly; return warnings of all other clients.

    ``cluster`` has the endpoint that stays. The error has the command that changes these nodes. With ``dead``, nodes
    that use the lost masters are only an action.
    """
    if not hosts:
        return []
    masters = {} if dead else {host.name: probes.inspect(session.ssh, host, ()) for host in hosts}
    departure = Departure(
        cluster=cluster,
        leaving=tuple(hosts),
        reports=dict(masters),
        other_addresses={name: _addresses(session, cluster.hosts()[name]) for name in masters},
        endpoint_addresses=endpoint.addresses_of(cluster.settings.api_host),
        balancers={
            each.name
            for each in load_balancers.driver_for(cluster.settings.loadbalancer).balancers(cluster)
            if each.host
        },
    )
    needed = cluster.control_plane.keys() | departure.connected()
    if dead or not all(each.api_port for each in masters.values()):
        # No node is connected to an API server that is down.
        needed |= {node.name for node in state.nodes if not node.ready}
    _read_hosts(session, departure, needed)
    clients, warnings = departure.components(), departure.warnings(state)
    if not clients:
        return warnings
    lines, hint = _describe_clients(clients), _how_to_move(cluster, clients)
    if dead:
        return [Finding.action("nodes-use-lost-master", "; ".join(lines), fix=f"to move them, {hint}"), *warnings]
    message = f"nodes use {', '.join(sorted({c.master for c in clients}))} directly and would lose the API with it:"
    raise GuardError("\n".join([message, *lines]), hint=f"{hint}; then run the same command again")


def _addresses(session: Session, host: Host) -> Collection[str]:
    with suppress(ScalerError):
        return interfaces(session.ssh, host)
    return ()


def _read_hosts(session: Session, departure: Departure, needed: Collection[str]) -> None:
    """Read all ``needed`` hosts that stay, and as many other workers as the limits allow, into ``departure``.

    Raises the error of a connected host that refuses the login: it runs, and its kubelet may depend on the master.
    """
    connected = departure.connected()
    leaving, servers = {host.name for host in departure.leaving}, departure.addresses
    usual_port = departure.cluster.settings.api_server_port
    port = next((each.api_port for each in departure.reports.values() if each.api_port), usual_port)
    first = [host for name, host in departure.cluster.hosts().items() if name in needed and name not in leaving]
    others = [host for host in departure.cluster.working() if host.name not in needed]
    end = session.clock.monotonic() + scaled(SEARCH_SECONDS)

    def read(host: Host) -> HostClients | None:
        in_time = host.name in needed or session.clock.monotonic() < end
        return probes.inspect(session.ssh, host, servers, port) if in_time else None

    for name, result in on_each([*first, *others[:SEARCHED_WORKERS]], read).items():
        if isinstance(result, AccessError) and name in connected:
            raise result
        if isinstance(result, ScalerError):
            departure.failures[name] = without_name(name, result.message)
        elif result:
            departure.reports[name] = result


def _describe_clients(clients: Sequence[ApiClient]) -> list[str]:
    """Return one line for each component and file; hosts with the same file are in one line."""
    same = dict[tuple[str, str, str, str], list[str]]()
    for each in clients:
        same.setdefault((each.component, each.file, each.server, each.master), []).append(each.host)
    return [
        f"{component} of {', '.join(hosts)}: {file} has server: {server}, the API server of {master}"
        for (component, file, server, master), hosts in same.items()
    ]


def _how_to_move(cluster: Cluster, clients: Sequence[ApiClient]) -> str:
    """Return the command that moves ``clients`` to the endpoint, or those of one host to its local load balancer."""
    settings = cluster.settings
    if not settings.balancer_on_each_node:
        return f"run: scaler set-endpoint --address {settings.api_endpoint}"
    first = clients[0].host
    mine = [each for each in clients if each.host == first]
    master = next((host for host in cluster.masters if host.name == first), None)
    endpoint = settings.endpoint_for(master, master=True) if master else f"127.0.0.1:{settings.local_api_port}"
    files = " ".join(shlex.quote(each.file) for each in mine)
    units = " ".join(each.component for each in mine)
    others = " (likewise on each of the others)" if len({each.host for each in clients}) > 1 else ""
    return f"on {first}{others}: sed -i 's#server: .*#server: https://{endpoint}#' {files} && systemctl restart {units}"
