"""Keep the rules against fenced hosts current when hosts join and leave."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.silence import is_silent
from scaler.clients.ssh import host_script, on_each
from scaler.engine.host_context import hosts_except
from scaler.inventory import fenced
from scaler.model.base import Value
from scaler.model.findings import Finding
from scaler.model.plans.step import Step, Tag

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host
    from scaler.model.plans.step import Failures


def block(context: StepContext, host: Host, addresses: Iterable[str]) -> None:
    """Block connections from ``addresses`` to etcd and the API server on ``host``; unblock all other addresses."""
    failed = "the rules against the fenced hosts cannot be set"
    request = {"addresses": sorted(addresses), "api_port": context.cluster.settings.api_server_port}
    host_script.change(context.ssh, host, "etcd.fence.block", request, Value, failed=failed)


class UpdateFence(Step):
    """Ensure that the new hosts' addresses are not fenced, and that new masters and members block the other ones."""

    name = "fence_updated"
    title = "Update the fence against lost hosts"
    phase = "Prepare"
    words = "update the fence"
    tags = (Tag.ACTS_ELSEWHERE,)
    also_changes = ("masters", "etcd")
    description = ("Lift the fence for the host's address on all masters and members, and in fenced.txt.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Stop blocking the addresses of ``hosts`` on the control plane, then delete them from fenced.txt."""
        cluster = context.cluster
        reused = {host.address for host in hosts}
        still_fenced = {address: name for address, name in fenced.read(cluster).items() if address not in reused}
        new_members = hosts if context.plan.adds_to in {"masters", "etcd"} else ()
        control_plane = context.plan.reachable((*cluster.masters, *cluster.etcd, *new_members))
        errors = on_each(control_plane, lambda host: block(context, host, still_fenced))
        for name, error in errors.items():
            if not error:
                context.changed_hosts.add(name)
                continue
            # Only workers may join while a host of the control plane is down.
            if new_members or not is_silent(error):
                raise error
            message = f"it still blocks {', '.join(reused)}"
            fix = "delete that from scaler-fence.service there"
            context.postpone(name, Finding.action("address-still-fenced", message, fix=fix))
        fenced.write(cluster, still_fenced)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the rules on the host; it has passed preflight, so its address needs no fence again."""
        delete_rules(context, hosts_except([host], context.cluster.control_plane))


def delete_rules(context: StepContext, hosts: Sequence[Host]) -> None:
    """Delete the rules on ``hosts``, which leave the control plane."""
    if fenced.path_of(context.cluster).exists():
        errors = on_each(hosts, lambda host: block(context, host, ()))
        fix = "run there: systemctl disable --now scaler-fence.service"
        for name, error in errors.items():
            if error:
                context.warn(Finding.action("fence-not-deleted", error.message, fix=fix, subject=name))


UPDATE_FENCE = UpdateFence()
