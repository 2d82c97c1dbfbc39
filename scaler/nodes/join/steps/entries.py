"""Add and delete the lines about nodes on existing hosts: names in /etc/hosts, and routes to their pods."""

from __future__ import annotations

from functools import reduce
from typing import TYPE_CHECKING

from scaler.clients.parallel import run_each
from scaler.clients.ssh import host_files, host_script, on_each
from scaler.clients.ssh.addresses import node_ip6
from scaler.engine.host_context import failures_on
from scaler.engine.host_identity import recorded_identity
from scaler.errors import ScalerError, StepError
from scaler.host.static_routes import UNIT_PATH
from scaler.install import etc_hosts
from scaler.install.reference import master_routes, route_unit
from scaler.install.workers import IPV6_ADDRESSES, POD_CIDRS
from scaler.model import entry_lines
from scaler.model.endpoints import by_family, split_pair
from scaler.model.entry_lines import node_line
from scaler.model.findings import Finding
from scaler.model.plans.plan import NodeEntries
from scaler.model.plans.step import NoUndo, Step
from scaler.model.worker_model import NodeValues, fill_placeholders, is_for_peers, peer_values, placeholder
from scaler.nodes import routed_masters

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


def _remove_entries(context: StepContext, hosts: Sequence[Host]) -> Failures:
    """Delete the entries of ``hosts`` everywhere; return the hosts on which that failed."""
    plan = context.plan
    entries = plan.entries or NodeEntries()
    # The other hosts of the plan are nodes too, already or still.
    planned = [host.name for host in plan.reachable(plan.hosts)]
    # An empty block deletes a node's lines, and a missing pod CIDR deletes its route.
    empty_blocks = {host.name: "" for host in hosts}
    empty_routes = _routes(context, hosts, pod_cidrs={})
    blocks_by_host = dict.fromkeys((*entries.names_on, *planned), empty_blocks)
    routes_on: set[str] = set()
    if entries.file:
        routes_on = {*entries.routes_in_file_on, *planned} - {host.name for host in hosts}
    failures = dict(_write_entries(context, blocks_by_host, routes_on, empty_routes))
    settings = context.cluster.settings
    masters = [host for host in plan.reachable(hosts) if context.is_master(host) and host.name not in failures]
    routed = [host for host in masters if _may_have_master_routes(plan, settings, host)]
    failures |= failures_on(routed, lambda host: master_routes.remove(context.ssh, host, settings))
    if entries.file == UNIT_PATH:
        # A node of another installer has the unit if scaler has added a route there.
        answering = [host for host in plan.reachable(hosts) if host.name not in failures]
        errors = on_each(answering, lambda host: route_unit.save(context.ssh, host, route_unit.WITHOUT_ROUTES))
        failures |= {name: error.message for name, error in errors.items() if error}
    return failures


def _may_have_master_routes(plan: Plan, settings: Settings, master: Host) -> bool:
    """Return whether ``master``, which leaves or is rolled back, is no Node."""
    if plan.removes(master):
        return not recorded_identity(plan, master.name).uid
    return not settings.masters_are_nodes or master.name in (plan.entries or NodeEntries()).master_routes


def _routes(context: StepContext, hosts: Sequence[Host], pod_cidrs: Mapping[str, str]) -> dict[str, str]:
    """Return the pod CIDR for each address of ``hosts``; "" for a host without one."""
    entries = context.plan.entries or NodeEntries()
    addresses6 = entries.addresses6 | context[IPV6_ADDRESSES]
    routes: dict[str, str] = {}
    for host in hosts:
        addresses = (host.address, addresses6.get(host.name, ""))
        cidrs = split_pair(pod_cidrs.get(host.name, ""))
        routes |= by_family(addresses, cidrs)
    return routes


def _write_entries(
    context: StepContext,
    blocks_by_host: Mapping[str, Mapping[str, str]],
    routes_on: Collection[str],
    routes: Mapping[str, str],
) -> Failures:
    """Update /etc/hosts on the hosts in ``blocks_by_host``, and set ``routes`` on the hosts in ``routes_on``.

    A block has the lines for one node. ``routes`` maps a node's address to its pod CIDR. An empty value deletes.
    """
    hosts_by_name = context.cluster.hosts() | {host.name: host for host in context.plan.hosts}
    without_node = (context.plan.entries or NodeEntries()).without_node

    def write(name: str) -> None:
        if name in blocks_by_host:
            etc_hosts.write(context.ssh, hosts_by_name[name], blocks_by_host[name], context.warn)
        if name in routes_on and name in without_node:
            routed_masters.add(context, hosts_by_name[name], routes)
        elif name in routes_on:
            _write_routes(context, hosts_by_name[name], routes)
        context.changed_hosts.add(name)

    changed_hosts = hosts_by_name.keys() & {*blocks_by_host, *routes_on}
    errors = run_each(changed_hosts, write)
    return {name: error.message for name, error in errors.items() if error}


