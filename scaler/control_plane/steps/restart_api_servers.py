"""Restart the API servers that stay with the new ``--etcd-servers``, one at a time.

Each master is disabled in the load balancers before the restart, and enabled again when it is ready.
"""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from scaler.clients.probes import running
from scaler.control_plane import may_stop
from scaler.control_plane.etcd.health import client_urls
from scaler.control_plane.load_balancers.steps.backends import enable_ready_masters, forget_removed_masters
from scaler.control_plane.steps.api_servers import why_not_ready
from scaler.control_plane.steps.place_files import APISERVER
from scaler.control_plane.steps.restart import HostRestart
from scaler.engine.host_context import hosts_except, run_playbook
from scaler.errors import StepError
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag
from scaler.session.units import control as units

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures

POSTPONED_RESTART = Finding.unmet(
    "api-server-not-restarted",
    "its API server is not restarted, since no load balancer can send its clients to another master",
    fix=f"to apply the new --etcd-servers with a short outage, run there: systemctl restart {APISERVER}",
)


class ApiServersRestarted(Step):
    """Ensure that each API server's ``--etcd-servers`` has every voting member, in any order."""

    name = "etcd_lists_rolled"
    title = "Restart API servers with new --etcd-servers"
    phase = "Reconfigure"
    words = "update --etcd-servers"
    tags = (Tag.ACTS_ELSEWHERE, Tag.RESTARTS_API_SERVERS)
    description = (
        (
            "On each master whose --etcd-servers changes, one at a time: disable its load balancer backend, "
            "restart its API server, wait until the API server is ready, and enable the backend again."
        ),
    )

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Point the API server of each staying master at the staying etcd members, with a restart if needed."""
        leaving = [host for host in hosts if context.plan.removes(host)]
        # A leaving master that is no longer a backend of any load balancer is dropped from context.masters.
        forget_removed_masters(context, leaving)
        # An interrupted run may have left masters disabled in the load balancers. They must serve during the restarts.
        enable_ready_masters(context, excluding=leaving)

        leaving_peer_urls = {peer_url(host) for host in leaving}
        staying_members = [
            member for member in context.etcd.members() if leaving_peer_urls.isdisjoint(member.peer_urls)
        ]
        staying_masters = hosts_except(context.masters, {host.name for host in leaving})
        for master in staying_masters:
            urls_with_own_first = client_urls(staying_members, first=master)
            _set_etcd_servers(context, master, urls_with_own_first)
        if not context.changed_hosts:
            context.step_result = "No API server restarted"
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Keep the lists, which are valid though incomplete; raises StepError if a disabled master is not ready."""
        leaving = [host, *context.plan.leaving]
        enable_ready_masters(context, excluding=leaving)
        leaving_names = {master.name for master in leaving}
        for master in hosts_except(context.masters, leaving_names):
            if why := why_not_ready(context, master):
                raise StepError(f"{master.name} may still be disabled in the load balancers: {why}")


def _set_etcd_servers(context: StepContext, master: Host, urls: list[str]) -> None:
    """Set ``--etcd-servers`` of ``master`` to ``urls``, and restart its API server if that changes the list.

    If ``master`` is the only backend of the load balancers, the restart is left to the operator.
    """
    installer = context.installer.masters
    run_on_master = partial(_run_playbook_on_master, context, master)
    running_urls = running.read_flags(context.ssh, master).etcd_servers
    if set(running_urls) == set(urls):
        # No restart is needed. Only make sure that the files on the host have the running list too.
        installer.keep_etcd_servers(context.ssh, run_on_master, master, running_urls)
        return

    def write_and_restart() -> None:
        installer.write_etcd_servers(context.ssh, run_on_master, master, urls)
        if error := units.restart(context, master, running.APISERVER, APISERVER):
            raise StepError(f"{master.name}: systemctl restart kube-apiserver: {error}")

    context.say(f"{master.name}: restarting its API server with {len(urls)} members in --etcd-servers")
    restart = HostRestart(context, master, policy=may_stop.RESTART)
    is_out_of_service = restart.take_out()
    if is_out_of_service or _has_no_balancer_yet(context):
        restart.finish(write_and_restart)
        context.changed_hosts.add(master.name)
        return

    # take_out left the master in service because it is the only backend, so a restart would be an outage.
    # The running API server can keep its old list, as long as one member of that list stays.
    if set(running_urls).isdisjoint(urls):
        raise StepError(
            f"{master.name}: its API server has no member that stays in --etcd-servers, and cannot be restarted "
            "without an outage",
            hint=f"restart it by hand first, which is an outage: systemctl restart {APISERVER}",
        )
    installer.write_etcd_servers(context.ssh, run_on_master, master, urls)
    context.postpone(master.name, POSTPONED_RESTART)


def _has_no_balancer_yet(context: StepContext) -> bool:
    """Return whether several masters serve a cluster whose load balancers come only with its first worker."""
    cluster = context.cluster
    return cluster.settings.loadbalancer == "local" and not cluster.working() and len(context.masters) > 1


def _run_playbook_on_master(context: StepContext, master: Host, playbook: str, variables: dict[str, Any]) -> None:
    """Run ``playbook`` on one master; raises StepError if it fails."""
    host_variables = {"node_name": master.name, "node_ip": master.address, **variables}
    failures = run_playbook(context, playbook, "masters", [master], {master.name: host_variables})
    if master.name in failures:
        raise StepError(failures[master.name])


RESTART_API_SERVERS = ApiServersRestarted()
