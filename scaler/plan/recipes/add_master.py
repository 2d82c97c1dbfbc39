"""Add masters, one at a time; whatever can fail is tried first, while everything can still be rolled back.

    wait for etcd to be stable → snapshot → install all files → validate load balancers, test start of the API server
    → add as learner → start → wait until it has caught up → PROMOTE to voting member (no rollback from here on)
    → start the control plane → update load balancer backends → join its own node, like a worker
    → restart the other API servers with the new --etcd-servers → verify control-plane membership → write the inventory

Where etcd runs on its own hosts, the steps for the learner are left out. For a host that is already a voting member, or
a backend of the load balancers, the plan starts after the promotion.
"""

from __future__ import annotations

from enum import Enum
from typing import TYPE_CHECKING

from scaler.errors import GuardError, PreflightError
from scaler.plan import quorum
from scaler.plan.endpoint import single_master_warnings
from scaler.plan.plan import Plan, StepSpec
from scaler.plan.recipes import add_node

if TYPE_CHECKING:
    from collections.abc import Collection, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.state import ClusterState
    from scaler.plan.plan import Entries, ExistingNodes, FromMaster, FromModel

REHEARSAL = ("etcd_steady", "etcd_snapshot", "master_staged", "balancers_rehearsed", "apiserver_rehearsed")
MEMBER = ("learner_added", "learner_started", "learner_caught_up", "member_promoted")
SERVICE = ("control_plane_started", "balancers_updated")
# The other API servers are restarted last: a controller manager that lost its API server allocates nothing for half a
# minute.
END = ("etcd_lists_rolled", "sets_equal", "inventory_written")
_OTHER_LINES = "on other hosts, every line that names no master; the existing members of etcd are never restarted"


class HostState(Enum):
    """The state of a host in the control plane before the change."""

    NEW = "new"
    SERVING = "votes, or is behind a load balancer, by an earlier run"
    PRESENT = "a master already"


def standing(host: Host, cluster: Cluster, voters: Collection[str], backends: Collection[str]) -> HostState:
    """Return the state of ``host``.

    ``voters`` and ``backends`` are host names, as reported by etcd and the load balancers. Raises PreflightError if
    the host is already a backend of a load balancer, but was not tested yet.
    """
    if any(host.name == master.name for master in cluster.masters):
        return HostState.PRESENT
    if host.name in voters or (host.name in backends and not cluster.own_etcd):
        return HostState.SERVING
    if host.name in backends:
        raise PreflightError(
            f"a load balancer knows {host.name} already, which does not vote in etcd: it would get connections untried",
            hint="take it out of the load balancers' configuration first; nothing was changed",
        )
    return HostState.NEW


def plan(
    cluster: Cluster,
    state: ClusterState,
    hosts: Sequence[Host],
    stands: dict[str, HostState],
    *,
    voters: Collection[str],
    allow_even: bool,
    warnings: Sequence[str] = (),
    existing: ExistingNodes = add_node.NOTHING,
) -> Plan:
    """Return the plan that makes ``hosts`` masters, one after the other; empty if all of them are already."""
    changing = [host for host in hosts if stands[host.name] is not HostState.PRESENT]
    result = aloud([h.name for h in changing], voters, allow_even=allow_even) if cluster.own_etcd else []
    result += _without_the_vip(cluster, changing) + single_master_warnings(cluster)
    steps = [step for host in changing for step in _steps(host, cluster, state, stands[host.name], existing)]
    return Plan(
        change="add-master",
        cluster=cluster.name,
        hosts=tuple(changing),
        steps=tuple(steps),
        present=tuple(host.name for host in hosts if stands[host.name] is HostState.PRESENT),
        warnings=(*warnings, *result) if changing else tuple(warnings),
        untouched=(
            "workers, but for their own load balancers; " if cluster.settings.balancer_on_each_node else "workers; "
        )
        + "the members of etcd that are there are never restarted",
        on_failure="undo",
        allow_even=allow_even,
        makes="masters",
        follows=existing.follows,
    )


def _without_the_vip(cluster: Cluster, new: Sequence[Host]) -> list[str]:
    """Return a warning if the masters are the load balancers, and a new one will not be."""
    balancers = [host.name for host in cluster.loadbalancers]
    others = ", ".join(host.name for host in new if host.name not in balancers)
    if not (cluster.settings.vip and others and any(master.name in balancers for master in cluster.masters)):
        return []
    return [f"{others}: not in the group 'loadbalancers', so only {', '.join(balancers)} can hold the VIP"]


def from_reference(plain: Plan, summary: FromMaster, node: FromModel | None, entries: Entries | None) -> Plan:
    """Return the plan that builds the new hosts of ``plain`` after a running one, which may be no ``node``.

    The node joins before the controllers start, since these may use its local load balancer.
    """
    steps, of_node = list[StepSpec](), set(add_node.steps(network=True)) - set(END)
    for spec in plain.steps:
        if spec.step == SERVICE[0]:
            own = [each for each in plain.steps if each.hosts == spec.hosts and each.step in of_node]
            steps += own if node else [StepSpec(step="entries_added", hosts=spec.hosts)]
        steps += [] if spec.step in of_node else [spec]
    built = plain.model_copy(update={"steps": tuple(steps), "from_master": summary, "entries": entries})
    return (
        add_node.from_model(built, node, entries).model_copy(update={"untouched": _OTHER_LINES})
        if node and entries
        else built
    )


def _steps(
    host: Host, cluster: Cluster, state: ClusterState, host_state: HostState, existing: ExistingNodes
) -> list[StepSpec]:
    validation = REHEARSAL if cluster.own_etcd else tuple(name for name in REHEARSAL if name != "etcd_snapshot")
    before = (*validation, *(MEMBER if cluster.own_etcd else ())) if host_state is HostState.NEW else ()
    node = add_node.standing(host, cluster, state)
    joined = node in {add_node.HostState.ADOPTED, add_node.HostState.PRESENT}
    its_node = ("join_verified",) if joined else _joining(existing)
    return [StepSpec(step=name, hosts=(host.name,)) for name in (*before, *SERVICE, *its_node, *END)]


def _joining(existing: ExistingNodes) -> tuple[str, ...]:
    return tuple(name for name in add_node.steps(network=existing.works) if name != "inventory_written")


def aloud(new: Sequence[str], voters: Collection[str], *, allow_even: bool) -> list[str]:
    """Return a warning for each moment of the change at which the cluster tolerates no failure.

    Raises GuardError if etcd would end with an even number of voting members, without ``allow_even``.
    """
    count = len(voters)
    joining = [name for name in new if name not in voters]
    final = count + len(joining)
    why = quorum.even(final)
    if why and joining and not allow_even:
        raise GuardError(
            f"etcd would end with an even number of voting members: {why}",
            hint="add one more in the same command, or use --allow-even",
        )
    result = [why] if why and joining else []
    for number, name in enumerate(joining, 1):
        now = count + number
        if quorum.tolerance(now) == 0:
            until = f" until {joining[number]} votes" if number < len(joining) else ""
            result.append(
                f"once {name} votes there are {now} voting members and quorum is {quorum.quorum(now)}: "
                f"the cluster tolerates no failure{until}"
            )
    return result
