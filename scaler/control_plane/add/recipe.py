"""Add masters; files, load balancers and API servers are tested first, while all hosts can still be rolled back.

A host's network comes first: no API server starts before its host reaches pods and Services.
Only etcd's members join one at a time, and nothing else happens between them: two voting members tolerate no failure.
"""

from __future__ import annotations

import shlex
from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from scaler.control_plane.etcd import recipe as etcd_members
from scaler.control_plane.etcd.health import WAIT_FOR_ETCD
from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.control_plane.load_balancers.steps.members import ADD_BALANCERS
from scaler.control_plane.load_balancers.steps.update import UPDATE_LOAD_BALANCERS, VALIDATE_LOAD_BALANCERS
from scaler.control_plane.steps.detour import BEGIN_DETOUR, END_DETOUR
from scaler.control_plane.steps.membership import VERIFY_MEMBERSHIP
from scaler.control_plane.steps.restart_api_servers import RESTART_API_SERVERS
from scaler.control_plane.steps.stage_master import STAGE_MASTER
from scaler.control_plane.steps.start_control_plane import START_CONTROL_PLANE
from scaler.control_plane.steps.validate_apiserver import VALIDATE_APISERVER
from scaler.drain import recipe as drain_recipe
from scaler.drain.steps.cordon import CORDON_NODES
from scaler.errors import GuardError, PreflightError
from scaler.install.builds import TEMPLATES, MasterBuild
from scaler.model import quorum
from scaler.model.findings import Finding
from scaler.model.plans.changes import ADD_COMMANDS
from scaler.model.plans.endpoint import single_point_warnings
from scaler.model.plans.plan import Plan, StepSpec
from scaler.model.plans.recipe import together
from scaler.model.plans.step import Tag
from scaler.model.plans.untouched import spare
from scaler.model.rejoin import BEFORE_ANNOTATION, RUN_ANNOTATION
from scaler.nodes.hooks import recipe as hooks
from scaler.nodes.join import recipe as join_node
from scaler.nodes.join.steps.entries import ADD_ENTRIES
from scaler.nodes.join.steps.uncordon import UNCORDON_NODES
from scaler.nodes.rejoin.local_balancer import STOP_LOCAL_BALANCER
from scaler.nodes.write_inventory import WRITE_INVENTORY
from scaler.workers.add import recipe as add_node

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import InheritedSettings
    from scaler.model.rejoin import Rejoin
    from scaler.model.state import ClusterState


class _Targets(NamedTuple):
    """Hold the names of the hosts that each part of the runbook is for."""

    masters: Sequence[str]
    # The masters that an earlier run has not made a voting member or a backend.
    not_yet_serving: Sequence[str]
    joining_as_nodes: Sequence[str]
    former_workers: Sequence[str]
    with_local_balancer: Sequence[str]
    becoming_balancers: Sequence[str]


def _runbook(
    cluster: Cluster, targets: _Targets, build: MasterBuild, rejoins: Mapping[str, Rejoin], *, with_cni_step: bool
) -> tuple[StepSpec, ...]:
    """Return the steps that add masters; with stacked etcd, each master also gets an etcd member.

    ``targets.masters`` are all hosts to add; ``targets.not_yet_serving`` omits those that an earlier run promoted.
    """
    # A worker has its network already. It gets a master's files last, since a rollback does not restore its own.
    new_nodes = [name for name in targets.masters if name not in targets.former_workers]
    node_steps = together(new_nodes, ADD_ENTRIES)
    if build.node:
        joining = [name for name in new_nodes if name in targets.joining_as_nodes]
        node_steps = join_node.join_steps(
            joining,
            build.node,
            rejoins=rejoins,
            with_cni_step=with_cni_step,
            names_to_verify=new_nodes,
            after_install=[BEGIN_DETOUR],
        )
    # A new node stays cordoned until its API server serves, so part 3 uncordons it.
    opening_steps = [spec for spec in node_steps if spec.matches(Tag.STARTS_SERVICE, UNCORDON_NODES)]
    steps: list[StepSpec] = []

    # 1. Install and test the hosts, while all of them can still be rolled back.
    steps += together(targets.not_yet_serving, WAIT_FOR_ETCD, STAGE_MASTER, VALIDATE_LOAD_BALANCERS)
    steps += _drain_steps(cluster, targets)
    steps += [spec for spec in node_steps if spec not in opening_steps]
    steps += together(targets.not_yet_serving, VALIDATE_APISERVER)

    # 2. Join etcd. Nothing is rolled back on a host once its member is promoted from learner to voting member.
    if cluster.has_stacked_etcd:
        steps += together(targets.not_yet_serving, WAIT_FOR_ETCD, SNAPSHOT_ETCD)
        steps += etcd_members.join(targets.not_yet_serving)

    # 3. Put the masters into service.
    steps += together(targets.masters, START_CONTROL_PLANE, UPDATE_LOAD_BALANCERS)
    if build.node:
        steps += together(new_nodes, END_DETOUR)
        steps += opening_steps
        steps += join_node.join_steps(targets.former_workers, build.node, rejoins=rejoins, with_cni_step=with_cni_step)
    # After a resume, only the inventory shows which hosts were drained as workers.
    drained = {*targets.former_workers, *(host.name for host in cluster.working())}
    steps += hooks.steps_for_action(cluster, "undo-drain", [name for name in targets.masters if name in drained])

    # 4. Restart the other API servers with the new --etcd-servers, and verify the control-plane membership.
    # This follows the joins, since no node gets a pod CIDR for 30 s after the restart.
    steps += together(targets.masters, RESTART_API_SERVERS, VERIFY_MEMBERSHIP)
    steps += together(targets.becoming_balancers, ADD_BALANCERS)
    steps += together(targets.masters, WRITE_INVENTORY)
    return tuple(steps)


