"""Read and change the static routes to pods and Services on masters that are no Nodes."""

from __future__ import annotations

from itertools import islice
from typing import TYPE_CHECKING

from scaler.clients.ssh import host_files, host_script, is_unanswered, on_each
from scaler.errors import PreflightError, ScalerError
from scaler.host.static_routes import UNIT, UNIT_PATH
from scaler.install.reference import route_keeper, route_unit
from scaler.install.reference import routes as master_routes
from scaler.install.reference.routes import HostRouting, Routes
from scaler.model.endpoints import by_family
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping, Sequence

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.state import ClusterState

_PROXY = "kube-proxy"
_POD_NETWORK_DAEMONS = ("flanneld", "calico-node", "cilium-agent", "kube-router")
# A worker has no route to its own pods, so a second one is read.
_SAMPLED_WORKERS = 2
_LISTED_ROUTES = 10


def without_node(cluster: Cluster, state: ClusterState) -> list[Host]:
    """Return the masters that are no Nodes; scaler's own masters always are."""
    if not cluster.settings.adopted:
        return []
    return [master for master in cluster.masters if not state.node(master.name)]


def read(ssh: Ssh, host: Host, settings: Settings) -> HostRouting:
    """Read the routing of ``host``; a daemon's routes to pods do not count."""
    request = {"daemons": [_PROXY, *_POD_NETWORK_DAEMONS]}
    found = host_script.read(ssh, host, "node.routes.read", request, HostRouting, failed="its routes cannot be read")
    has_daemon = not set(found.daemons).isdisjoint(_POD_NETWORK_DAEMONS)
    networks = (*(() if has_daemon else settings.pod_networks), *settings.service_networks)
    return found.model_copy(update={"networks": networks})


def read_answering(ssh: Ssh, hosts: Iterable[Host], settings: Settings) -> dict[str, HostRouting]:
    """Read the routing of those of ``hosts`` that answer."""
    answering = {}
    for name, result in on_each(hosts, lambda host: read(ssh, host, settings)).items():
        if not isinstance(result, ScalerError):
            answering[name] = result
        elif not is_unanswered(result):
            raise result
    return answering


def route_each_node(masters: Iterable[HostRouting], settings: Settings, state: ClusterState) -> bool:
    """Return whether one of ``masters`` has a route to a single node's pods, so that all need one for each node."""
    nodes = _addresses(state)
    return any(master_routes.to_nodes(master.routes, settings.pod_cidr, nodes) for master in masters)


