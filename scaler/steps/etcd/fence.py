"""Keep the rules against fenced hosts current when hosts join and leave."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import UnreachableError
from scaler.gateways.inventory import fenced
from scaler.gateways.ssh import host_script, on_each
from scaler.model.base import Value
from scaler.steps.base import FixedDescription, without

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.steps.base import Failures, StepContext


def block(ssh: Ssh, host: Host, addresses: Iterable[str]) -> None:
    """Let etcd and the API server on ``host`` accept no connection from exactly ``addresses``."""
    failed = "the rules against the fenced hosts cannot be set"
    host_script.change(ssh, host, "etcd.fence.block", {"addresses": sorted(addresses)}, Value, failed=failed)


class UpdateFence(FixedDescription):
    """Ensure that the new hosts' addresses are not fenced, and that new masters and members block the other ones."""

    title = "Update the fence against lost hosts"
    commits = ""
    description = ("Lift the fence for the host's address on all masters and members, and in fenced.txt.",)

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Set the rules, then write the file."""
        cluster, reused = context.cluster, {host.address for host in hosts}
        remaining = {address: name for address, name in fenced.read(cluster).items() if address not in reused}
        new = hosts if context.plan.adds_to in {"masters", "etcd"} else ()
        serving = context.plan.reachable((*cluster.masters, *cluster.etcd, *new))
        results = on_each(serving, lambda host: block(context.ssh, host, remaining))
        for name, error in ((name, error) for name, error in results.items() if error):
            if new or not isinstance(error, UnreachableError):
                raise error
            context.postpone(name, f"it still blocks {', '.join(reused)}; delete that from scaler-fence.service there")
        fenced.write(cluster, remaining)
        return {}

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the rules on the host; it has passed preflight, so its address needs no fence again."""
        delete_rules(context, without([host], context.cluster.control_plane))


def delete_rules(context: StepContext, hosts: Sequence[Host]) -> None:
    """Delete the rules on ``hosts``, which leave the control plane."""
    if fenced.path_of(context.cluster).exists():
        for error in filter(None, on_each(hosts, lambda host: block(context.ssh, host, ())).values()):
            context.warn(error.message)


UPDATE_FENCE = UpdateFence()
