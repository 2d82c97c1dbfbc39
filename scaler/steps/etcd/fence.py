"""Keep the members' firewall rules against fenced hosts current when hosts join and leave."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.gateways.inventory import fenced
from scaler.gateways.ssh import host_script, on_each
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.gateways.ssh import Ssh
    from scaler.model.inventory import Host
    from scaler.steps.base import StepContext


def block(ssh: Ssh, host: Host, addresses: Iterable[str]) -> None:
    """Let the member on ``host`` accept no connection from exactly ``addresses``."""
    failed = "the rules against the fenced hosts cannot be set"
    host_script.read(ssh, host, "fence.block", {"addresses": sorted(addresses)}, Value, failed=failed)


def admit(context: StepContext, hosts: Sequence[Host], members: Sequence[Host]) -> None:
    """Lift the fence for the addresses of the new ``hosts``, and give all ``members`` the rules for the other ones."""
    before, reused = fenced.read(context.cluster), {host.address for host in hosts}
    if before:
        after = {address: name for address, name in before.items() if address not in reused}
        for error in filter(None, on_each(members, lambda host: block(context.ssh, host, after)).values()):
            raise error
        fenced.write(context.cluster, after)


def delete_rules(context: StepContext, hosts: Sequence[Host]) -> None:
    """Delete the rules on ``hosts``, which are no members any more."""
    if fenced.read(context.cluster):
        for error in filter(None, on_each(hosts, lambda host: block(context.ssh, host, ())).values()):
            context.warn(error.message)
