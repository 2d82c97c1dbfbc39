"""Replace a worker with another host."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube
from scaler.clients.kube import pods
from scaler.drain.check import check_drain
from scaler.drain.forecast import outages
from scaler.drain.forecast.forecast import outage_obstacles
from scaler.drain.forecast.obstacles import Cause, refuse
from scaler.engine import history
from scaler.errors import InputError, PreflightError
from scaler.model import node_marks, versions
from scaler.model.drain import Drain
from scaler.model.findings import Finding
from scaler.model.inventory import Host
from scaler.model.names import natural_key
from scaler.model.node_marks import Marks
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import Tag
from scaler.model.pods import HOSTNAME, Pod
from scaler.model.state import ClusterState, Condition, Meta, Node, NodeSpec, NodeStatus, Taint
from scaler.model.summaries import as_lines, host_list
from scaler.nodes import marks as pool_marks
from scaler.nodes.join import new_hosts
from scaler.nodes.marks import as_marks
from scaler.workers.add import planning as add
from scaler.workers.add.recipe import must_not_be_master
from scaler.workers.remove import planning as remove
from scaler.workers.replace import recipe
from scaler.workers.scale import failed_joins
from scaler.workers.scale.candidates import excluded_after, next_spares, with_replacements
from scaler.workers.scale.planning import find_pool, standby_passed_over
from scaler.workers.scale.standby import failure_rank

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.candidates import Candidates
    from scaler.model.state import ClusterState
    from scaler.session.session import Session


# The size of a node is not known before it has joined.
_UNLIMITED = "1Ei"


class WorkerReplacement(NamedTuple):
    """The worker to replace, and the name of the new host; without one, it is taken from standby.

    The new node inherits no label or taint with a key in ``no_inherit``. Taints that may mark a fault are inherited
    only with ``all_taints``. A resumed run has the ``marks`` of its confirmed plan.
    """

    old: str
    new: str = ""
    drain: Drain = Drain()
    dead: bool = False
    no_inherit: tuple[str, ...] = ()
    all_taints: bool = False
    marks: Marks | None = None
    # Hosts on standby that must not be taken.
    excluded: Collection[str] = ()


def prepare(session: Session, request: WorkerReplacement, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the worker, its pods and the new host, and return one plan; nothing is changed."""
    cluster = session.cluster
    old = cluster.host_named(request.old)
    name = old.name if old else request.old
    state = kube.inspect(session.kube)
    begun = _begun(session, state).get(name)
    named = new_hosts.choose(cluster, [request.new])[0] if request.new else begun
    if named and named.name == name:
        raise InputError(f"{name} cannot replace itself", hint=f"to reboot it: scaler reboot {name}")
    if named and named != begun and named in cluster.workers and state.node(named.name):
        raise InputError(
            f"{named.name} is a worker already: {name} would be removed without a replacement",
            hint=f"scaler remove-node {name}; or name a host on standby",
        )
    if not remove.choose(cluster, state, [name], dead=request.dead):
        raise InputError(f"{name} is not a worker", hint="workers: " + host_list(h.name for h in cluster.working()))
    removal = remove.prepare(
        session,
        [name],
        drain=request.drain,
        max_unavailable=1,
        dead=request.dead,
        to_standby=not request.dead and old not in cluster.loadbalancers,
        state=state,
        joining=not (named and named in cluster.workers and state.node(named.name)),
        progress=progress,
    )
    hosts = [named] if named else spares(session, removal.hosts[0], request.excluded)
    plan = recipe.plan(_addition(session, state, hosts, removal.hosts[0], progress), removal)
    if not plan.joins:
        return _with_untested_warning(session, plan, hosts[0].name)
    # The hosts before the chosen one have failed preflight.
    chosen = [host.name for host in hosts].index(plan.joins[0])
    plan = plan.model_copy(update={"candidates": next_spares(session, state, hosts[chosen + 1 :])})
    plan = _with_marks(session, state, plan, request)
    node = state.node(name)
    return _with_forecast(session, state, plan, node, request) if node else plan


