"""Add and remove load balancers; a host keeps its other roles."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.control_plane.load_balancers.steps.members import ADD_BALANCERS, REMOVE_PEERS, RESET_BALANCERS
from scaler.control_plane.load_balancers.steps.vip import MOVE_VIP, RELEASE_VIP
from scaler.model.plans.plan import Plan
from scaler.model.plans.recipe import only_if, together
from scaler.nodes.write_inventory import REMOVE_FROM_INVENTORY, WRITE_INVENTORY

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.model.inventory import Cluster, Host

ADD = (ADD_BALANCERS, WRITE_INVENTORY)
REMOVE = (MOVE_VIP, RESET_BALANCERS, RELEASE_VIP, REMOVE_PEERS, REMOVE_FROM_INVENTORY)
_UNTOUCHED = "API servers, etcd, kubelets and their kubeconfigs"


def addition(cluster: Cluster, hosts: Sequence[Host], present: Sequence[str] = ()) -> Plan:
    """Return the plan that sets up ``hosts``, or repairs them if they are in the group already."""
    return Plan(
        change="add-loadbalancer",
        cluster=cluster.name,
        hosts=tuple(hosts),
        steps=together([host.name for host in hosts], *ADD),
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
            *together(holders, MOVE_VIP),
            *together(names, RESET_BALANCERS),
            *together(holders, RELEASE_VIP),
            *together(members, *only_if(sets_peers and cluster.settings.vip, REMOVE_PEERS), REMOVE_FROM_INVENTORY),
        ),
        untouched=_UNTOUCHED,
        on_failure="undo",
        removes_from="loadbalancers",
        dead=tuple(names) if dead else (),
    )