def _remove_installer_lines(context: StepContext, master: Host, nodes: Sequence[str]) -> list[str]:
    """Delete the installer's lines for ``nodes``; return the nodes that other lines still name."""
    old = host_files.read(context.ssh, master, etc_hosts.PATH)
    new = reduce(entry_lines.without_installer_line, nodes, old)
    if new != old:
        host_files.replace(context.ssh, master, host_files.TextChange(etc_hosts.PATH, old, new))
    return sorted(entry_lines.names_in(new).intersection(nodes))


def _write_routes(context: StepContext, host: Host, routes: Mapping[str, str]) -> None:
    """Set ``routes`` in the kernel of ``host``, and in the file that sets them at boot.

    ``routes`` maps the address of a node to its pod CIDR; an empty CIDR deletes the route.
    """
    entries = context.plan.entries or NodeEntries()
    pod_networks = context.cluster.settings.pod_cidr
    old_text = host_files.read(context.ssh, host, entries.file)
    is_own_unit = entries.file == UNIT_PATH
    new_text = route_unit.WITHOUT_ROUTES if is_own_unit and not old_text else old_text
    kernel_routes = []
    templates = _route_templates(context, host, entries)
    for address, pod_network in by_family(routes, split_pair(pod_networks)).items():
        cidr = routes[address]
        route_line = _route_line(templates, address, cidr)
        # The file, or the cluster, does not use this address family.
        if not route_line or not pod_network:
            continue
        new_line = route_line if cidr else ""
        try:
            new_text = entry_lines.with_route(new_text, pod_networks, address, new_line, entries.after)
        except ValueError:
            raise StepError(f"{entries.file} has no routes to pods, unlike that of the reference node") from None
        kernel_routes.append((address, cidr, pod_network))
    if is_own_unit:
        route_unit.save(context.ssh, host, new_text)
    elif new_text != old_text:
        change = host_files.TextChange(entries.file, old_text, new_text)
        host_files.replace_for_service(context.ssh, host, change)
    # The file comes first, since scaler-keep-routes restores a deleted route that is still in it.
    for address, cidr, pod_network in kernel_routes:
        _set_kernel_route(context, host, address, cidr, pod_network)


def _route_templates(context: StepContext, host: Host, entries: NodeEntries) -> list[str]:
    """Return the lines that add a route on ``host``, with placeholders for the other node."""
    needs_ipv6 = placeholder("node_ip6") in entries.route
    ipv6_address = node_ip6(context.ssh, host) if needs_ipv6 else ""
    return NodeValues(host.name, host.address, ipv6_address).fill(entries.route).split("\n")


def _route_line(templates: Sequence[str], address: str, cidr: str) -> str:
    """Return the line that routes ``cidr`` via ``address``; empty if no template is for that address family."""
    peer = peer_values(address, cidr)
    for template in templates:
        if is_for_peers(template, peer):
            return fill_placeholders(template, peer)
    return ""


def _set_kernel_route(context: StepContext, host: Host, via: str, cidr: str, pod_network: str) -> None:
    """Route ``cidr`` via the address of a node; without a CIDR, delete that node's routes within ``pod_network``."""
    failed = f"the route via {via} cannot be changed"
    if cidr:
        host_script.must_change(context.ssh, host, "node.routes.replace", {"cidr": cidr, "via": via}, failed=failed)
    else:
        request = {"cidr": pod_network, "via": via}
        host_script.must_change(context.ssh, host, "node.routes.delete", request, failed=failed)


def _block_for_new_host(host: Host, entries: NodeEntries, new_masters: Sequence[Host]) -> str:
    """Return the lines for /etc/hosts on a new host: its own name, the plan's lines, and the other new masters."""
    master_lines = [node_line(master.name, master.address) for master in new_masters]
    lines = [f"{host.address} {host.name}"]
    for line in (*entries.hosts, *master_lines):
        names = line.split()[1:]
        is_own_line = bool(names) and names[0] == host.name
        if not is_own_line and line not in lines:
            lines.append(line)
    return "\n".join(lines)


