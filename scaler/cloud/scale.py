"""Change the size of a pool: set a larger size as an absolute number, and remove chosen nodes for a smaller one."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import nodes_with_label
from scaler.cloud import cluster_autoscaler, losses, old_machines, pool_rules, remove_nodes, sizes, zones
from scaler.cloud.machines import (
    alive,
    counted,
    holding_a_place,
    must_match_nodes,
    names_of,
    nodes_of,
    ready_nodes_of,
    without_stopped,
)
from scaler.cloud.own_nodes import must_have_own_nodes
from scaler.cloud.recipes import resize as resize_recipe
from scaler.cloud.servers import kept
from scaler.cloud.steps import count_nodes
from scaler.drain.check import check_drain, read_workload
from scaler.drain.forecast import cordons
from scaler.drain.last_endpoints import EndpointReader
from scaler.drain.node_choice.choose import Candidate, ChoiceRules, apply_choice, choose, with_choice
from scaler.errors import GuardError, InputError
from scaler.model.drain import Drain
from scaler.model.findings import Finding, refuse
from scaler.model.plans.pool_plan import NodesToVerify
from scaler.model.plans.sizing import Sizing
from scaler.model.sizes import SizeRange

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from scaler.cloud.old_machines import OldMachines
    from scaler.cloud.session import CloudSession
    from scaler.drain.node_choice.choose import Choice
    from scaler.model.plans.pool_plan import Autoscaler, PoolPlan
    from scaler.model.pools import Autoscaling, Instance, Operation, Pool
    from scaler.model.state import ClusterState, Node
    from scaler.model.workload import Workload


class ScaleOptions(NamedTuple):
    """The operator's options beside the size; a resumed run also has the ``earlier_`` values of its first run."""

    autoscaler: Autoscaler = ""
    rollback: bool = False
    provider_picks: bool = False
    drain: Drain = Drain()
    max_unavailable: int = 1
    verify: bool = False
    earlier_verify: NodesToVerify | None = None
    earlier_machines: OldMachines | None = None
    partial_shrink: bool = False
    limits: SizeRange = SizeRange()


class _Resize(NamedTuple):
    """A pool as it was read, with the ``size`` and the new ``limits`` that it gets.

    ``instances`` are the machines that count towards its size: attached and stopped ones are only in ``listed``.
    """

    pool: Pool
    listed: Sequence[Instance]
    instances: Sequence[Instance]
    nodes: Sequence[Node]
    wanted: str | SizeRange
    size: int
    limits: Autoscaling | None

    @property
    def shrinks(self) -> bool:
        """Return whether the pool's target is lowered."""
        return self.size < self.pool.target

    @property
    def surplus(self) -> int:
        """Return how many machines must leave; it is not positive if only the target is too high."""
        return len(holding_a_place(self.pool, self.instances)) - self.size


def prepare(
    session: CloudSession,
    ref: str,
    wanted: str | SizeRange,
    options: ScaleOptions,
    *,
    progress: Callable[[str], None],
    begun: Operation | None = None,
) -> PoolPlan:
    """Read the pool and return the plan that resizes it to ``wanted``; change nothing."""
    progress(f"reading pool {ref}")
    resize = _read(session, ref, wanted, options)
    options = _applicable(options, resize)
    pool = resize.pool
    scaler_picks = resize.shrinks and not options.provider_picks and "remove-instances" in session.cloud.offers
    removes_nodes = scaler_picks and resize.surplus > 0

    if removes_nodes and isinstance(wanted, SizeRange):
        # The size need not divide evenly by the zones.
        pool_rules.must_be_idle(pool)
    else:
        pool_rules.must_allow_size(pool, resize.size, options.autoscaler, limits=resize.limits)
    if scaler_picks:
        must_match_nodes(pool, resize.listed, resize.nodes, resize.nodes)
        _must_keep_attached(pool, resize.size, len(alive(resize.instances)))

    if removes_nodes:
        progress("reading the pods, to choose the nodes that leave")
        return _plan_removal(session, resize, options)
    plan = _plan_size_request(session, resize, options, begun)
    if options.provider_picks:
        return _with_choice_of_cloud(session, resize, options.drain, plan)
    return plan


