"""Add and remove load balancers; a host keeps its other roles."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.plan.plan import Plan
from scaler.plan.recipes import only_if, together

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host

_UNTOUCHED = "API servers, etcd, kubelets and their kubeconfigs"


def with_balancers(cluster: Cluster, hosts: Sequence[Host]) -> Cluster:
    """Return ``cluster`` with ``hosts`` among its load balancers."""
    group = {host.name: host for host in (*cluster.loadbalancers, *hosts)}
    return cluster.model_copy(update={"loadbalancers": tuple(group.values())})


def addition(cluster: Cluster, hosts: Sequence[Host], present: Sequence[str] = ()) -> Plan:
    """Return the plan that sets up ``hosts``, or repairs them if they are in the group already."""
    return Plan(
        change="add-loadbalancer",
        cluster=cluster.name,
        hosts=tuple(hosts),
        steps=together([host.name for host in hosts], "balancers_added", "inventory_written"),
        present=tuple(present),
        untouched=_UNTOUCHED,
        on_failure="undo-all",
        adds_to="loadbalancers",
    )


def removal(cluster: Cluster, hosts: Sequence[Host], *, dead: bool, sets_peers: bool = False) -> Plan:
    """Return the plan that removes ``hosts``; a former load balancer, which is not in the group, is only reset."""
    names, members = [host.name for host in hosts], [host.name for host in hosts if host in cluster.loadbalancers]
    holders = members if cluster.settings.vip and not dead else []
    return Plan(
        change="remove-loadbalancer",
        cluster=cluster.name,
        hosts=tuple(hosts),
        steps=(
            *together(holders, "vip_moved"),
            *together(names, "balancers_reset"),
            *together(holders, "vip_let_go"),
            *together(members, *only_if(sets_peers and cluster.settings.vip, "peers_removed"), "inventory_pruned"),
        ),
        untouched=_UNTOUCHED,
        on_failure="undo",
        removes_from="loadbalancers",
        dead=tuple(names) if dead else (),
    )
