"""Write the new endpoint into the worker model, scaler's kubeconfig and the inventory, in this order."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.clients.local import user_files
from scaler.engine.host_context import hosts_except
from scaler.errors import InputError
from scaler.install.reference.endpoint import with_server
from scaler.inventory import api_endpoint, installers, sources, writing
from scaler.inventory.editing import variable_edits
from scaler.maintenance.endpoint.steps.edits import change_in
from scaler.maintenance.endpoint.steps.references import former_servers, mentions
from scaler.model.endpoints import split_host_port
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.nodes.write_inventory import move_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.endpoint_change import EndpointChange
    from scaler.model.plans.step import Failures


def changed_files(cluster: Cluster, change: EndpointChange, new_hosts: Sequence[Host]) -> tuple[str, ...]:
    """Return the files that the step will change; raises InputError if it could not."""
    for host in change.applied_to(cluster, new_hosts).loadbalancers if change.installs_balancers else ():
        _must_listen(host, str(cluster.variables_of(host).get("lb_bind", "")), change)
    return tuple(dict.fromkeys(map(os.path.abspath, _edit(cluster, change, new_hosts, write=False)[1])))


def _must_listen(host: Host, bind: str, change: EndpointChange) -> None:
    """Refuse an ``lb_bind`` with which the load balancer on ``host`` would not answer at the new endpoint."""
    port = split_host_port(change.new)[1]
    wildcards = {f"{address}:{port}" for address in ("*", "", "0.0.0.0", "::", "[::]")}  # noqa: S104 - only compared
    # A load balancer cannot bind a VIP that another host holds.
    usable = {*wildcards, str(port), *(() if change.is_vip else [change.new])}
    if bind and usable.isdisjoint(bind.replace(",", " ").split()):
        raise InputError(
            f"{host.name}: with lb_bind {bind}, its load balancer would not serve {change.new}",
            hint=f"delete lb_bind from the inventory, or set it to '*:{port}' for {host.name}; nothing was changed",
        )


def _edit(
    cluster: Cluster, change: EndpointChange, new_hosts: Sequence[Host], *, write: bool
) -> tuple[Cluster, list[Path]]:
    """Return the cluster after the change, and the files that change. Without ``write``, only check the change."""
    target, former = change.applied_to(cluster, new_hosts), former_servers(cluster, change)
    with api_endpoint.reporting_file_errors():
        model = with_server(cluster.settings, former, change.new)
        api_endpoint.write_files(model, write=write)
        files = list(model)
        server = api_endpoint.server_of(cluster.settings.admin_kubeconfig)
        if former & {server.lower(), f"{server.lower()}:443"}:
            api_endpoint.change(cluster, "admin_kubeconfig", server, change.new, write=write)
            files.append(cluster.settings.admin_kubeconfig)
        unedited = sources.digest(cluster.hosts_file) == cluster.hosts_digest
        variables = variable_edits.with_endpoint(cluster, target.settings)
        api_endpoint.write_files(variables, write=write)
        # The variables can be in the file with the hosts, whose groups are written only if nobody else has edited it.
        digest = sources.digest(cluster.hosts_file) if unedited else cluster.hosts_digest
        if joining := hosts_except(target.loadbalancers, {host.name for host in cluster.loadbalancers}):
            moved = move_hosts(
                cluster.model_copy(update={"hosts_digest": digest}), joining, "loadbalancers", write=write
            )
            digest = moved if write else digest
        if leaving := hosts_except(cluster.loadbalancers, change.balancers):
            present = cluster.model_copy(update={"hosts_digest": digest})
            digest = writing.leave(present, leaving, (), ["loadbalancers"], write=write)
    standby = (*hosts_except(cluster.standby, {host.name for host in joining}), *hosts_except(leaving, target.hosts()))
    files += [*variables, *([cluster.hosts_file] if joining or leaving else [])]
    return target.model_copy(update={"hosts_digest": digest, "standby": standby}), files


class WriteEndpoint(NoUndo):
    """Ensure that scaler, and each host that it adds later, uses the new endpoint."""

    name = "endpoint_written"
    title = "Write this machine's files"
    phase = "Finish"
    words = "write this machine's files"
    tags = (Tag.ACTS_ELSEWHERE,)
    description = (
        "Write the new endpoint into the worker model, if there is one, and into scaler's kubeconfig.",
        "Write the inventory: first its variables, then the group 'loadbalancers'.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Write the files, and name the files that the operator has to edit."""
        del hosts
        change = change_in(context.plan)
        context.fence()
        context.cluster, _ = _edit(context.cluster, change, context.plan.hosts, write=True)
        if change.old != change.new:
            context.warn(*_manual_edits(context.cluster, change))
        return {}


def _manual_edits(cluster: Cluster, change: EndpointChange) -> Iterator[Finding]:
    settings = cluster.settings
    server = api_endpoint.server_of(settings.admin_kubeconfig)
    if change.new not in {server, f"{server}:443"}:
        yield Finding.action(
            "admin-kubeconfig-unchanged",
            f"its server {server} stays",
            fix=f"let that tunnel or name lead to {change.new}",
            subject=settings.admin_kubeconfig.name,
        )
    if tool := installers.tool_of(cluster):
        fix = tool.endpoint_advice.format(host=settings.api_host, port=settings.api_port)
        yield Finding.action("old-endpoint-in-installer", "it has the old endpoint", fix=fix, subject=tool.name)
    for path in settings.network_manifests:
        with suppress(OSError, InputError):
            if mentions(user_files.read_text(path), change.old):
                yield Finding.action(
                    "old-endpoint-in-manifest",
                    f"{path} names {change.old}",
                    fix=f"write {change.new} there before you apply it again",
                    subject="network_manifests",
                )


WRITE_ENDPOINT = WriteEndpoint()