def next_attempt(
    session: Session, done: Sequence[Plan], *, request: WorkerReplacement, progress: Callable[[str], None]
) -> Plan:
    """Return the plan for ``request`` with a host that has not failed to join in the plans ``done``."""
    excluded = excluded_after(session, done)
    return prepare(session, request._replace(excluded=excluded), progress=progress)


def _with_untested_warning(session: Session, plan: Plan, name: str) -> Plan:
    """Return ``plan`` with a warning if the run in which node ``name`` joined was allowed to skip its smoke tests."""
    joins = [run.plan for run in history.runs(session.name) if run.plan and name in run.plan.hosts_of(Tag.SMOKE_TESTS)]
    if not joins or not joins[-1].allow_untested:
        return plan
    message = "it joined with --allow-untested, so it may be untested"
    warning = Finding.action("joined-untested", message, fix=f"test it: scaler verify {name}", subject=name)
    return plan.with_warnings(warning)


def _with_marks(session: Session, state: ClusterState, plan: Plan, request: WorkerReplacement) -> Plan:
    """Return ``plan`` with the labels and taints that the new node inherits, and has kept on standby."""
    cluster, old, new = session.cluster, plan.leaving[0], plan.joining[0]
    given = inventory_marks(cluster, new).keys
    marks = plan.marks.get(new.name, Marks())
    if node := state.node(old.name):
        marks |= node_marks.shared([pool_marks.without_outdated(cluster, old, node)])
    unused = sorted(set(request.no_inherit) - (marks.keys - given))
    warnings = []
    for key in unused:
        message = f"--no-inherit {key} has no effect: {new.name} inherits no label or taint with this key"
        warnings.append(Finding.impact("no-inherit-unused", message))
    marks = request.marks or marks.without(request.no_inherit)
    running = pods.on_node(session.kube, old.name) if marks.taints else []
    for taint in suspect_taints(cluster, state, old, running, marks.without(given)):
        word = Marks(taints=(taint,)).words[0]
        about = f"the taint {word}, which is not of the pool, and which no pod of {old.name} names in a toleration"
        if request.all_taints:
            message = f"{new.name} inherits {about}; to leave it out, use --no-inherit {taint.key}"
            warnings.append(Finding.impact("taint-inherited", message))
        else:
            marks = marks.model_copy(update={"taints": tuple(each for each in marks.taints if each != taint)})
            message = f"it does not inherit {about}"
            fix = f"if it needs the taint: scaler kubectl -- taint node {new.name} {word}"
            warnings.append(Finding.action("taint-not-inherited", message, fix=fix, subject=new.name))
    by_host = {
        name: each for name, each in (plan.marks | {new.name: marks}).items() if each.words or name in plan.marks
    }
    return plan.model_copy(update={"marks": by_host, "warnings": (*plan.warnings, *warnings)})


def _with_forecast(session: Session, state: ClusterState, plan: Plan, old: Node, request: WorkerReplacement) -> Plan:
    """Return ``plan`` with the pods that the new node does not accept either; may raise PreflightError."""
    host, drain = plan.joining[0], request.drain
    marks = plan.marks.get(host.name, Marks()) | inventory_marks(session.cluster, host)
    like = pool_marks.without_outdated(session.cluster, plan.leaving[0], old)
    new = expected_node(host.name, like, marks, request.no_inherit)
    after = state.model_copy(update={"nodes": (new, *(node for node in state.nodes if node.name != new.name))})
    allowing = replace(drain, allow_pending=True, no_outage=False)
    predicted = check_drain(session, after, [old.name], allowing, dead=request.dead).pods
    pending = {pod.key: pod for pod in predicted if pod.pending}
    if old.ready and not drain.allow_pending:
        remedy = f"change the workloads, or the labels and taints that {new.name} inherits (--no-inherit KEY)"
        refuse([Cause.room.on(old.name, f"{key} ({pod.reason})", remedy) for key, pod in pending.items()])
    refuse(outage_obstacles(predicted) if drain.no_outage else ())
    usable = any(node.takes_pods for node in after.nodes if node.name != old.name)
    message = f"no node is left that takes pods without tolerations: {new.name} is tainted"
    warnings = () if usable else (Finding.impact("only-tainted-nodes", message),)
    delayed = {pod.key: pod for pod in predicted if pod.pending or pod.deferred or pod.outage}
    leaving = tuple(delayed.get(pod.key, pod) for pod in plan.pods)
    earlier = outages.as_warnings(plan.pods)
    kept = [warning for warning in plan.warnings if warning not in earlier]
    return plan.model_copy(update={"pods": leaving, "warnings": (*kept, *outages.as_warnings(leaving), *warnings)})