def _drain_steps(cluster: Cluster, targets: _Targets) -> list[StepSpec]:
    """Return the steps that drain the workers which become masters."""
    steps = list(together(targets.former_workers, CORDON_NODES))
    for name in targets.former_workers:
        steps += drain_recipe.take_out([name])
    steps += together(targets.former_workers, *drain_recipe.backend_deletion(cluster))
    # A node's local load balancer listens on the port that the API server needs.
    steps += together(targets.with_local_balancer, STOP_LOCAL_BALANCER)
    return steps


class MasterState(Enum):
    """The state of a host in the control plane before the change."""

    NEW = "new"
    SERVING = "a voting member or a load balancer backend, from an earlier run"
    PRESENT = "a master already"


def master_state(host: Host, cluster: Cluster, voters: Collection[str], backends: Collection[str]) -> MasterState:
    """Return whether ``host`` is a master in the inventory (PRESENT), only works as one (SERVING), or is NEW.

    ``voters`` and ``backends`` are host names, as reported by etcd and the load balancers. Raises PreflightError if
    the host is already a backend of a load balancer, but was not tested yet.
    """
    if any(host.name == master.name for master in cluster.masters):
        return MasterState.PRESENT
    serves_with_external_etcd = host.name in backends and not cluster.has_stacked_etcd
    if host.name in voters or serves_with_external_etcd:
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
    if node is None or node.is_master:
        return False
    is_master_in_inventory = any(host.name == master.name for master in cluster.masters)
    if is_master_in_inventory:
        return False
    # scaler sets RUN_ANNOTATION during each join, and BEFORE_ANNOTATION only if the host was a node before.
    is_joining = RUN_ANNOTATION in node.metadata.annotations
    is_rejoining = BEFORE_ANNOTATION in node.metadata.annotations
    is_in_first_join = is_joining and not is_rejoining
    # A Node that is still in its first join has run no workloads.
    return not is_in_first_join


def plan(  # noqa: PLR0913 - most arguments are keyword-only
    cluster: Cluster,
    state: ClusterState,
    hosts: Sequence[Host],
    host_states: dict[str, MasterState],
    *,
    voters: Collection[str],
    allow_even: bool,
    warnings: Sequence[Finding] = (),
    existing: InheritedSettings = add_node.NOTHING_INHERITED,
    build: MasterBuild = TEMPLATES,
    addresses: Collection[str] = (),
    rejoins: Mapping[str, Rejoin] = join_node.NO_REJOINS,
) -> Plan:
    """Return the plan that makes ``hosts`` masters; empty if all of them are masters already.

    ``voters`` are the names of etcd's voting members. ``existing`` has the settings that new nodes take from the
    existing nodes, ``build`` says how a master is installed, and ``rejoins`` are the hosts that still have a node
    installed. ``addresses`` are the IP addresses to which the name of the API endpoint resolves.
    """
    hosts_to_add = [host for host in hosts if host_states[host.name] is not MasterState.PRESENT]
    already_masters = [host.name for host in hosts if host_states[host.name] is MasterState.PRESENT]
    risks: list[Finding] = []
    if hosts_to_add:
        if cluster.has_stacked_etcd:
            risks += quorum_warnings(cluster, hosts_to_add, voters, allow_even=allow_even)
        risks += _endpoint_warnings(cluster, addresses, hosts_to_add)
    targets = _find_targets(cluster, state, hosts_to_add, host_states, rejoins)
    cni_needs_step_at_join = existing.needs_join_step
    steps = _runbook(cluster, targets, build, rejoins, with_cni_step=cni_needs_step_at_join)
    # In an adopted cluster, new hosts are modelled on an existing master and an existing node.
    reference_master = build.source
    reference_node = build.node_source
    return Plan(
        change="add-master",
        cluster=cluster.name,
        hosts=tuple(hosts_to_add),
        # Insert the operator's hooks; the "before-add" hooks run first.
        steps=hooks.around(cluster, steps, "before-add"),
        present=tuple(already_masters),
        warnings=(*warnings, *risks),
        spared=spare(cluster, "workers"),
        untouched=build.untouched or "the existing members of etcd are never restarted",
        on_failure="undo",
        allow_even=allow_even,
        adds_to="masters",
        inherited_variables=existing.inherited_variables,
        from_master=reference_master,
        from_model=reference_node,
        # The /etc/hosts lines and the routes that existing hosts have for each node.
        entries=build.entries,
        rejoins=dict(rejoins),
    )