class AddEntries(Step):
    """Ensure that the API servers resolve the new names, and that the existing nodes reach the new pods."""

    name = "entries_added"
    title = "Add host names and routes"
    phase = "Join the node"
    words = "add names and routes"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        entries = plan.entries or NodeEntries()
        lines = ["Add the new node, the existing nodes and the reference node's entries to /etc/hosts on the host."]
        if entries.names_on:
            lines.append(f"Add the new node to /etc/hosts on {', '.join(entries.names_on)}.")
        for names, file in ((entries.routes_in_file_on, entries.file), (entries.routes_on_masters, UNIT_PATH)):
            if names:
                lines.append(f"Add a route to the node's pod CIDR on {', '.join(names)}; save it in {file}.")
        if routes := next(iter(entries.master_routes.values()), None):
            lines.append(f"Add the other masters' routes to pods and Services: {master_routes.describe(routes)}.")
            lines.append(f"Save them in {UNIT_PATH}, which runs before the API server at boot.")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all hosts in parallel; if an existing one fails, no new node would work."""
        entries = context.plan.entries or NodeEntries()
        new_masters = context.plan.joining if context.plan.adds_to == "masters" else []
        # An earlier run may have made some of the new masters nodes; they get the entries of existing nodes.
        joined_earlier = [master.name for master in new_masters if master not in hosts]
        names_on = (*entries.names_on, *joined_earlier) if entries.names_on else ()
        routes_on = (*entries.routes_on, *joined_earlier) if entries.routes_on else ()

        new_nodes = {host.name: f"{host.address} {host.name}" for host in hosts}
        blocks_by_host = dict.fromkeys(names_on, new_nodes)
        for host in hosts:
            blocks_by_host[host.name] = {host.name: _block_for_new_host(host, entries, new_masters)}
        pod_cidrs = context[POD_CIDRS]
        routes = _routes(context, hosts, pod_cidrs)
        failures = _write_entries(context, blocks_by_host, routes_on, routes)

        errors_on_existing = [f"on {name}: {why}" for name, why in failures.items() if name not in new_nodes]
        if errors_on_existing:
            return dict.fromkeys(new_nodes, "; ".join(errors_on_existing))

        def install_routes(host: Host) -> None:
            master_routes.install(context.ssh, host, context.cluster.settings, entries.master_routes[host.name])

        routed = [host for host in hosts if host.name in entries.master_routes and host.name not in failures]
        return {**failures, **failures_on(routed, install_routes)}

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the entries; another new host that has failed too needs no change."""
        if context.was_member(host):
            return
        failures = {**_remove_entries(context, [host]), **routed_masters.remove(context, _routes(context, [host], {}))}
        other_new_hosts = {other.name for other in context.plan.hosts} - {host.name}
        errors = [f"{name}: {why}" for name, why in failures.items() if name not in other_new_hosts]
        if errors:
            raise StepError(f"the name or the route of {host.name} is left on {'; '.join(errors)}")


ADD_ENTRIES = AddEntries()


class RemoveEntries(NoUndo):
    """Ensure that no node routes a pod CIDR to a host that has left: the next node may get it."""

    name = "entries_removed"
    title = "Remove host names and routes"
    phase = "Remove"
    words = "delete names and routes"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        entries = plan.entries or NodeEntries()
        lines = [f"Delete scaler's lines for it from /etc/hosts on {', '.join(('the host', *entries.names_on))}."]
        if entries.names_on:
            lines.append("On the masters, delete kubeasz's line for it too. Lines written by hand stay.")
        if names := entries.routes_in_file_on:
            lines.append(f"Delete the route to its pods, also in {entries.file}, on {', '.join(names)}.")
        if names := entries.without_node:
            lines.append(f"Delete any route via the node on {', '.join(names)}, also in the file that sets it at boot.")
        if plan.removes_from == "masters" and not settings.masters_are_nodes:
            lines.append(f"Delete {UNIT_PATH} on the host, with its routes to pods and Services.")
        return lines

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Change all hosts in parallel; one that fails does not keep the nodes from leaving."""
        nodes, failures = [host.name for host in hosts], dict(_remove_entries(context, hosts))
        names_on = set((context.plan.entries or NodeEntries()).names_on) - failures.keys()
        masters = [host for name, host in context.cluster.hosts().items() if name in names_on]
        for name, left in on_each(masters, lambda master: _remove_installer_lines(context, master, nodes)).items():
            if isinstance(left, ScalerError):
                failures[name] = left.message
            elif left:
                message = f"lines that were written by hand still name {', '.join(left)} on {name}"
                context.postpone(etc_hosts.PATH, Finding.action("host-name-left", message, fix="delete them"))
        for name, why in routed_masters.remove(context, _routes(context, hosts, pod_cidrs={})).items():
            context.postpone(name, routed_masters.not_updated(name, why))
        for name, why in failures.items():
            fix = f"delete the name or route of {', '.join(nodes)} there"
            context.postpone(name, Finding.action("entries-left", why, fix=fix))
        return {}


REMOVE_ENTRIES = RemoveEntries()