def replan(session: Session, plan: Plan, *, progress: Callable[[str], None]) -> Plan:
    """Inspect the cluster again, and return a plan for what an earlier run's ``plan`` has not completed."""
    workers = {host.name for host in session.cluster.workers}
    old = [h.name for h in plan.leaving if h.name in workers or kube.nodes(session.kube, [h.name])]
    if not old:
        return plan.model_copy(update={"hosts": (), "steps": (), "joins": (), "warnings": ()})
    new = "".join(plan.joins)
    marks = plan.marks.get(new, Marks())
    request = WorkerReplacement(old[0], new, plan.drain or Drain(), bool(plan.dead), all_taints=True, marks=marks)
    return prepare(session, request, progress=progress)


def next_outdated(
    session: Session,
    done: Sequence[Plan],
    *,
    pool: str | None,
    request: WorkerReplacement,
    progress: Callable[[str], None],
) -> Plan:
    """Return the plan for the next worker with a kubelet older than ``kubernetes_version``; may be empty."""
    find_pool(session.cluster, pool)
    cluster, state = session.cluster, kube.inspect(session.kube)
    wanted = cluster.settings.kubernetes_version
    add.check_version_skew(cluster, state)
    old = {n.name for n in state.nodes if () < versions.parts(n.status.info.kubelet_version) < versions.parts(wanted)}
    names = [host.name for host in cluster.working(pool) if host.name in old]
    if not names:
        return Plan(change=recipe.CHANGE, cluster=cluster.name, hosts=(), steps=())
    # One whose replacement has begun is finished first, or another host would be taken from standby.
    begun = _begun(session, state)
    names.sort(key=lambda name: (bool(done) and not done[0].allows(name, "replace"), name not in begun))
    if done and not done[0].allows(names[0], "replace"):
        raise PreflightError(
            "outdated, and not in the confirmed plan: " + host_list(names), hint="run the same command again"
        )
    excluded = excluded_after(session, done)
    added = [name for each in done for name in each.joins]
    plan = prepare(session, request._replace(old=names[0], excluded=excluded), progress=progress)
    if stale := old & {*added, plan.from_model.compared if plan.from_model else ""}:
        raise PreflightError(
            f"new nodes get the kubelet of {', '.join(sorted(stale))}, which is older than {wanted}",
            hint="upgrade one worker by hand, then copy its model: scaler adopt --refresh --reference NODE",
        )
    message = f"then one at a time, likewise: {host_list(names[1:])}"
    rest = [Finding.impact("further-replacements", message)] if names[1:] else []
    later: Candidates = {}
    if rest and not done:
        # A replaced worker returns to standby, and may replace a later one.
        later = with_replacements(session, state, dict.fromkeys(names, ("replace", "join")))
    elif plan.candidates and not done:
        later = {**plan.candidates, names[0]: ("replace",)}
    return plan.model_copy(update={"warnings": (*plan.warnings, *rest), "candidates": later})


def spares(session: Session, old: Host, excluded: Collection[str] = ()) -> list[Host]:
    """Return the hosts on standby that are like ``old``; raises PreflightError if there is none."""
    found = [h for h in session.cluster.waiting() if (h.pool, h.failure_domain) == (old.pool, old.failure_domain)]
    if not found:
        raise PreflightError(
            f"no host on standby has the pool ({old.pool or 'none'}) and the failure domain "
            f"({old.failure_domain or 'none'}) of {old.name}",
            hint=f"put one on standby, or name another: scaler replace-node {old.name} HOST",
        )
    if all(host.name in excluded for host in found):
        raise PreflightError(
            "each suitable host on standby has just failed, has an unfinished run, or is not in the confirmed plan: "
            + host_list(host.name for host in found),
            hint="see scaler runs list --unfinished, then run the same command again",
        )
    found = [host for host in found if host.name not in excluded]
    # One whose last join failed is the last choice; before it comes one that was replaced.
    failed = failed_joins.read(session.kube, session.cluster)
    runs = (run for run in session.all_runs() if _replaces_worker(run))
    used = {name: number for number, run in enumerate(runs) for name in run.hosts}
    return sorted(found, key=lambda h: (failure_rank(failed.get(h.name)), used.get(h.name, -1), natural_key(h.name)))


