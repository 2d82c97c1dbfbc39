"""Keep the lost hosts away from the restored cluster: if they return, they form a second one with the old data.

Their components must not reach the restored control plane, and no API server or client must reach them.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.ansible.playbooks import is_lost
from scaler.clients.parallel import run_each
from scaler.clients.probes import etcd_data
from scaler.clients.probes.running import APISERVER
from scaler.clients.ssh import host_files, on_each
from scaler.control_plane.load_balancers.steps.backends import driver_clients, driver_of, reachable_balancers
from scaler.control_plane.load_balancers.steps.install import install_balancers
from scaler.control_plane.load_balancers.steps.takeover import holds_vip, other_balancers
from scaler.engine.host_context import failures_on, hosts_except
from scaler.errors import PreflightError, ScalerError, StepError, UnreachableError
from scaler.inventory import fenced
from scaler.maintenance.restore.steps.data import installed_on, restore_of
from scaler.model import edited_files
from scaler.model.etcd import client_url
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Tag
from scaler.network.load_balancers.on_hosts import KEEPALIVED_CONFIGURATION, MAX_PRIORITY
from scaler.nodes.fence import block

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures
    from scaler.session.session import Session

ETCD_SERVERS = "etcd-servers"


def must_be_silent(clients: Session | StepContext, hosts: Sequence[Host], lost: Mapping[str, str]) -> None:
    """Raise PreflightError if one of ``hosts`` reaches a control plane at an address of the ``lost`` hosts."""
    ssh, api_port = clients.ssh, clients.cluster.settings.api_server_port
    results = on_each(hosts if lost else (), lambda host: etcd_data.running_at(ssh, host, lost, api_port))
    for name, found in results.items():
        if isinstance(found, ScalerError):
            raise found
        for address, components in found.items():
            raise PreflightError(
                f"{lost[address]} is not dead: {name} reaches {' and '.join(components)} at {address}",
                hint=f"power {lost[address]} off; only if the inventory still lists it, you can instead make SSH work "
                "there, and leave it out of --dead-hosts",
            )


class FenceLostHosts(NoUndo):
    """Ensure that no member, API server, load balancer or VIP leads to a lost host or accepts one."""

    name = "lost_hosts_fenced"
    title = "Fence the lost hosts"
    phase = "Replace"
    words = "fence the lost hosts"
    tags = (Tag.SETS_BACKENDS,)
    description = (
        "Drop connections from the lost hosts to etcd and the API servers; the unit scaler-fence repeats that at boot.",
        "Remove them from --etcd-servers and from the backends of all load balancers.",
        "If one of them may take the VIP, give the load balancers that answer the highest priorities.",
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Fence, then verify that the lost hosts have not served meanwhile."""
        restore, plan = restore_of(context), context.plan
        members, masters = ([plan.host(name) for name in names] for names in (restore.members, restore.masters))
        staying = {host.address for host in hosts}
        addresses = {
            at: name for at, name in (fenced.read(context.cluster) | restore.fenced).items() if at not in staying
        }
        fenced.write(context.cluster, addresses)

        def fence(host: Host) -> None:
            block(context, host, addresses)
            if host in masters and host.name not in restore.rebuilt and restore.way != "start":
                urls = ",".join(client_url(each) for each in sorted(members, key=lambda each: each != host))
                paths = installed_on(context, host).files[APISERVER]
                host_files.write_setting(context.ssh, host, paths, host_files.UnitSetting(ETCD_SERVERS, urls))

        if failures := failures_on(hosts, fence):
            return failures
        context.masters[:] = masters
        _set_backends(context, masters)
        if len(answering := other_balancers(context, *restore.rebuilt)) < len(context.cluster.loadbalancers):
            _keep_vip(context, answering)
        must_be_silent(context, members, restore.fenced)
        return {}


def leave_out_stopped_balancers(context: StepContext) -> None:
    """Continue without the load balancers that cannot be read, even if all are: no client has an API anyway."""
    driver, lb_clients = driver_of(context), driver_clients(context)
    balancers = {each.name: each for each in reachable_balancers(context, restore_of(context).rebuilt)}
    serving = run_each(balancers, lambda name: driver.serving(lb_clients, balancers[name]))
    context.balancers_down.update({name: e for name, e in serving.items() if isinstance(e, ScalerError)})


def _set_backends(context: StepContext, masters: Sequence[Host]) -> None:
    """Update the load balancers that run; no API server does, so they cannot be tested yet."""
    leave_out_stopped_balancers(context)
    running = reachable_balancers(context, restore_of(context).rebuilt)
    failures = driver_of(context).set_backends(driver_clients(context), running, masters) if running else {}
    context.changed_hosts.update(balancer.name for balancer in running if balancer.name not in failures)
    context.balancers_down.update({name: UnreachableError(why) for name, why in failures.items() if is_lost(why)})
    if refusals := [f"{name}: {why}" for name, why in failures.items() if not is_lost(why)]:
        raise StepError("\n".join(refusals), hint="repair or stop that load balancer")


def _keep_vip(context: StepContext, hosts: Sequence[Host]) -> None:
    """Give ``hosts`` priorities that beat those of returning hosts, even while the API is not ready."""
    vip = context.cluster.settings.vip or ""
    for rank, host in enumerate(sorted(hosts, key=partial(holds_vip, context), reverse=True) if vip else ()):
        old = host_files.read(context.ssh, host, KEEPALIVED_CONFIGURATION)
        new = edited_files.with_priority_for(old, vip, MAX_PRIORITY - rank)
        if new is None:
            message = f"a returning host may take the VIP: {KEEPALIVED_CONFIGURATION} has no priority for {vip}"
            context.postpone(
                host.name, Finding.unmet("vip-not-fenced", message, fix="raise Keepalived's priority there")
            )
        elif new != old:
            change = host_files.TextChange(KEEPALIVED_CONFIGURATION, old, new)
            host_files.replace(context.ssh, host, change, reload=host_files.RELOAD_KEEPALIVED)
            context.changed_hosts.add(host.name)


class RebuildVip(NoUndo):
    """Ensure that the rebuilt master is a load balancer, and holds the VIP."""

    name = "vip_rebuilt"
    title = "Set up the load balancer and the VIP"
    phase = "Start"
    words = "load balancer and VIP"
    description = ("Configure and start the load balancer and Keepalived, with the highest priority.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Install the load balancer as the only one; the lost hosts stay its peers."""
        cluster = context.cluster
        masters = (*hosts_except(cluster.masters, {*context.plan.dead, *(host.name for host in hosts)}), *hosts)
        target = cluster.model_copy(update={"loadbalancers": tuple(hosts), "masters": masters})
        install_balancers(replace(context, cluster=target), target, masters)
        _keep_vip(context, hosts)
        return {}


FENCE_LOST_HOSTS, REBUILD_VIP = FenceLostHosts(), RebuildVip()