def _with_choice_of_cloud(session: CloudSession, resize: _Resize, drain: Drain, plan: PoolPlan) -> PoolPlan:
    """Refuse a size for which the cloud chooses the nodes if any of them has something to lose, or pods do not fit."""
    pool = resize.pool
    kept.must_have_none(session.cloud, session.kube, pool, resize.instances)
    message = f"the cloud chooses which nodes of pool {pool.name} it terminates, and scaler does not drain them"
    risk = Finding.loss("provider-picks", message, fix="leave out --provider-picks")
    names = list(_by_name(_removal_order(resize.instances, resize.nodes), resize.nodes))
    refuse(losses.if_cloud_chooses(session.kube, names, drain, risk))
    # Check that pods fit if as many nodes leave as the cloud will choose. It ignores budgets.
    example_choice = names[: max(resize.surplus, 0)]
    check_drain(session, remove_nodes.read_state(session), example_choice, replace(drain, ignore_budgets=True))
    plan = plan.with_warnings(Finding.impact("provider-picks", message))
    # A resumed run needs the same options.
    return plan.model_copy(update={"drain": drain})


def _read(session: CloudSession, ref: str, wanted: str | SizeRange, options: ScaleOptions) -> _Resize:
    """Read the pool with its machines and Nodes, and compute its new size and limits."""
    pool = session.find(ref)
    cluster_autoscaler.must_be_switchable(session, pool, options.autoscaler)
    limits = sizes.new_limits(pool, options.limits)
    listed = session.cloud.instances(pool)
    nodes = nodes_with_label(session.kube, pool.label, pool.value)
    instances = without_stopped(pool, counted(listed), nodes)
    size = sizes.new_size(pool, wanted, limits, alive(instances))
    return _Resize(pool, listed, instances, nodes, wanted, size, limits)


def _applicable(options: ScaleOptions, resize: _Resize) -> ScaleOptions:
    """Return ``options`` as they apply to ``resize``; a job has the same ones whether its pool grows or shrinks."""
    if resize.limits:
        options = options._replace(autoscaler="keep")
    if not resize.shrinks:
        options = options._replace(provider_picks=False)
    if options.verify and resize.surplus > 0:
        if isinstance(resize.wanted, str) and not options.partial_shrink:
            raise InputError(f"--verify is for new nodes, and pool {resize.pool.name} shrinks", hint="leave it out")
        options = options._replace(verify=False)
    return options


def _plan_size_request(
    session: CloudSession, resize: _Resize, options: ScaleOptions, begun: Operation | None
) -> PoolPlan:
    """Return the plan that requests the size from the cloud, and waits for the new nodes."""
    pool = resize.pool
    size = resize.size
    instances = resize.instances
    nodes = resize.nodes
    if size != pool.target and not options.provider_picks:
        zones.must_keep(pool, size, _removal_order(alive(instances), nodes))
    old = options.earlier_machines or old_machines.find(session.name, pool, size, instances, nodes)
    broken = old.broken(instances, nodes)
    # Nodes that joined since an earlier run was killed are still to be reported.
    has_unreported = options.earlier_machines and old.nodes != count_nodes.current_uids(instances, nodes)
    verify = None
    if options.verify:
        verify = options.earlier_verify or _nodes_to_verify(nodes, size, broken)

    plan = resize_recipe.grow(
        session.name,
        pool,
        size,
        autoscaler=options.autoscaler,
        limits=resize.limits,
        rollback=options.rollback,
        begun=begun,
        settled=_has_its_nodes(resize, options.limits, broken) and not has_unreported,
        verify=verify,
    )
    plan = plan.wanting(original_nodes=old.nodes, unjoined=old.unjoined, provider_picks=options.provider_picks)
    plan = plan.with_warnings(*old_machines.to_replace(pool.name, broken))
    plan = cluster_autoscaler.with_warning(session, [pool], plan)
    plan = cordons.add_to_plan(plan, pool.name, nodes)
    if options.verify and options.rollback:
        # A rollback drains nodes that fail the smoke tests before it removes them.
        plan = plan.model_copy(update={"drain": options.drain})
    return plan


def _has_its_nodes(resize: _Resize, limits: SizeRange, broken: Collection[str]) -> bool:
    """Return whether there is no node to wait for; the old machines that are ``broken`` keep their places."""
    if resize.pool.target != resize.size:
        return False
    awaited = [each for each in resize.instances if each.id not in broken]
    running = [each for each in awaited if each.state == "running"]
    ready = len(ready_nodes_of(running, resize.nodes))
    if isinstance(resize.wanted, SizeRange):
        # Nodes beyond the requested ones are not waited for.
        at_least = resize.wanted.within(limits).least or 0
        return ready + len(broken) >= at_least
    not_failed = sum(each.state != "failed" for each in awaited)
    expected = resize.size - len(broken)
    return resize.pool.state != "changing" and ready == expected and not_failed == expected


def _must_keep_attached(pool: Pool, size: int, machines: int) -> None:
    """Refuse to lower a target that looks as if it included the attached machines: the cloud would terminate others."""
    counts_attached = pool.attached and pool.target == machines + pool.attached
    if counts_attached and size < pool.target:
        raise GuardError(
            f"pool {pool.name} has a target of {pool.target} instances, and has {machines} and {pool.attached} "
            "attached: if the cloud counts those too, a smaller size terminates nodes without a drain",
            hint="name the nodes: scaler remove-node NODE; or use --provider-picks",
        )


