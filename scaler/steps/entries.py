"""Write and delete the lines about nodes on the hosts of an adopted cluster: names in /etc/hosts, and routes."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import StepError
from scaler.gateways import host_files
from scaler.gateways.ssh import each
from scaler.model import entry_lines
from scaler.model.worker_model import NodeValues, filled
from scaler.plan.from_model import Entries

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext

_HOSTS = "/etc/hosts"


def removed(context: StepContext, hosts: Sequence[Host]) -> Failures:
    """Delete the entries of ``hosts`` everywhere; return the hosts on which that failed."""
    plan, entries = context.plan, context.plan.entries or Entries()
    # The other hosts of the plan are nodes too, already or still.
    planned, blocks = [host.name for host in plan.reachable(plan.hosts)], {host.name: "" for host in hosts}
    routes_on = {*entries.routes_on, *planned} - blocks.keys() if entries.file else ()
    names = dict.fromkeys((*entries.names_on, *planned), blocks)
    return written(context, names, routes_on, {host.address: "" for host in hosts})


def written(
    context: StepContext, names: Mapping[str, Mapping[str, str]], routes_on: Collection[str], routes: Mapping[str, str]
) -> Failures:
    """Give each host in ``names`` its blocks by node, and set ``routes``: pod CIDRs by address. Empty ones go."""
    known = context.cluster.hosts() | {host.name: host for host in context.plan.hosts}

    def write(name: str) -> None:
        if name in names:
            _write_names(context, known[name], names[name])
        if name in routes_on:
            _write_routes(context, known[name], routes)

    return {name: e.message for name, e in each(known.keys() & {*names, *routes_on}, write).items() if e}


def _write_names(context: StepContext, host: Host, blocks: Mapping[str, str]) -> None:
    old = new = host_files.read(context.ssh, host, _HOSTS)
    for node, block in blocks.items():
        new = entry_lines.with_block(new, node, block)
    if new != old:
        host_files.replace(context.ssh, host, host_files.Change(_HOSTS, old, new), then="true")


def _write_routes(context: StepContext, host: Host, routes: Mapping[str, str]) -> None:
    entries, pods = context.plan.entries or Entries(), context.cluster.settings.pod_cidr
    old = new = host_files.read(context.ssh, host, entries.file)
    for address, cidr in routes.items():
        line = filled(
            NodeValues(host.name, host.address).fill(entries.route), {"peer_ip": address, "peer_pod_cidr": cidr}
        )
        try:
            new = entry_lines.with_route(new, pods, address, cidr and line, entries.after)
        except ValueError:
            raise StepError(f"{entries.file} has no routes to pods, unlike that of the reference node") from None
        result = context.ssh.run(
            host, ["ip", "route", *(["replace", cidr] if cidr else ["flush", "root", pods]), "via", address]
        )
        if result.status != 0:
            raise StepError(f"the route via {address} cannot be changed: {result.err.strip()}")
    if new != old:
        host_files.replace(context.ssh, host, host_files.Change(entries.file, old, new), then="systemctl daemon-reload")
