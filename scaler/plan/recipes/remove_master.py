"""Remove masters with all their components, one after the other; until its member is removed, all can be rolled back.

    check that new pods start → wait for etcd to be stable → snapshot
    → restart the other API servers with the new --etcd-servers → move scaler's API endpoint → move the VIP
    → remove the host from load balancers → cordon and drain the node → stop the kubelet → stop the control plane
    → move the etcd leader
    → REMOVE THE MEMBER (no rollback from here on) → stop etcd on the host → wait for etcd to be stable
    → delete the Node → reset the host → release the VIP → verify control-plane membership → write the inventory

The other API servers are restarted first. With two masters, the remaining one could not be taken out of the load
balancers for its restart any more once the other one is removed from them. A permanently lost host is never contacted.
It is removed from the load balancers first, since none of them counts as serving while one of its backends is down.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler import assets
from scaler.errors import GuardError
from scaler.plan import quorum
from scaler.plan.plan import Plan, StepSpec
from scaler.plan.recipes.remove_node import checked, with_entries, with_network

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.plan.endpoint import EndpointMove
    from scaler.plan.plan import Drain, Entries, Seen
    from scaler.plan.pods import Leaving

FIRM = ("etcd_steady", "etcd_snapshot", "etcd_lists_rolled")
FRONT = ("vip_moved", "balancers_without")
NODE = ("nodes_cordoned", "nodes_drained")
SERVICE = ("kubelet_stopped", "control_plane_stopped")
MEMBER = ("leader_moved", "member_removed")
STOPPED = ("member_stopped", "etcd_steady")
END = ("nodes_deleted", "hosts_wiped", "vip_let_go", "sets_equal", "inventory_pruned")
DEAD = (
    "etcd_steady",
    "etcd_snapshot",
    "balancers_without",
    "etcd_lists_rolled",
    "member_removed",
    "nodes_drained",
    *(step for step in END if step != "vip_let_go"),
)


# etcd does not need the API; nothing else can be changed without it.
WITHOUT_API = ("etcd_steady", "etcd_snapshot", "member_removed", "rest_left")


class Removal(NamedTuple):
    """The state of the hosts to remove, in the order of their removal.

    ``voting`` are the names of those that are still members of etcd. ``dead`` means that all of them are permanently
    lost. ``absent`` are requested names that are already removed everywhere. ``network`` means that the CNI keeps
    objects for removed nodes; ``api`` that the API answered.
    """

    hosts: tuple[Host, ...]
    voting: frozenset[str]
    voting_members: int
    dead: bool = False
    absent: tuple[str, ...] = ()
    seen: Mapping[str, Seen] = {}
    pods: tuple[Leaving, ...] = ()
    warnings: tuple[str, ...] = ()
    network: bool = False
    api: bool = True
    entries: Entries | None = None
    endpoint_moves: tuple[EndpointMove, ...] = ()


def plan(cluster: Cluster, going: Removal, *, drain: Drain, allow_even: bool) -> Plan:
    """Return the plan that removes the masters; empty if all of them are removed already."""
    result = aloud(going, allow_even=allow_even) if cluster.own_etcd else []
    plain = Plan(
        change="remove-master",
        cluster=cluster.name,
        hosts=going.hosts,
        steps=steps(cluster, going),
        present=going.absent,
        warnings=(*going.warnings, *result),
        untouched=_untouched(cluster, going),
        on_failure="stop" if going.dead else "undo",
        leaves="masters",
        dead=tuple(host.name for host in going.hosts) if going.dead else (),
        drain=drain,
        allow_even=allow_even,
        seen=dict(going.seen),
        pods=going.pods,
        without_api=not going.api,
        endpoint_moves=going.endpoint_moves,
    )
    return with_entries(plain, going.entries)


def _untouched(cluster: Cluster, going: Removal) -> str:
    if not going.api:
        return "all but etcd's list of members, since the API does not answer"
    return "workers, but for their own load balancers" if cluster.settings.balancer_on_each_node else "workers"


def steps(cluster: Cluster, going: Removal) -> tuple[StepSpec, ...]:
    """Return the steps: permanently lost hosts are removed together, running ones one after the other."""
    if going.dead:
        names = tuple(host.name for host in going.hosts)
        every = (*_endpoint(going, names), *_of(cluster, DEAD))
        dead = with_network(every, network=going.network) if going.api else WITHOUT_API
        return tuple(StepSpec(step=name, hosts=names) for name in dead if names)
    each = (
        StepSpec(step=name, hosts=(host.name,))
        for host in going.hosts
        for name in with_network(_of_running(cluster, host, going), network=going.network)
    )
    return (*checked([host.name for host in going.hosts], going.pods), *each)


def _of_running(cluster: Cluster, host: Host, going: Removal) -> tuple[str, ...]:
    node = NODE if going.seen.get(host.name) is None or going.seen[host.name].uid else ()
    front = (*_endpoint(going, [host.name]), *FRONT)
    if cluster.own_etcd and host.name not in going.voting:
        # An earlier run, or an operator, has already removed its member, which is never added again. Nothing else is
        # known about the host.
        out = ("member_removed",) if host.name in {each.name for each in cluster.etcd} else ()
        return (*out, "etcd_lists_rolled", *front, *node, *SERVICE, *STOPPED, *END)
    return _of(cluster, (*FIRM, *front, *node, *SERVICE, *MEMBER, *STOPPED, *END))


def _endpoint(going: Removal, names: Collection[str]) -> tuple[str, ...]:
    return ("endpoint_moved",) if any(move.master in names for move in going.endpoint_moves) else ()


def _of(cluster: Cluster, names: Sequence[str]) -> tuple[str, ...]:
    """Return the steps, without those for etcd if it runs on other hosts."""
    return tuple(n for n in names if cluster.own_etcd or n not in {*FIRM, *MEMBER, *STOPPED})


def aloud(going: Removal, *, allow_even: bool) -> list[str]:
    """Return a warning for each moment of the change at which the cluster tolerates no failure.

    Raises GuardError if etcd would end with an even number of voting members, without ``allow_even``.
    """
    leaving = [host.name for host in going.hosts if host.name in going.voting]
    final = going.voting_members - len(leaving)
    why = quorum.even(final) if leaving else ""
    if why and not allow_even:
        raise GuardError(
            f"etcd would end with an even number of voting members: {why}",
            hint="use --allow-even; or replace it with replace-master, or remove one more in the same command",
        )
    result = [why] if why else []
    for number, name in enumerate(leaving, 1):
        now = going.voting_members - number
        if quorum.tolerance(now) == 0:
            result.append(
                f"once {name} is out there are {now} voting members and quorum is {quorum.quorum(now)}: "
                "the cluster tolerates no failure"
            )
    return result


def may_stay(cluster: Cluster, group: str, leaving: Collection[str], *, joining: bool = False) -> None:
    """Refuse to remove the last master, the last member of etcd, or the last load balancer."""
    what = {"masters": "master", "etcd": "member of etcd"}
    for name in (group, *(("etcd",) if group == "masters" and cluster.own_etcd else ())):
        members = {host.name for host in getattr(cluster, name)}
        if members and not members - set(leaving) and not joining:
            raise GuardError(f"{', '.join(sorted(members & set(leaving)))} is the last {what[name]}; it never leaves")
    fronts = {host.name for host in cluster.loadbalancers}
    if group == "masters" and fronts and not fronts - set(leaving):
        raise GuardError(
            f"{', '.join(sorted(fronts))} is the last load balancer, which would leave with it",
            hint=f"set up another one first; see {assets.page('reference/load-balancers.md')}",
        )
