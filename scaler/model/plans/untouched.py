"""The groups of hosts that steps change beside their own hosts, and the groups that a plan leaves unchanged."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field

from scaler.model.base import Value
from scaler.model.plans.step import HostGroup, Step, Tag

if TYPE_CHECKING:
    from collections.abc import Iterable

    from scaler.model.inventory import Cluster


# The groups that a step with one of these tags may change beside its own hosts.
_CHANGED_GROUPS: dict[Tag, tuple[HostGroup, ...]] = {
    Tag.RESTARTS_API_SERVERS: ("masters", "balancers of the API"),
    Tag.PAUSES_API_SERVERS: ("masters",),
    Tag.SETS_BACKENDS: ("balancers of the API",),
    Tag.DISABLES_BACKEND: ("balancers of the API",),
    Tag.STARTS_SERVICE: ("balancers of workers",),
    Tag.STOPS_SERVICE: ("balancers of workers",),
}


class Spared(Value):
    """The ``groups`` that "Not changed" lists as far as that is true, and the ``members`` of all groups."""

    groups: tuple[HostGroup, ...] = ()
    members: dict[HostGroup, frozenset[str]] = Field(default={})

    def describe(self, named_hosts: Iterable[str], steps: Iterable[Step]) -> str:
        """Return a text like "the other nodes (2), the load balancers and etcd"; empty if all of them change.

        A plan changes its ``named_hosts``, and the groups that its ``steps`` change.
        """
        if not self.groups:
            return ""
        changed = set(named_hosts)
        for step in set(steps):
            for group in _groups_changed_by(step):
                changed |= self.members[group]
        texts = [_describe_group(group, self.members[group], changed) for group in self.groups]
        texts = [text for text in texts if text]
        if len(texts) > 1:
            return f"{', '.join(texts[:-1])} and {texts[-1]}"
        return "".join(texts)


def spare(cluster: Cluster, *groups: HostGroup) -> Spared:
    """Return the ``groups`` of ``cluster`` for a plan's "Not changed"."""
    api_balancers = cluster.loadbalancers
    if cluster.settings.balancer_on_each_node:
        api_balancers += cluster.working()
    hosts = {
        "nodes": cluster.nodes,
        "workers": cluster.working(),
        "masters": cluster.masters,
        "etcd": cluster.etcd,
        "load balancers": (*api_balancers, *cluster.managed_balancers),
        "balancers of the API": api_balancers,
        "balancers of workers": cluster.managed_balancers,
    }
    members = {group: {host.name for host in hosts[group]} for group in hosts}
    return Spared.model_validate({"groups": groups, "members": members})


def _groups_changed_by(step: Step) -> list[HostGroup]:
    groups = list(step.also_changes)
    for tag in step.tags:
        groups += _CHANGED_GROUPS.get(tag, ())
    return groups


def _describe_group(group: HostGroup, members: frozenset[str], changed: set[str]) -> str:
    """Return the words for the ``members`` that are not ``changed``; empty if there are none."""
    unchanged = members - changed
    if not unchanged:
        return ""
    is_whole_group = unchanged == members
    if group == "etcd":
        return "etcd" if is_whole_group else ""
    if group == "nodes":
        return f"the {'existing' if is_whole_group else 'other'} nodes ({len(unchanged)})"
    return f"the {group}" if is_whole_group else f"the other {group}"