def _addition(
    session: Session, state: ClusterState, hosts: Sequence[Host], old: Host, progress: Callable[[str], None]
) -> Plan:
    """Return the plan that adds the first of ``hosts`` that passes preflight."""
    refusals: dict[str, str] = {}
    for host in hosts:
        try:
            if host in session.cluster.waiting():
                must_not_be_master(state.node(host.name))
            plan = add.prepare(session, [host], keep_going=False, progress=progress).plan
        except PreflightError as e:
            refusals[host.name] = e.message
        else:
            passed_over = [standby_passed_over(name, why.splitlines()[0]) for name, why in refusals.items()]
            return plan.with_warnings(*passed_over)
    hint = f"repair that, or name another host: scaler replace-node {old.name} HOST; nothing was changed"
    raise PreflightError(as_lines(refusals.values()), hint=hint)


def _begun(session: Session, state: ClusterState) -> dict[str, Host]:
    """Return the hosts that earlier runs have added, or begun to add, by the worker that each has yet to replace."""
    new, known = dict[str, str](), session.cluster.hosts()
    for run in session.all_runs():
        joins = run.plan.joins if run.plan and _replaces_worker(run) else ()
        new |= {old: name for name in joins for old in run.hosts if old != name}
        # A rollback ends only the replacements that it has undone.
        ended = run.undone if run.is_rollback else run.finished
        for name in ended if run.plan and run.plan.removes_from else ():
            new.pop(name, None)
    return {old: known[name] for old, name in new.items() if name in known and state.node(name)}


def _replaces_worker(run: Run) -> bool:
    """Return whether ``run`` is of a change in which workers both join and leave."""
    return run.kind.group == "workers" and bool(run.kind.join_steps and run.kind.leave_steps)


def inventory_marks(cluster: Cluster, host: Host) -> Marks:
    """Return the labels and taints of the host's pool and failure domain."""
    return as_marks(cluster.carried_by(host))


def suspect_taints(cluster: Cluster, state: ClusterState, old: Host, pods: Sequence[Pod], marks: Marks) -> list[Taint]:
    """Return the taints in ``marks`` that may have been set because the node ``old`` is faulty.

    A taint is not suspect if the inventory gives it to ``old``, if one of ``pods`` tolerates its key, if all other
    Ready nodes of the pool have it, or if its effect is PreferNoSchedule.
    """
    keys = {taint.key for taint in inventory_marks(cluster, old).taints}
    keys |= {each.key for pod in pods for each in pod.spec.tolerations}
    others = {host.name for host in cluster.working(old.pool)} - {old.name}
    peers = [node for node in state.nodes if node.name in others and node.ready]
    taints = (each for each in marks.taints if each.key not in keys and each.effect != "PreferNoSchedule")
    return [taint for taint in taints if not peers or any(taint not in node.spec.taints for node in peers)]


def expected_node(name: str, old: Node, marks: Marks, left_out: Collection[str]) -> Node:
    """Predict the Node ``name`` that replaces ``old``, with unlimited resources.

    The Node has the labels of ``old`` except the keys in ``left_out``, plus the labels and taints in ``marks``.
    """
    labels = {k: name if v == old.name else v for k, v in old.metadata.labels.items() if k not in left_out}
    room = dict.fromkeys(("pods", *old.status.allocatable), _UNLIMITED)
    return Node(
        metadata=Meta(name=name, labels=labels | marks.labels | {HOSTNAME: name}),
        spec=NodeSpec(taints=marks.taints),
        status=NodeStatus(allocatable=room, conditions=(Condition(type="Ready"),)),
    )
