"""Add masters; files, load balancers and API servers are tested first, while all hosts can still be rolled back.

Only etcd's members join one at a time, and nothing else happens between them: two voting members tolerate no failure.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from scaler.errors import GuardError, PreflightError
from scaler.model.rejoin import BEFORE_ANNOTATION
from scaler.plan import quorum
from scaler.plan.endpoint import single_point_warnings
from scaler.plan.plan import Plan, StepSpec
from scaler.plan.recipes import add_node, hooks, member_by_member, only_if, together

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState
    from scaler.plan.plan import ExistingNodes, FromMaster, FromModel, NodeEntries
    from scaler.plan.recipes.add_node import NodeBuild


class MasterBuild(NamedTuple):
    """The installer's part of a plan that adds masters or etcd members; the defaults are for scaler's templates.

    A master's node joins before its etcd member (``early_node``), after its control plane (``late_node``), or never.
    ``leftovers`` are paths that a new host must not have yet. The plan records the two sources and the ``entries``.
    """

    before_start: tuple[str, ...] = ()
    early_node: NodeBuild | None = None
    late_node: NodeBuild | None = add_node.TEMPLATES
    source: FromMaster | None = None
    node_source: FromModel | None = None
    entries: NodeEntries | None = None
    leftovers: tuple[str, ...] = ()
    untouched: str = ""
    warnings: tuple[str, ...] = ()


TEMPLATES = MasterBuild()
# An adopted master without a kubelet still needs the other hosts in its /etc/hosts.
WITHOUT_NODE = MasterBuild(before_start=("entries_added",), late_node=None)
JOIN_ETCD = ("learner_added", "learner_started", "learner_caught_up", "member_promoted")


def _runbook(  # noqa: PLR0913 - all but four are named
    build: MasterBuild,
    hosts: Sequence[str],
    new: Sequence[str],
    no_nodes: Sequence[str],
    *,
    own_etcd: bool,
    network: bool,
    balancers: Sequence[str],
    rejoins: Mapping[str, Rejoin],
    workers: Sequence[str],
    with_balancer: Sequence[str],
) -> tuple[StepSpec, ...]:
    """Return the steps for ``hosts``; a host that is not ``new`` already votes in etcd or is a backend."""

    def join(node: NodeBuild | None) -> tuple[StepSpec, ...]:
        return add_node.join_steps(no_nodes, node, rejoins=rejoins, network=network, verified=hosts) if node else ()

    early = join(build.early_node)
    # A join or a drain takes long, so etcd is checked again after it.
    slow = bool(early or workers)
    return (
        *together(new, "etcd_steady", *only_if(own_etcd and not slow, "etcd_snapshot")),
        *together(new, "master_staged", "balancers_rehearsed"),
        *together(workers, "nodes_cordoned"),
        *(spec for name in workers for spec in together([name], "nodes_drained")),
        *together(with_balancer, "local_balancer_stopped"),
        *together(new, "apiserver_rehearsed"),
        # The node stays cordoned until its member votes, so that the host can still be rolled back.
        *(spec for spec in early if not spec.has("uncordons-new-node")),
        *together(new, *only_if(slow and own_etcd, "etcd_steady", "etcd_snapshot")),
        # Nothing is rolled back on a host after its promotion.
        *member_by_member(new if own_etcd else (), *JOIN_ETCD),
        *together(hosts, *build.before_start),
        *(spec for spec in early if spec.has("uncordons-new-node")),
        *together(hosts, "control_plane_started", "balancers_updated"),
        *join(build.late_node),
        # The other API servers restart last: after that, their controller managers allocate no pod CIDR for 30 s.
        *together(hosts, "etcd_lists_rolled", "sets_equal"),
        *together(balancers, "balancers_added"),
        *together(hosts, "inventory_written"),
    )


class MasterState(Enum):
    """The state of a host in the control plane before the change."""

    NEW = "new"
    SERVING = "a voting member or a load balancer backend, from an earlier run"
    PRESENT = "a master already"


def master_state(host: Host, cluster: Cluster, voters: Collection[str], backends: Collection[str]) -> MasterState:
    """Return the state of ``host``.

    ``voters`` and ``backends`` are host names, as reported by etcd and the load balancers. Raises PreflightError if
    the host is already a backend of a load balancer, but was not tested yet.
    """
    if any(host.name == master.name for master in cluster.masters):
        return MasterState.PRESENT
    if host.name in voters or (host.name in backends and not cluster.own_etcd):
        return MasterState.SERVING
    if host.name in backends:
        raise PreflightError(
            f"{host.name} is a load balancer backend already, but no voting member of etcd: its API server would get "
            "connections before it is tested",
            hint="remove it from the load balancers' configuration first; nothing was changed",
        )
    return MasterState.NEW


def has_worker_node(host: Host, cluster: Cluster, state: ClusterState) -> bool:
    """Return whether ``host`` has a Node that lacks the role of a master, and may run workloads."""
    node = state.node(host.name)
    if node is None or node.is_master or any(host.name == master.name for master in cluster.masters):
        return False
    return add_node.RUN_ANNOTATION not in node.metadata.annotations or BEFORE_ANNOTATION in node.metadata.annotations


def plan(  # noqa: PLR0913 - all but four are named
    cluster: Cluster,
    state: ClusterState,
    hosts: Sequence[Host],
    host_states: dict[str, MasterState],
    *,
    voters: Collection[str],
    allow_even: bool,
    warnings: Sequence[str] = (),
    existing: ExistingNodes = add_node.NOTHING,
    build: MasterBuild = TEMPLATES,
    addresses: Collection[str] = (),
    rejoins: Mapping[str, Rejoin] = add_node.NO_REJOINS,
) -> Plan:
    """Return the plan that makes ``hosts`` masters; empty if all of them are masters already."""
    changing = [host for host in hosts if host_states[host.name] is not MasterState.PRESENT]
    risks = quorum_warnings([h.name for h in changing], voters, allow_even=allow_even) if cluster.own_etcd else []
    risks += single_point_warnings(cluster, addresses, changing) or _vip_warnings(cluster, changing)
    listed = {host.name for host in cluster.loadbalancers}
    balancers = [
        host.name for host in changing if cluster.settings.masters_are_loadbalancers and host.name not in listed
    ]
    names = [host.name for host in changing]
    new = [name for name in names if host_states[name] is MasterState.NEW]
    joined = {add_node.NodeState.UNLISTED, add_node.NodeState.PRESENT}
    no_nodes = [
        host.name
        for host in changing
        if host.name in rejoins or add_node.node_state(host, cluster, state) not in joined
    ]
    promoted = [host.name for host in changing if host.name in rejoins and has_worker_node(host, cluster, state)]
    workers = "workers, except their local load balancers" if cluster.settings.balancer_on_each_node else "workers"
    steps = _runbook(
        build,
        names,
        new,
        no_nodes,
        own_etcd=cluster.own_etcd,
        network=existing.needs_join_step,
        balancers=balancers,
        rejoins=rejoins,
        workers=promoted,
        with_balancer=list(rejoins) if cluster.settings.loadbalancer == "local" else (),
    )
    return Plan(
        change="add-master",
        cluster=cluster.name,
        hosts=tuple(changing),
        steps=hooks.around(cluster, steps, "before-add"),
        present=tuple(host.name for host in hosts if host_states[host.name] is MasterState.PRESENT),
        warnings=(*warnings, *risks) if changing else tuple(warnings),
        untouched=build.untouched
        or f"{'other ' if promoted else ''}{workers}; the existing members of etcd are never restarted",
        on_failure="undo",
        allow_even=allow_even,
        adds_to="masters",
        inherited_variables=existing.inherited_variables,
        from_master=build.source,
        from_model=build.node_source,
        entries=build.entries,
        rejoins=dict(rejoins),
    )


def _vip_warnings(cluster: Cluster, new: Sequence[Host]) -> list[str]:
    """Return a warning if the masters are the load balancers, and a new master will not be a load balancer."""
    balancers = [host.name for host in cluster.loadbalancers]
    others = [
        host.name for host in new if host.name not in balancers and not cluster.settings.masters_are_loadbalancers
    ]
    if not (cluster.settings.vip and others and any(master.name in balancers for master in cluster.masters)):
        return []
    problem = f"{', '.join(others)}: not in the group 'loadbalancers', so only {', '.join(balancers)} can hold the VIP"
    return [f"{problem}; afterwards, run: scaler add-loadbalancer {' '.join(others)}"]


def quorum_warnings(new: Sequence[str], voters: Collection[str], *, allow_even: bool) -> list[str]:
    """Return a warning for each moment of the change at which the cluster tolerates no failure.

    Raises GuardError if etcd would end with an even number of voting members, without ``allow_even``.
    """
    count = len(voters)
    joining = [name for name in new if name not in voters]
    final = count + len(joining)
    why = quorum.why_even(final)
    if why and joining and not allow_even:
        raise GuardError(
            f"etcd would end with an even number of voting members: {why}",
            hint="add one more in the same command, or use --allow-even",
        )
    risks = [why] if why and joining else []
    for number, name in enumerate(joining, 1):
        now = count + number
        if quorum.tolerance(now) == 0:
            until = f" until {joining[number]} votes" if number < len(joining) else ""
            risks.append(
                f"once {name} votes there are {now} voting members and quorum is {quorum.quorum(now)}: "
                f"the cluster tolerates no failure{until}"
            )
    return risks
