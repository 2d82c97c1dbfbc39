"""Remove masters with all their components; until its member is removed from etcd, a master can be restored."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.control_plane.etcd import recipe as etcd_members
from scaler.control_plane.etcd.health import WAIT_FOR_ETCD
from scaler.control_plane.etcd.remove_member import REMOVE_MEMBER
from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.control_plane.load_balancers.steps.update import REMOVE_FROM_LOAD_BALANCERS
from scaler.control_plane.load_balancers.steps.vip import MOVE_VIP, RELEASE_VIP
from scaler.control_plane.remove.defer_rest import DEFER_REST
from scaler.control_plane.steps.membership import VERIFY_MEMBERSHIP
from scaler.control_plane.steps.move_endpoint import MOVE_ENDPOINT
from scaler.control_plane.steps.restart_api_servers import RESTART_API_SERVERS
from scaler.control_plane.steps.stop_control_plane import STOP_CONTROL_PLANE
from scaler.drain import recipe as drain_recipe
from scaler.drain.recipe import pod_start_steps
from scaler.drain.steps.cordon import CORDON_NODES
from scaler.drain.steps.drain_nodes import DRAIN_NODES
from scaler.drain.steps.stop_kubelets import STOP_KUBELETS
from scaler.drain.traffic.traffic import STOP_TRAFFIC
from scaler.errors import GuardError
from scaler.model import quorum
from scaler.model.findings import Finding
from scaler.model.plans.plan import Plan, StepSpec
from scaler.model.plans.recipe import only_if, together
from scaler.model.plans.untouched import Spared, spare
from scaler.nodes.hooks import recipe as hooks
from scaler.nodes.leave.delete_nodes import DELETE_NODES
from scaler.nodes.write_inventory import REMOVE_FROM_INVENTORY
from scaler.workers.remove.recipe import reset_steps
lazy from scaler.model.plans.step import Step

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.drain import Drain
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.endpoint import EndpointMove
    from scaler.model.plans.plan import NodeEntries, RecordedIdentity
    from scaler.model.plans.pods import Leaving

# etcd does not need the API; nothing else can be changed without it.
WITHOUT_API = (WAIT_FOR_ETCD, SNAPSHOT_ETCD, REMOVE_MEMBER, DEFER_REST)


class Removal(NamedTuple):
    """The state of the hosts to remove, in the order of their removal.

    ``voting`` are the hosts that are still members of etcd. ``dead`` means that all hosts are permanently
    lost. ``absent`` are requested names that are already removed everywhere. ``network`` means that the CNI keeps
    objects for removed nodes; ``api`` that the API answered.
    """

    hosts: tuple[Host, ...]
    voting: frozenset[str]
    voting_members: int
    dead: bool = False
    absent: tuple[str, ...] = ()
    identities: Mapping[str, RecordedIdentity] = {}
    pods: tuple[Leaving, ...] = ()
    warnings: tuple[Finding, ...] = ()
    network: bool = False
    api: bool = True
    entries: NodeEntries | None = None
    endpoint_moves: tuple[EndpointMove, ...] = ()


def _runbook(cluster: Cluster, removal: Removal, names: Sequence[str]) -> tuple[StepSpec, ...]:
    """Return the steps for the running masters called ``names``."""
    has_stacked_etcd = cluster.has_stacked_etcd
    voting = [name for name in names if has_stacked_etcd and name in removal.voting]
    # An earlier run, or an operator, has removed their members, which are never added again.
    former = [host.name for host in cluster.etcd if has_stacked_etcd and host.name in names and host.name not in voting]
    nodes = [name for name in names if name not in removal.identities or removal.identities[name].uid]
    endpoints = [name for name in names if any(move.master == name for move in removal.endpoint_moves)]
    return (
        *pod_start_steps(names, removal.pods),
        *together(voting, WAIT_FOR_ETCD, SNAPSHOT_ETCD),
        *together(former, REMOVE_MEMBER),
        # While these masters still serve: later, a single remaining master could not be disabled for its restart.
        *together(names, *only_if(has_stacked_etcd, RESTART_API_SERVERS)),
        *together(endpoints, MOVE_ENDPOINT),
        *together(names, *only_if(cluster.settings.vip, MOVE_VIP), REMOVE_FROM_LOAD_BALANCERS),
        *together(nodes, CORDON_NODES),
        *drain_recipe.take_out(nodes, stops=True),
        # An API server needs its host's network for webhooks and aggregated APIs, so kube-proxy stops after it.
        *together(names, STOP_CONTROL_PLANE, STOP_KUBELETS),
        # Nothing is rolled back on a host after its member is removed.
        *etcd_members.leave(names if has_stacked_etcd else (), removal.voting),
        *together(names, DELETE_NODES, *drain_recipe.backend_deletion(cluster)),
        *together(names, *reset_steps(removal.entries, network=removal.network)),
        *together(names, *only_if(cluster.settings.vip, RELEASE_VIP), VERIFY_MEMBERSHIP, REMOVE_FROM_INVENTORY),
    )


def _runbook_for_lost(cluster: Cluster, removal: Removal) -> tuple[Step, ...]:
    """Return the steps for permanently lost masters, which are never contacted."""
    names = {host.name for host in removal.hosts}
    return (
        *only_if(any(move.master in names for move in removal.endpoint_moves), MOVE_ENDPOINT),
        *only_if(cluster.has_stacked_etcd, WAIT_FOR_ETCD, SNAPSHOT_ETCD),
        # Before the restarts: a load balancer does not count as serving while one of its backends is down.
        REMOVE_FROM_LOAD_BALANCERS,
        *only_if(cluster.has_stacked_etcd, RESTART_API_SERVERS, REMOVE_MEMBER),
        STOP_TRAFFIC,
        DRAIN_NODES,
        DELETE_NODES,
        *drain_recipe.backend_deletion(cluster),
        *reset_steps(removal.entries, network=removal.network),
        VERIFY_MEMBERSHIP,
        REMOVE_FROM_INVENTORY,
    )


def plan(cluster: Cluster, removal: Removal, *, drain: Drain, allow_even: bool) -> Plan:
    """Return the plan that removes the masters; empty if all of them are removed already."""
    risks = quorum_warnings(removal, allow_even=allow_even) if cluster.has_stacked_etcd else []
    return Plan(
        change="remove-master",
        cluster=cluster.name,
        hosts=removal.hosts,
        steps=hooks.around(cluster, steps(cluster, removal), "before-remove"),
        present=removal.absent,
        warnings=(*removal.warnings, *risks),
        spared=spare(cluster, "workers") if removal.api else Spared(),
        untouched=_untouched(removal),
        on_failure="stop" if removal.dead else "undo",
        removes_from="masters",
        dead=tuple(host.name for host in removal.hosts) if removal.dead else (),
        drain=drain,
        allow_even=allow_even,
        identities=dict(removal.identities),
        pods=removal.pods,
        without_api=not removal.api,
        endpoint_moves=removal.endpoint_moves,
        entries=removal.entries,
    )


def _untouched(removal: Removal) -> str:
    if not removal.api:
        return "all but etcd's list of members, since the API does not answer"
    return "on other hosts, every line that names no master" if removal.entries else ""


def steps(cluster: Cluster, removal: Removal) -> tuple[StepSpec, ...]:
    """Return the steps for all hosts of ``removal``."""
    names = [host.name for host in removal.hosts]
    if removal.dead:
        return together(names, *(_runbook_for_lost(cluster, removal) if removal.api else WITHOUT_API))
    return _runbook(cluster, removal, names)


def quorum_warnings(removal: Removal, *, allow_even: bool) -> list[Finding]:
    """Return a warning for each moment of the change at which the cluster tolerates no failure.

    Raises GuardError if etcd would end with an even number of voting members, without ``allow_even``.
    """
    leaving = [host.name for host in removal.hosts if host.name in removal.voting]
    final = removal.voting_members - len(leaving)
    why = quorum.why_even(final) if leaving else ""
    if why and not allow_even:
        raise GuardError(
            f"etcd would end with an even number of voting members: {why}",
            hint="use --allow-even, or remove one more in the same command; to replace a master, use replace-master",
        )
    risks = [Finding.impact("even-members", why)] if why else []
    for number, name in enumerate(leaving, 1):
        now = removal.voting_members - number
        if quorum.tolerance(now) == 0:
            message = (
                f"once {name} is removed there {'is 1 voting member' if now == 1 else f'are {now} voting members'} "
                f"and quorum is {quorum.quorum(now)}: the cluster tolerates no failure"
            )
            risks.append(Finding.impact("no-fault-tolerance", message))
    return risks


def refuse_the_last(cluster: Cluster, group: str, leaving: Collection[str], *, joining: bool = False) -> None:
    """Refuse to remove the last master, the last member of etcd, or the last load balancer."""
    what = {"masters": "master", "etcd": "member of etcd"}
    for name in (group, *(("etcd",) if group == "masters" and cluster.has_stacked_etcd else ())):
        members = {host.name for host in getattr(cluster, name)}
        if members and not members - set(leaving) and not joining:
            raise GuardError(
                f"{', '.join(sorted(members & set(leaving)))} is the last {what[name]} and cannot be removed"
            )
    balancers = {host.name for host in cluster.loadbalancers}
    replaced = joining and cluster.settings.masters_are_loadbalancers
    if group == "masters" and balancers and not balancers - set(leaving) and not replaced:
        staying = next((master.name for master in cluster.masters if master.name not in leaving), "HOST")
        raise GuardError(
            f"{', '.join(sorted(balancers))} is the last load balancer, which would be removed with the master",
            hint=f"add another one first: scaler add-loadbalancer {staying}",
        )
