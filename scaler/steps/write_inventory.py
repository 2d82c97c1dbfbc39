"""Add the hosts that succeeded to the inventory, as the last step, atomically and with its comments kept."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.drivers import installer
from scaler.drivers.installer.base import Change
from scaler.gateways import inventory
from scaler.steps.base import Irreversible

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class InventoryWritten(Irreversible):
    """Ensure that the inventory has the hosts in their group."""

    title = "Write the inventory"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return [f"put it under '{plan.makes}' in the inventory"]

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Write the file."""
        cluster, group = context.cluster, context.plan.makes
        digest = _move(cluster, hosts, group, write=True)
        groups = {group, "etcd"} if group == "masters" and cluster.own_etcd else {group}
        if "etcd" in groups:
            # A later step of this run may remove the only member that there was.
            context.etcd = context.etcd.including(hosts)
        known = {name: [*getattr(cluster, name), *hosts] for name in groups}
        # The steps for the next host of this run need the updated cluster.
        context.cluster = cluster.model_copy(
            update={
                "hosts_digest": digest,
                **{name: tuple({host.name: host for host in members}.values()) for name, members in known.items()},
            }
        )
        return {}


def must_be_possible(plan: Plan, cluster: Cluster) -> None:
    """Raise InputError if the inventory cannot be written once the hosts of ``plan`` have joined."""
    names = {name for spec in plan.steps if spec.step == "inventory_written" for name in spec.hosts}
    hosts = [host for host in plan.hosts if host.name in names]
    if hosts:
        _move(cluster, hosts, plan.makes, write=False)


def _move(cluster: Cluster, hosts: Sequence[Host], group: str, *, write: bool) -> str:
    """Move ``hosts`` to ``group``; in the inventory of an installer, a new host is written as that one needs it."""
    tool = installer.of(cluster)
    if tool is None or not installer.is_shared(cluster, tool):
        return inventory.move(cluster, hosts, group, write=write)
    return inventory.move(
        cluster, hosts, group, write=write, entry=lambda host: tool.entry(Change(host, joins=True, roles=(group,)))
    )


STEP = InventoryWritten()
