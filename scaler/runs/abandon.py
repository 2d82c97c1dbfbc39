"""Give up an unfinished run: its working nodes get traffic again, all else stays, and it blocks nothing any more.

That is a run without hosts and steps which resumes the unfinished one.
"""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients.kube import nodes, released_pods
from scaler.clients.parallel import catch_error
from scaler.control_plane.etcd.learner import ADD_LEARNER
from scaler.drain.steps import waiting_nodes
from scaler.engine import history, same_cluster
from scaler.engine.earlier_runs import earlier_runs, merge_steps
from scaler.engine.host_identity import LEAVING_ANNOTATION
from scaler.engine.runner import new_run_id
from scaler.engine.undo import undo
from scaler.errors import GuardError, InputError
from scaler.model import traffic_signal
from scaler.model.etcd import peer_url
from scaler.model.findings import Finding
from scaler.model.plans.changes import ABANDON, ADD_COMMANDS, REMOVE_COMMANDS
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan, Wants
from scaler.model.plans.step import Tag
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.session.session import Session

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator, Sequence

    from scaler.engine.context import RunContext
    from scaler.engine.events import Observer
    from scaler.engine.run import Engine, Outcome
    from scaler.engine.run_summary import Run
    from scaler.engine.runner import Runner
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.state import Node


class Abandonment(NamedTuple):
    """The end of ``run``; the findings of ``plan`` are what its hosts still need, and it has ``cordoned`` nodes."""

    run: Run
    plan: AnyPlan
    cordoned: tuple[str, ...]
    # By node: those of the steps that have taken it out of service that are undone.
    undone_steps: dict[str, list[str]]

    @property
    def returning(self) -> list[str]:
        """Return the nodes that get their DaemonSets and their traffic back."""
        return [name for name, steps in self.undone_steps.items() if not all(map(_runs_hooks, steps))]


def prepare(session: Runner, run: Run, all_runs: Sequence[Run]) -> Abandonment:
    """Return what stays behind if ``run`` is given up; nothing is changed."""
    known, intended = history.History(all_runs), run.must_be_understood()
    if not known.is_unfinished(run):
        hint = known.next_step(run) or "scaler runs list --unfinished"
        raise InputError(f"run {run.name} is not among the unfinished runs: there is nothing to give up", hint=hint)
    busy = sorted(known.busy_hosts(run))
    earlier = earlier_runs(intended, all_runs).runs
    existing = nodes(session.kube)
    cordoned = tuple(
        node.name
        for node in existing
        if node.metadata.annotations.get(LEAVING_ANNOTATION) in {each.name for each in earlier.get(node.name, [run])}
    )
    plan: AnyPlan
    if isinstance(session, Session) and isinstance(intended, Plan):
        _must_leave_no_member(session, run, intended, busy)
        plan = Plan(change=ABANDON, cluster=session.name, hosts=(), steps=(), adds_to="", resumes=run.name)
        later = [_still_needed(session.cluster, intended, intended.host(name)) for name in busy]
    else:
        plan = PoolPlan(change=ABANDON, cluster=session.name, hosts=(), steps=(), wants=Wants(), resumes=run.name)
        later = list(_left_in_pools(intended, busy))
    same_cluster.must_match(session.cluster, plan)
    undone_steps = {}
    for node in existing:
        runs = earlier.get(node.name, [run])
        # A joining node is untested.
        may_return = node.name in busy and RUN_ANNOTATION not in node.metadata.annotations
        stopping = _stopping_steps(node.name, runs) if may_return else []
        # A cloud's load balancers check their nodes themselves.
        why_out = _why_no_traffic(session, node, runs) if stopping and isinstance(session, Session) else ""
        undone_steps[node.name] = list(filter(_runs_hooks, stopping)) if why_out else stopping
        if way_back := _way_back(node.name, why_out, is_cordoned=node.name in cordoned):
            later.insert(0, way_back)
    plan = plan.model_copy(update={"warnings": tuple(later)})
    return Abandonment(run, plan, cordoned, {name: steps for name, steps in undone_steps.items() if steps})


def _left_in_pools(plan: AnyPlan, busy: Iterable[str]) -> Iterator[Finding]:
    """Yield what the ``busy`` pools and machines of ``plan`` still need."""
    for name in busy:
        message = "sizes and autoscaling limits stay as the run left them"
        yield Finding.action("run-abandoned", message, fix="see scaler pool list", subject=name)
    replacement = plan.wants.replacement if isinstance(plan, PoolPlan) else None
    if replacement and replacement.autoscale_command:
        fix = f"turn it on: {replacement.autoscale_command}"
        yield Finding.action("autoscaler-off", "its autoscaler may be off", fix=fix, subject=replacement.pool.name)


def _stopping_steps(name: str, runs: Sequence[Run]) -> list[str]:
    """Return the steps with which ``runs`` have taken the node ``name`` out of service."""
    begun = merge_steps(*(run.begun.get(name, ()) for run in runs))
    return [step for step in begun if step_matches(step, Tag.STOPS_SERVICE)]


def _runs_hooks(step: str) -> bool:
    return step_matches(step, Tag.RUNS_HOOKS)