def _find_targets(
    cluster: Cluster,
    state: ClusterState,
    hosts: Sequence[Host],
    host_states: Mapping[str, MasterState],
    rejoins: Mapping[str, Rejoin],
) -> _Targets:
    """Decide which parts of the runbook each of the future masters ``hosts`` needs.

    ``rejoins`` are the hosts that still have a node installed, and join again as masters.
    """
    names = [host.name for host in hosts]
    joining_as_nodes = []
    former_workers = []
    for host in hosts:
        if host.name in rejoins or add_node.node_state(host, cluster, state).needs_join:
            joining_as_nodes.append(host.name)
        if host.name in rejoins and has_worker_node(host, cluster, state):
            former_workers.append(host.name)
    becoming_balancers = []
    if cluster.settings.masters_are_loadbalancers:
        balancers = {host.name for host in cluster.loadbalancers}
        becoming_balancers = [name for name in names if name not in balancers]
    # A host that rejoins was installed as a node, with the local load balancer that each node has.
    with_local_balancer = list(rejoins) if cluster.settings.loadbalancer == "local" else []
    return _Targets(
        masters=names,
        not_yet_serving=[name for name in names if host_states[name] is MasterState.NEW],
        joining_as_nodes=joining_as_nodes,
        former_workers=former_workers,
        with_local_balancer=with_local_balancer,
        becoming_balancers=becoming_balancers,
    )


def _endpoint_warnings(
    cluster: Cluster, endpoint_addresses: Collection[str], new_masters: Sequence[Host]
) -> list[Finding]:
    """Return a warning if the API endpoint is a single point of failure, or if a new master cannot hold its VIP."""
    if warnings := single_point_warnings(cluster, endpoint_addresses, new_masters):
        return warnings
    return _vip_warnings(cluster, new_masters)


def _vip_warnings(cluster: Cluster, new: Sequence[Host]) -> list[Finding]:
    """Return a warning if existing masters can hold the VIP, but one of the ``new`` masters cannot."""
    # With the setting masters_are_loadbalancers, each new master becomes a load balancer in the same run.
    if not cluster.settings.vip or cluster.settings.masters_are_loadbalancers:
        return []
    balancers = [host.name for host in cluster.loadbalancers]
    vip_is_on_masters = any(master.name in balancers for master in cluster.masters)
    missing = [host.name for host in new if host.name not in balancers]
    if not vip_is_on_masters or not missing:
        return []
    message = f"{', '.join(missing)}: not in the group 'loadbalancers', so only {', '.join(balancers)} can hold the VIP"
    fix = f"afterwards, run: scaler add-loadbalancer {' '.join(missing)}"
    return [Finding.action("master-without-vip", message, fix=fix)]


def command_for(cluster: Cluster, group: str, hosts: Sequence[Host]) -> str:
    """Return the command that adds ``hosts`` to ``group``, with the address of each that the inventory lacks."""
    known = cluster.hosts()
    arguments = [host.name if host.name in known else f"{host.name}={host.address}" for host in hosts]
    return shlex.join(["scaler", ADD_COMMANDS[group], *arguments])


def quorum_warnings(
    cluster: Cluster, new: Sequence[Host], voters: Collection[str], *, allow_even: bool
) -> list[Finding]:
    """Return the warnings about etcd's quorum while the hosts ``new`` join the ``voters`` one by one.

    Each moment at which etcd tolerates no failure gets a warning. An even final number of voting members gets a
    warning with ``allow_even``, and raises GuardError without it.
    """
    joining = [host.name for host in new if host.name not in voters]
    if not joining:
        return []
    warnings = []
    if even_warning := quorum.why_even(len(voters) + len(joining)):
        if not allow_even:
            command = command_for(cluster, "masters" if cluster.has_stacked_etcd else "etcd", new)
            raise GuardError(
                f"etcd would end with an even number of voting members: {even_warning}",
                hint=f"add one more host, with the same options: {command} HOST; or use --allow-even",
            )
        warnings.append(Finding.impact("even-members", even_warning))
    for joined_count, name in enumerate(joining, start=1):
        member_count = len(voters) + joined_count
        if quorum.tolerance(member_count) == 0:
            waiting = joining[joined_count:]
            until = f" until {waiting[0]} votes" if waiting else ""
            message = (
                f"once {name} votes there are {member_count} voting members and quorum is "
                f"{quorum.quorum(member_count)}: the cluster tolerates no failure{until}"
            )
            warnings.append(Finding.impact("no-fault-tolerance", message))
    return warnings