def plan_new(ssh: Ssh, cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> tuple[Routes, list[Finding]]:
    """Return the routes for the new masters ``hosts``, and warnings; raises PreflightError if routes are not enough."""
    settings = cluster.settings
    masters = read_answering(ssh, without_node(cluster, state), settings)
    routes = _wanted(ssh, cluster, state, masters.values())
    warnings = []
    for name, routing in read_answering(ssh, hosts, settings).items():
        _must_have_daemons(name, routing, masters, routes, cluster)
        if remote := sorted(routes.keys() - _usable(routing, routes).keys()):
            message = f"it gets no route to {', '.join(remote)}: the gateway is in none of its subnets"
            warnings.append(Finding.impact("routes-not-copied", message, subject=name))
    return routes, warnings


def plan_repair(ssh: Ssh, cluster: Cluster, state: ClusterState, hosts: Sequence[Host]) -> dict[str, Routes]:
    """Return the changes for each of the masters ``hosts`` whose routes, now or after a boot, are wrong."""
    masters = read_answering(ssh, without_node(cluster, state), cluster.settings)
    routes = _wanted(ssh, cluster, state, masters.values())
    repairs = {}
    for name in (host.name for host in hosts if host.name in masters):
        routing = masters[name]
        saved, target = routing.saved, master_routes.into(routes, routing.networks)
        at_boot = {each: new for each, new in master_routes.changes_to(saved, target).items() if each in saved}
        if changes := _usable(routing, at_boot | master_routes.changes_to(routing.active, target)):
            repairs[name] = changes
    return repairs


def change(ssh: Ssh, host: Host, routing: HostRouting, changes: Routes) -> None:
    """Apply ``changes`` to the files of ``host``, and then to its kernel; gateways in other subnets are left out."""
    changes = _usable(routing, changes)
    if not changes:
        return
    set_by_site: Routes = {}
    for path, old in routing.boot_files.items():
        new = master_routes.edit_commands(old, changes)
        set_by_site |= master_routes.routes_in(new)
        if new != old:
            host_files.replace_for_service(ssh, host, host_files.TextChange(path, old, new))
    saved = master_routes.routes_in(routing.unit) | changes
    # The site's "ip route add" would fail if scaler's unit had set that route before.
    own = {each: gateways for each, gateways in saved.items() if gateways and set_by_site.get(each) != gateways}
    request = {"unit": route_unit.of_master(host.address, own) if own else "", "routes": changes}
    host_script.must_change(ssh, host, "node.routes.update", request, failed="its routes cannot be changed")


def install(ssh: Ssh, host: Host, settings: Settings, routes: Routes) -> None:
    """Give a new master ``routes``, and the service that restores them if a network manager may delete them."""
    routing = read(ssh, host, settings)
    left_by_earlier_run = dict.fromkeys(master_routes.routes_in(routing.unit), ())
    changes = _usable(routing, left_by_earlier_run | master_routes.into(routes, routing.networks))
    change(ssh, host, routing, changes)
    if routing.has_network_manager and any(changes.values()):
        request = {"texts": route_keeper.render(UNIT, UNIT_PATH, routing.networks, before=UNIT)}
        host_script.must_change(ssh, host, "node.routes.start_keeper", request, failed="its routes cannot be kept")


def remove(ssh: Ssh, host: Host, settings: Settings) -> None:
    """Delete scaler's unit on ``host``, with its routes."""
    routing = read(ssh, host, settings)
    request = {"unit": "", "routes": dict.fromkeys(master_routes.routes_in(routing.unit), ())}
    host_script.must_change(ssh, host, "node.routes.update", request, failed="its routes cannot be deleted")


def describe(changes: Routes) -> str:
    """Return ``changes`` in a few words."""
    words = [master_routes.arguments(each, via) if via else f"delete {each}" for each, via in changes.items()]
    return ", ".join(words[:_LISTED_ROUTES]) + (
        f" and {len(words) - _LISTED_ROUTES} more" * bool(words[_LISTED_ROUTES:])
    )


def _usable(routing: HostRouting, changes: Routes) -> Routes:
    return {each: gateways for each, gateways in changes.items() if all(map(routing.is_neighbor, gateways))}


def _addresses(state: ClusterState) -> set[str]:
    return {entry.address for node in state.nodes for entry in node.status.addresses}


def _wanted(ssh: Ssh, cluster: Cluster, state: ClusterState, masters: Collection[HostRouting]) -> Routes:
    """Return the routes that each master needs; any of the ``masters`` may have missed a change of the nodes."""
    of_nodes = _routes_of_nodes(ssh, cluster, state) if route_each_node(masters, cluster.settings, state) else {}
    routes = [master.routes for master in masters]
    return master_routes.wanted(routes, of_nodes, cluster.settings.pod_cidr, _addresses(state))


def _routes_of_nodes(ssh: Ssh, cluster: Cluster, state: ClusterState) -> Routes:
    """Return the route to each node's pods; if a Node has no pod CIDR, running workers know it."""
    routes: Routes = {}
    if not all(node.spec.pod_cidrs for node in state.nodes):
        ready = (host for host in cluster.workers if (node := state.node(host.name)) and node.ready)
        for worker in read_answering(ssh, list(islice(ready, _SAMPLED_WORKERS)), cluster.settings).values():
            routes |= master_routes.to_nodes(worker.routes, cluster.settings.pod_cidr, _addresses(state))
    for node in state.nodes:
        cidrs = by_family((node.internal_ip, node.internal_ip6), node.spec.pod_cidrs)
        routes |= {cidr: (address,) for address, cidr in cidrs.items() if cidr}
    return routes


def _must_have_daemons(
    name: str, new: HostRouting, masters: Mapping[str, HostRouting], routes: Routes, cluster: Cluster
) -> None:
    """Refuse a new master that lacks a daemon by which the ``masters`` reach a network to which it gets no route."""
    settings = cluster.settings
    for master, routing in masters.items():
        for daemon in sorted(set(routing.daemons).difference(new.daemons)):
            networks = settings.service_networks if daemon == _PROXY else settings.pod_networks
            if master_routes.into(routes, networks):
                continue
            worker = cluster.workers[0].address if cluster.workers else "WORKER"
            hint = f"set up and start {daemon} on {name} as on {master}"
            if daemon == _PROXY:
                hint = (
                    f"new masters get a route in its place if {master} has one: ip route add {networks[0]} via {worker}"
                )
            raise PreflightError(
                f"{master} reaches {', '.join(networks)} through {daemon}, which scaler does not copy to masters that "
                f"are no Nodes: the API server on {name} could not call webhooks or aggregated APIs",
                hint=f"{hint}; nothing was changed",
            )