def _why_no_traffic(session: Session, node: Node, runs: Sequence[Run]) -> str:
    """Return why ``node`` has to stay out of service; empty if it may get traffic, or has never lost it."""
    if not traffic_signal.is_out_of_service(node):
        return ""
    # A Node stays Ready for a while after its kubelet has stopped.
    error = catch_error(lambda: session.kube.within(5).probe_kubelet(node.name))
    if error or not node.ready:
        return "its kubelet is not Ready"
    unpassed: set[str] = set()
    for run in runs:
        unpassed.update(run.begun.get(node.name, ()))
        unpassed.difference_update(run.completed.get(node.name, ()))
    return "it has not passed its smoke tests" if any(step_matches(step, Tag.SMOKE_TESTS) for step in unpassed) else ""


def _way_back(name: str, why_out: str, *, is_cordoned: bool) -> Finding | None:
    """Return how the node ``name`` gets pods and traffic again; None if it needs no command for that."""
    uncordon = f"scaler kubectl -- uncordon {name}"
    if why_out and is_cordoned:
        message = f"its node stays cordoned and gets no traffic, as {why_out}"
        fix = f"once it works: {uncordon}; scaler repair"
    elif why_out:
        message = f"its node gets no traffic, as {why_out}"
        fix = "once it works and is not cordoned: scaler repair"
    elif is_cordoned:
        message = "its node stays cordoned"
        fix = f"once it works: {uncordon}"
    else:
        return None
    return Finding.action("node-out-of-service", message, fix=fix, subject=name)


def abandon(session: Runner, prepared: Abandonment, observers: Iterable[Observer]) -> Outcome:
    """Record the end of the run for all machines; its cordons are an operator's from now on."""
    run = new_run_id(session.clock.now())
    context = session.context(prepared.plan, run)
    context.warn(*prepared.plan.findings)

    def act(engine: Engine) -> Outcome:
        _put_back(session, context, prepared)
        existing = nodes(context.kube)
        released_pods.give_back_recorded(context.kube, existing, context.say)
        waiting_nodes.untaint(context.kube, existing)
        context.kube.annotate(prepared.cordoned, {LEAVING_ANNOTATION: None})
        return engine.run()

    return session.run_with_journal(prepared.plan, run, context, observers, act)


def _put_back(session: Runner, context: RunContext, prepared: Abandonment) -> None:
    """Give the nodes their DaemonSets and their traffic back, and run the hooks; an uncordon by hand would not."""
    intended = prepared.run.must_be_understood()
    # A journal from the cluster is not trusted with the addresses of hosts.
    hosts = session.cluster.hosts() if isinstance(session, Session) else {host.name: host for host in intended.hosts}
    for name, begun in prepared.undone_steps.items():
        if name in hosts:
            _, why = undo(replace(context, plan=intended), hosts[name], begun, announce=lambda _: None)
            if why:
                message = f"it is still out of service: {why}"
                context.warn(Finding.unmet("node-out-of-service", message, fix="run scaler repair", subject=name))


def _must_leave_no_member(session: Session, run: Run, plan: Plan, busy: Collection[str]) -> None:
    """Refuse to forget a learner, or an etcd member that the inventory lacks: only the journal knows about them."""
    listed = {host.name for host in session.cluster.etcd}
    settled = listed.difference(plan.hosts_of(ADD_LEARNER))
    joining = [host for host in plan.joining if plan.adds_to != "workers" and host.name in busy]
    new = {peer_url(host): host for host in joining if host.name not in settled}
    for member in session.etcd.members() if new else ():
        host = next((new[url] for url in member.peer_urls if url in new), None)
        if host is None:
            continue
        hint = plan.next_commands(run.name, undoable=member.learner)
        if member.learner:
            raise GuardError(f"run {run.name} cannot be given up: {host.name} is a learner of etcd", hint=hint)
        if host.name not in listed:
            group = session.cluster.group_name(plan.adds_to)
            remove = f"scaler {REMOVE_COMMANDS[plan.adds_to]} {host.name} --dead"
            raise GuardError(
                f"run {run.name} cannot be given up: {host.name} is a member of etcd, but not in the inventory",
                hint=f"{hint}; if the host is lost, put it under '{group}' in the inventory, then run: {remove}",
            )


def _still_needed(cluster: Cluster, plan: Plan, host: Host) -> Finding:
    """Return what ``plan`` has left undone on ``host``, with the command that does it."""
    name = host.name
    left = partial(Finding.action, "run-abandoned", subject=name)
    if advice := plan.kind.abandon_advice:
        fix = advice[-1 if name in cluster.control_plane else 0].format(host=name)
        return left(f"its {plan.change} is incomplete", fix=fix)
    if plan.removes(host):
        dead = " --dead" if name in plan.dead else ""
        command = f"scaler {REMOVE_COMMANDS[plan.removes_from]} {name}{dead}"
        return left("its removal is incomplete", fix=f"to finish it: {command}")
    given = name if name in cluster.hosts() else f"{host.connection.address} --name {name}"
    listed = cluster.hosts().get(name)
    if host.pool and plan.adds_to == "workers" and not (listed and listed.pool):
        given += f" --pool {host.pool}"
    command = "scaler init" if plan.creates_cluster else f"scaler {ADD_COMMANDS[plan.adds_to]} {given}"
    return left("its join is incomplete", fix=f"to finish it: {command}")
