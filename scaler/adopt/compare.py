"""Compare an inventory with what was read from its cluster now."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import JsonValue

from scaler.install.reference import build, stored
from scaler.model.base import Value

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Mapping, Sequence

    from scaler.adopt.commands import Command
    from scaler.adopt.model import Variable
    from scaler.install.reference.worker import RunningWorker
    from scaler.model.inventory import Cluster

# The name is the operator's own choice.
_OWN = {"cluster_name"}


class InventoryDifference(Value):
    """A variable or host: what the inventory has, what the cluster has, and where that was read."""

    what: str
    inventory: JsonValue
    cluster: JsonValue
    source: str


def differences(
    cluster: Cluster,
    variables: Sequence[Variable],
    groups: Mapping[str, Mapping[str, str]],
    commands: Sequence[Command],
    skipped: Collection[str] = (),
) -> Iterator[InventoryDifference]:
    """Yield each difference between the inventory and the cluster as it is now.

    The roles of the inventory's hosts at the ``skipped`` addresses are unknown.
    """
    unread = {host.name for host in cluster.hosts().values() if host.address in skipped and host not in cluster.standby}
    settings = _used_settings(cluster)
    roles = cluster.masters[0].variables
    for each in variables if cluster.settings.dual_stack else _without_ipv6(variables, settings):
        has = settings.get(each.name, roles.get(each.name))
        if isinstance(has, dict) and isinstance(each.value, dict):
            has = {key: value for key, value in has.items() if value or key in each.value}
        # A worker model may be anywhere, and the operator may know the installer better.
        if each.name not in _OWN and not (has and each.name in {"worker_model", "installer"}) and has != each.value:
            yield InventoryDifference(what=each.name, inventory=has, cluster=each.value, source=each.source)
    for group, hosts in groups.items():
        if group == "standby":
            continue
        known = {host.name: host.address for host in getattr(cluster, group)}
        for name in sorted((known.keys() | hosts.keys()) - unread):
            if known.get(name) != hosts.get(name):
                yield InventoryDifference(
                    what=f"{name} in {group}", inventory=known.get(name), cluster=hosts.get(name), source="the API"
                )
    for command in commands:
        # An outdated entry is no difference: its command checks the cluster again.
        if command.is_stored and not command.supported and command.name not in cluster.settings.refused_commands:
            yield InventoryDifference(
                what=f"{command.name} in refused_commands", inventory=None, cluster=command.why, source="scaler adopt"
            )


def _used_settings(cluster: Cluster) -> dict[str, JsonValue]:
    """Return the inventory's settings, without the default files of an etcd that has no TLS."""
    client = cluster.settings.etcd_client
    unused = {"etcd_client": {"ca", "certificate", "key"}} if client and client.plain_http else None
    return cluster.settings.model_dump(mode="json", exclude_none=True, exclude=unused)


def _without_ipv6(variables: Sequence[Variable], settings: Mapping[str, JsonValue]) -> Iterator[Variable]:
    """Leave out what differs only because the inventory has just the IPv4 networks of a dual-stack cluster."""
    for each in variables:
        in_pair = each.name in {"pod_cidr", "service_cidr"} and settings[each.name] in str(each.value).split(",")
        if not in_pair and each.name != "pod_cidr_node_mask_ipv6":
            yield each


def of_workers(cluster: Cluster, workers: Sequence[RunningWorker]) -> Iterator[InventoryDifference]:
    """Yield how the worker model differs from the workers that it was verified with, or from all if none is left."""
    if cluster.settings.worker_model:
        model = stored.read(cluster.settings.worker_model)
        for worker in [each for each in workers if each.node.name in model.verified] or workers:
            for line in (*build.differences(model, worker), *build.moved_names(model, worker)):
                yield InventoryDifference(what="worker model", inventory=None, cluster=line, source=worker.node.name)