def _plan_removal(session: CloudSession, resize: _Resize, options: ScaleOptions) -> PoolPlan:
    """Return the plan that gives up missing and failed machines, then removes those that are cheapest to drain."""
    pool = resize.pool
    limits = resize.limits
    present = _by_name(holding_a_place(pool, resize.instances), resize.nodes)
    if len(present) > pool.target:
        raise GuardError(
            f"pool {pool.name} has a target of {pool.target} instances and has {len(present)}: cannot "
            "choose which to remove",
            hint=f"name the nodes: scaler remove-node NODE; or use --provider-picks; or --to {len(present)} first",
        )
    drain = options.drain
    state = remove_nodes.read_state(session)
    must_have_own_nodes(session, list(present.values()), state.nodes)
    workload = read_workload(session, state)
    endpoints = EndpointReader(session.kube).of_cluster(workload)
    rules = ChoiceRules(drain, domains_first=True, cautious=options.partial_shrink, endpoints=endpoints)
    choice = _choose(present, len(present) - resize.size, state, workload, rules)

    requested = Sizing(pool=pool.name, before=len(present), wanted=resize.size)
    no_node_can_leave = options.partial_shrink and not choice.chosen
    if no_node_can_leave and limits and limits.min < (pool.min or 0):
        # With the lower min, the autoscaler removes nodes once their pods allow it.
        lowered = limits.including(pool.target)
        plan = resize_recipe.grow(session.name, pool, pool.target, autoscaler="keep", limits=lowered, settled=True)
        return plan.model_copy(update={"sizing": with_choice(requested, choice)})
    sizing = apply_choice(requested, choice, partial=options.partial_shrink)
    leaving = {name: present[name] for name in choice.chosen}
    removal = remove_nodes.RemovalOptions(
        drain, options.max_unavailable, options.autoscaler, limits, give_up_missing=True
    )
    plan = remove_nodes.plan_for(session, pool, leaving, state, workload, removal)
    staying = [machine for machine in resize.instances if machine not in leaving.values()]
    old = old_machines.find(session.name, pool, resize.size, staying, resize.nodes)
    plan = plan.with_warnings(*old_machines.to_replace(pool.name, old.broken(staying, resize.nodes)))
    return plan.model_copy(update={"sizing": sizing})


def _choose(
    machines: Mapping[str, Instance], count: int, state: ClusterState, workload: Workload, rules: ChoiceRules
) -> Choice:
    """Choose ``count`` of the ``machines``; those that failed and have no Node come first."""
    never_joined = [name for name, machine in machines.items() if machine.state == "failed" and not state.node(name)]
    failed = never_joined[:count]
    candidates = [
        Candidate(name, machine.zone, running=machine.state == "running")
        for name, machine in machines.items()
        if name not in failed
    ]
    choice = choose(workload, candidates, count - len(failed), rules)
    return choice._replace(chosen=dict.fromkeys(failed, "its machine does not run") | choice.chosen)


def _by_name(instances: Sequence[Instance], nodes: Sequence[Node]) -> dict[str, Instance]:
    """Return machines by the names of their Nodes; a machine without a Node has its own ID as its name."""
    names = names_of(instances, nodes)
    return {names[each.id]: each for each in instances}


def _removal_order(instances: Sequence[Instance], nodes: Sequence[Node]) -> list[Instance]:
    """Return machines in the order in which a hint suggests them for removal.

    Machines that do not run come first, then those whose Node is not Ready, then those whose Node is cordoned, then the
    newest.
    """
    node_by_id = nodes_of(instances, nodes)

    def rank(instance: Instance) -> tuple[bool, bool, bool, float]:
        node = node_by_id.get(instance.id)
        created = node.metadata.created.timestamp() if node and node.metadata.created else 0.0
        is_ready = node is not None and node.ready
        is_schedulable = node is not None and not node.spec.unschedulable
        return instance.state == "running", is_ready, is_schedulable, -created

    return sorted(instances, key=rank)


def _nodes_to_verify(nodes: Sequence[Node], size: int, broken: Mapping[str, Node | None]) -> NodesToVerify:
    """Return which nodes to verify after a resize to ``size``: the new ones, or all that work if none is added."""
    ready = tuple(sorted(node.metadata.uid for node in nodes if node.ready))
    if size > len(ready) + len(broken):
        return NodesToVerify(which="new", before=ready)
    return NodesToVerify(which="all", before=tuple(node.metadata.uid for node in broken.values() if node))
