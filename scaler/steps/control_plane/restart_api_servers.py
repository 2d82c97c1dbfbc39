"""Restart the API servers that stay with the new ``--etcd-servers``, one at a time.

Each master is disabled in the load balancers before the restart, and enabled again when it is ready.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import ScalerError, StepError
from scaler.facts import running as masters
from scaler.model import edited_files, setting_lines
from scaler.steps.base import played
from scaler.steps.control_plane import etcd_servers
from scaler.steps.control_plane.api_servers import is_ready, must_be_ready
from scaler.steps.control_plane.place_files import APISERVER
from scaler.steps.etcd.health import client_urls, peer_url
from scaler.steps.load_balancers.backends import (
    enable,
    enable_if_ready,
    forget_removed,
    must_answer,
    must_serve,
    set_aside,
)

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext

PLAYBOOK = "apiserver_lists.yml"
_OWN_FILE = "/etc/kubernetes/kube-apiserver.env"


class EtcdListsRolled:
    """Ensure that each API server's ``--etcd-servers`` has every voting member, in any order."""

    title = "Restart API servers with new --etcd-servers"
    commits = ""

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del plan, settings
        return ["each master that stays and has another list: out of the load balancers, restarted, ready, back in"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Restart the API servers that run with another list."""
        leaving = context.plan.leaving(hosts)
        forget_removed(context, leaving)
        enable_if_ready(context, leaving)
        going = {peer_url(host) for host in leaving}
        members = [m for m in context.etcd.members() if not going & set(m.peer_urls)]
        for master in [each for each in context.masters if each.name not in {host.name for host in leaving}]:
            urls = client_urls(members, master)
            running = masters.read_flags(context.ssh, master).etcd_servers
            if set(running) == set(urls):
                _keep(context, master, list(running))
                continue
            context.say(f"{master.name}: knows {len(urls)} members of etcd after this restart")
            _restart(context, master, urls)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Keep the lists, which are valid though incomplete; raises StepError if a disabled master is not ready."""
        enable_if_ready(context, [host])
        for master in context.masters:
            if master.name != host.name and not is_ready(context, master):
                raise StepError(f"{master.name} is not ready: the load balancers may send nothing to it until it is")


def _keep(context: StepContext, master: Host, running: list[str]) -> None:
    """Write the ``running`` list, if an earlier change wrote another one without a restart."""
    if not context.cluster.settings.masters_from_reference:
        written = edited_files.etcd_servers(context.ssh.run(master, ["cat", _OWN_FILE]).out)
        if set(written) == set(running):
            return
    _place(context, master, running, run=[])


def _restart(context: StepContext, master: Host, urls: list[str]) -> None:
    aside = set_aside(context, master)
    if not aside:
        # No other master would answer during the restart, so it would be an outage. The running API server can keep its
        # old list, as long as one of its members stays.
        known = masters.read_flags(context.ssh, master).etcd_servers
        if not set(known) & set(urls):
            raise StepError(
                f"{master.name}: its API server, which cannot be restarted unseen, knows no member that stays",
                hint=f"restart it by hand first, which is an outage: systemctl restart {APISERVER}",
            )
        _place(context, master, urls, run=[])
        context.later[master.name] = (
            "its API server is not restarted, since no load balancer can send to another one meanwhile; it knows the "
            f"members of etcd after: systemctl restart {APISERVER}"
        )
        return
    try:
        must_answer(context)
    except ScalerError:
        enable(context, aside, master)
        raise
    try:
        _place(context, master, urls, run=[APISERVER])
        must_be_ready(context, master)
    except ScalerError as e:
        still = ", ".join(balancer.name for balancer in aside)
        raise StepError(
            f"{master.name}: {e.message}\n{still} send nothing to it until this command is run again", hint=e.hint
        ) from e
    enable(context, aside, master)
    for balancer in aside:
        must_serve(context, balancer, context.masters)


def _place(context: StepContext, master: Host, urls: list[str], *, run: list[str]) -> None:
    """Write the list wherever the API server reads it, and restart the unit in ``run``."""
    adopted = context.cluster.settings.masters_from_reference
    in_place = adopted or _is_in_unit(context, master)
    if not adopted:
        variables = {"node_name": master.name, "node_ip": master.address, "scaler_run": [] if in_place else run}
        own = {master.name: {**variables, "kube_apiserver_etcd_servers": urls}}
        if failure := played(context, PLAYBOOK, "masters", [master], own).get(master.name):
            raise StepError(failure)
    if in_place:
        etcd_servers.write(context.ssh, master, urls)
    # The playbook restarts nothing if its file had the list already.
    if run and (in_place or set(masters.read_flags(context.ssh, master).etcd_servers) != set(urls)):
        etcd_servers.end(context.ssh, master, "restart")


def _is_in_unit(context: StepContext, master: Host) -> bool:
    """Return whether somebody wrote the list into the unit or a drop-in, in place of scaler's variable."""
    unit = context.ssh.run(master, ["systemctl", "cat", APISERVER]).out
    return setting_lines.with_value(unit, "etcd-servers", "") is not None


RESTART_API_SERVERS = EtcdListsRolled()
