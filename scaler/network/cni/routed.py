"""Support the standard bridge plugin, with static routes to the pods of other nodes, or with BGP by BIRD."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import each_node, node_metadata
from scaler.clients.ssh import on_each
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.network import REFLECTOR_LABEL, Needs, Network
from scaler.model.summaries import host_list, shown
from scaler.network.cni import PLUGINS, Cni, CniClients, Lacking, Plain, reflectors

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence

    from scaler.model.facts import HostFacts
    from scaler.model.inventory import Host, Settings
    from scaler.model.state import Node

BGP_PORT = 179
# BIRD's number in /etc/iproute2/rt_protos; a host may not have that file.
_PROTOCOL = "12"
_DESCRIPTIONS = {
    "static": "routed: static routes to each node's pod CIDR",
    "bgp-mesh": "routed: BGP by BIRD, full mesh, AS {}",
    "bgp-reflector": "routed: BGP by BIRD, route reflectors, AS {}",
}


def bird_needs(settings: Settings) -> Needs:
    """Return what BGP needs of a host."""
    what = f"cni_routing {settings.cni_routing}"
    return Needs(
        programs={"bird": what, "birdc": what},
        ports={BGP_PORT: "BGP of BIRD"},
        conflicting_units={"bird.service": "it would delete the routes of the BIRD that scaler starts"},
    )


class Routed(Plain):
    """The driver for routed networks.

    Nodes find each other by the API's Nodes, so a new node needs no change on existing ones.
    """

    roles: tuple[str, ...] = ("routed", "bird")
    needs_pod_cidr = True
    plugins: tuple[str, ...] = PLUGINS

    def brought_by_scaler(self, settings: Settings) -> bool:
        """Return whether BIRD is installed."""
        return settings.cni_routing != "static"

    def read(self, clients: CniClients) -> Network:
        """Return the network that the inventory describes, with its route reflectors."""
        settings = clients.cluster.settings
        description = _DESCRIPTIONS[settings.cni_routing].format(settings.cni_as_number)
        if settings.cni_routing == "static":
            return Network(description=description, cidrs=settings.pod_networks)
        mesh = settings.cni_routing == "bgp-mesh"
        names = tuple(node.name for node in node_metadata(clients.kube, "" if mesh else REFLECTOR_LABEL))
        return Network(
            description=description,
            needs=bird_needs(settings),
            cidrs=settings.pod_networks,
            needs_one_subnet=True,
            reflectors=None if mesh else names,
            warnings=reflectors.mesh_warning(len(names)) if mesh else (),
            needs_join_step=True,
        )

    def violations(self, network: Network, host: Host, facts: HostFacts, nodes: Sequence[Node]) -> Iterator[Finding]:
        """Refuse a node without a BGP peer, and a reflector if ``cni_routing`` is not ``bgp-reflector``."""
        del facts
        wanted = bool(host.variables.get("cni_reflector"))
        if network.reflectors is None:
            if wanted:
                yield Finding.unmet(
                    "reflector-unused",
                    "cni_reflector is true, and cni_routing is not bgp-reflector",
                    fix="set cni_routing: bgp-reflector, or remove cni_reflector",
                )
        elif not network.reflectors and not wanted and nodes:
            yield Finding.unmet(
                "no-route-reflector",
                f"no node is a route reflector (label {REFLECTOR_LABEL}): the new node would get no routes",
                fix=f"label two nodes: scaler kubectl -- label node NODE {REFLECTOR_LABEL}=true; "
                "or set cni_reflector: true on this host",
            )

    def may_leave(self, network: Network, names: Sequence[str], nodes: Sequence[Node]) -> str:
        """Refuse to remove the last reflectors if other nodes stay."""
        return reflectors.last_reflectors_error(network.reflectors or (), names, nodes)

    def join(self, clients: CniClients, hosts: Sequence[Host]) -> dict[str, str]:
        """Label the hosts with ``cni_reflector``; the BIRD of every node reads the label from the API."""
        wanted = [host.name for host in hosts if host.variables.get("cni_reflector")]
        if wanted and clients.cluster.settings.cni_routing == "bgp-reflector":
            clients.kube.label(wanted, {REFLECTOR_LABEL: "true"})
        return {}

    def lacking(self, clients: CniClients, hosts: Sequence[Host]) -> Mapping[str, Lacking]:
        """Check that BIRD on each host has added a route to the pods of every Ready node to the kernel."""
        if clients.cluster.settings.cni_routing == "static":
            return {}
        joining = {host.name for host in hosts}
        wanted = {
            node.name: node.spec.pod_cidrs[: len(clients.cluster.settings.pod_networks)]
            for node in each_node(clients.kube)
            if node.ready and node.spec.pod_cidr and node.name not in joining
        }
        # With all tables, ip shows both address families.
        argv = ["ip", "route", "show", "table", "all", "proto", _PROTOCOL]
        results = on_each(hosts, lambda host: clients.ssh.run(host, argv, timeout=10))
        found: dict[str, Lacking] = {}
        for name, result in results.items():
            if isinstance(result, ScalerError):
                found[name] = Lacking(result.message)
                continue
            routes = {line.partition(" ")[0] for line in result.out.splitlines()} if result.status == 0 else set()
            missing = sorted(node for node, cidrs in wanted.items() if not routes.issuperset(cidrs))
            if missing:
                # If BIRD is down on one existing node, that is no reason to refuse a new node.
                why = f"BIRD has no route to the pods of {shown(host_list(missing))}"
                found[name] = Lacking(why, set(missing) == set(wanted))
        return found


DRIVER: Cni = Routed()
