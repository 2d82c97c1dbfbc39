"""Roll back a run, and the earlier runs that it continued.

A host is never rolled back if it has joined the cluster, votes in etcd, takes pods or belongs to another run.
"""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from scaler.applied import running
from scaler.clients.kube import nodes
from scaler.control_plane.load_balancers import plan_checks
from scaler.control_plane.steps import membership
from scaler.control_plane.steps.stage_master import STAGE_MASTER
from scaler.engine import history
from scaler.engine.earlier_runs import EarlierRuns, earlier_runs, merge_steps
from scaler.engine.undo import commit_reason
from scaler.errors import InputError, PreflightError, ScalerError
from scaler.model.findings import Finding
from scaler.model.membership import RowKind
from scaler.model.plans.changes import ROLLBACK
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.plan import Plan
from scaler.model.plans.step import DrainStep, Tag
from scaler.model.pods import released_on
from scaler.model.rejoin import RUN_ANNOTATION
from scaler.model.summaries import host_list
from scaler.nodes import running_pods
from scaler.runs import copies, real_values

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence

    from scaler.engine.events import Observer
    from scaler.engine.host_context import StepContext
    from scaler.engine.run import Outcome
    from scaler.engine.run_summary import Run
    from scaler.model.inventory import Host
    from scaler.model.state import Node
    from scaler.session.session import Session

# Receipts on a host, one for each playbook that installs files there: they name the run that did so.
RECEIPTS = tuple(f"/var/lib/scaler/{bundle}.json" for bundle in ("worker", "master", "etcd"))


class PreparedRollback(NamedTuple):
    """Describe a rollback of ``run``.

    ``begun`` are the steps to undo, by host; they are undone in reverse order. ``keeps`` are the hosts that are not
    rolled back, with the reason.
    """

    run: Run
    plan: Plan
    begun: Mapping[str, tuple[str, ...]]
    keeps: Mapping[str, str]
    before: EarlierRuns
    # The plan of the run; for a journal from the cluster, with the hosts and files that the inventory gives it.
    undone_plan: Plan

    @property
    def earlier(self) -> list[str]:
        """Return the earlier runs that the run continued and that are rolled back with it, oldest first."""
        return [run.name for run in self.before.all_runs()]

    @property
    def rolled_back(self) -> tuple[Host, ...]:
        """Return the hosts that are rolled back."""
        return tuple(host for host in self.plan.hosts if host.name not in self.keeps)


def prepare(
    session: Session, run: Run, all_runs: Sequence[Run], *, progress: Callable[[str], None]
) -> PreparedRollback:
    """Inspect the hosts that ``run`` changed, and return which of them can be rolled back; nothing is changed."""
    intended = _undoable_plan(run, all_runs)
    if intended.applies_inventory:
        session.use(running.inspect(session).cluster)
    older_runs = [other for other in all_runs if other.order < run.order]
    before = earlier_runs(intended, older_runs)
    for earlier_run in before.all_runs():
        earlier_run.must_be_understood()

    begun = {}
    for host in intended.hosts:
        begun[host.name] = merge_steps(before.begun(host.name), run.begun.get(host.name, ()))
    back_in_service = run.finished if intended.is_rolling else ()
    hosts = [host for host in intended.hosts if begun[host.name] and host.name not in back_in_service]

    # The hosts that are not rolled back, with the reason.
    keeps = _past_commit(run, before, begun) | _taken_over(run, all_runs, begun)
    if _has_copy(run, before):
        for host in hosts:
            if why := copies.why_not_undone(session.cluster, intended, host) or _why_undeclared(run, before, host):
                keeps.setdefault(host.name, why)

    context = _context_of(session, run, before)
    # The hosts of the context have their secrets again; for a journal from the cluster, they are the inventory's.
    allowed = {host.name: host for host in context.plan.hosts}
    hosts = [allowed.get(host.name, host) for host in hosts]
    joining = [host for host in hosts if not intended.removes(host) and host.name not in keeps]
    has_joins = intended.kind.effect != "maintenance" and not intended.kind.precedes_join
    if joining and has_joins and intended.adds_to != "loadbalancers":
        progress("reading " + host_list(host.name for host in joining))
        keeps |= _in_use(context, joining)
    undone_steps = {host.name: begun[host.name] for host in hosts if host.name not in keeps}
    pod_warnings = running_pods.check_rollback(session, context.plan, undone_steps)
    plan = Plan(
        change=ROLLBACK,
        cluster=intended.cluster,
        hosts=tuple(hosts),
        steps=(),
        adds_to=intended.adds_to,
        removes_from=intended.removes_from,
        joins=intended.joins,
        dead=intended.dead,
        rolls_back=run.name,
        warnings=(
            *plan_checks.inspect_for_rollback(context),
            *pod_warnings,
            *_released_pods(context, undone_steps),
            *_api_outage(context, undone_steps, keeps),
        ),
    )
    return PreparedRollback(run, plan, {host.name: begun[host.name] for host in hosts}, keeps, before, context.plan)


def _released_pods(context: StepContext, undone_steps: Mapping[str, Sequence[str]]) -> list[Finding]:
    """Return the effect on each pod that a drain has left released, and that the rollback gives back."""
    drained = [name for name, steps in undone_steps.items() if any(step_matches(step, DrainStep) for step in steps)]
    try:
        existing = nodes(context.kube, drained) if drained else []
    except ScalerError:
        # A rollback may be what brings the API back.
        return []
    effect = "its Deployment gets it back, and deletes one of the two pods"
    return [
        Finding.impact("pod-released", f"pod {key} is released; {effect}", subject=node.name)
        for node in existing
        for key in released_on(node)
    ]


def _api_outage(
    context: StepContext, undone_steps: Mapping[str, Sequence[str]], keeps: Mapping[str, str]
) -> list[Finding]:
    """Return the effect of taking TLS from etcd again, which follows the last of the new masters."""
    has_moved = any(step_matches(step, Tag.MOVES_ETCD) for steps in undone_steps.values() for step in steps)
    if keeps or not has_moved:
        return []
    effect = "it gets its previous files; the API is away for about 10 s, while etcd and the API server restart"
    return [Finding.impact("api-outage", effect, subject=context.cluster.etcd[0].name)]


def _undoable_plan(run: Run, all_runs: Sequence[Run]) -> Plan:
    """Return the plan of ``run``; raises InputError if such a run cannot be rolled back."""
    intended = run.must_be_understood()
    if not isinstance(intended, Plan):
        raise InputError(
            f"run {run.name} changed pools of a managed cluster",
            hint=f"scale the pool to the size before it, which is in its plan: scaler runs show {run.name}",
        )
    if intended.rolls_back:
        raise InputError(f"run {run.name} is a rollback", hint=history.History(all_runs).next_step(run))
    history.must_not_be_abandoned(run, all_runs)
    if not intended.kind.rollback_by:
        what = "created the cluster and" if intended.creates_cluster else f"({run.change})"
        raise InputError(
            f"run {run.name} {what} cannot be rolled back",
            hint=history.History(all_runs).next_step(run),
        )
    return intended


def _past_commit(run: Run, before: EarlierRuns, begun: Mapping[str, tuple[str, ...]]) -> dict[str, str]:
    """Return the hosts that ``run``, or a run ``before`` it, has taken past a point of no return, with the reason."""
    plan = run.must_be_understood()
    reasons = {}
    for name, begun_steps in begun.items():
        completed = merge_steps(before.completed(name), run.completed.get(name, ()))
        if why := commit_reason(plan, begun_steps, completed):
            reasons[name] = why
    return reasons


def _taken_over(run: Run, all_runs: Sequence[Run], begun: Mapping[str, tuple[str, ...]]) -> dict[str, str]:
    """Return the hosts with ``begun`` steps that a later run, other than a rollback, has changed, with the reason."""
    rollbacks = {other.name for other in all_runs if other.is_rollback}
    reasons = {}
    for name, later_run in history.changed_later(run, all_runs).items():
        if begun[name] and later_run not in rollbacks:
            reasons[name] = f"run {later_run} has taken it over: scaler runs show {later_run}"
    return reasons


def _why_undeclared(run: Run, before: EarlierRuns, host: Host) -> str:
    """Return which journal has a step for ``host`` that its change does not declare; empty if none has."""
    for journal in (run, *before.runs.get(host.name, ())):
        if why := journal.why_undeclared(host.name):
            return why
    return ""


def roll_back(session: Session, prepared: PreparedRollback, observers: Iterable[Observer]) -> Outcome:
    """Roll back with a journal of its own; the steps are undone in the context of the run that started them."""
    context = _context_of(session, prepared.run, prepared.before)
    return session.roll_back(context, prepared.plan, prepared.begun, prepared.keeps, observers)


def _has_copy(run: Run, before: EarlierRuns) -> bool:
    """Return whether the journal of ``run``, or of a run ``before`` it, was downloaded from the cluster."""
    return run.is_copy or any(earlier_run.is_copy for earlier_run in before.all_runs())


def _context_of(session: Session, run: Run, before: EarlierRuns) -> StepContext:
    """Return the context of ``run``, with the facts that it and the runs ``before`` it recorded."""
    plan = run.must_be_understood()
    if isinstance(plan, Plan):
        plan = copies.from_inventory(session, plan) if run.is_copy else real_values.restore(session.cluster, plan)
    context = session.context(plan, run.name)
    before.copy_names_and_facts_to(context)
    for fact in run.facts:
        context.recall(fact)
    return context


def _in_use(context: StepContext, hosts: Sequence[Host]) -> dict[str, str]:
    """Return the hosts, with the reason, that belong to another run or that the cluster now depends on."""
    try:
        reasons = _depended_on(context) if context.plan.adds_to in {"masters", "etcd"} else {}
        existing = {node.name: node for node in nodes(context.kube, [host.name for host in hosts])}
    except ScalerError as e:
        names = ", ".join(host.name for host in hosts)
        raise PreflightError(
            f"cannot check what depends on {names}: {e.message}",
            hint=f"{e.hint or 'repair it first'}; nothing was changed",
        ) from e
    for host in hosts:
        node = existing.get(host.name) if context.plan.adds_to != "etcd" else None
        why = _not_ours(context, node) if node else ""
        why = why or _other_claim(context, host)
        if why:
            reasons.setdefault(host.name, why)
    return {host.name: reasons[host.name] for host in hosts if host.name in reasons}


def _depended_on(context: StepContext) -> dict[str, str]:
    """Return the hosts that are voting members of etcd, or backends of a load balancer."""
    reasons: dict[str, str] = {}
    for row in membership.inspect(context, include_down_backends=True).rows:
        if row.kind is RowKind.VOTERS:
            reasons |= dict.fromkeys(row.hosts, "it is a voting member of etcd, which is never removed automatically")
        elif row.kind is RowKind.BACKENDS:
            for name in row.hosts:
                reasons.setdefault(name, f"it is a load balancer backend ({row.title})")
    return reasons


def _not_ours(context: StepContext, node: Node) -> str:
    """Return why the node may not be deleted; empty if it belongs to this run and is cordoned."""
    owner = node.metadata.annotations.get(RUN_ANNOTATION, "")
    if not owner and node.name in context.plan.rejoins and _is_unchanged(context, node):
        return ""
    if not context.is_ours(owner, node.name):
        return f"its node belongs to run {owner}" if owner else "its node has joined, or scaler did not create it"
    return "" if node.spec.unschedulable else f"its node is schedulable; to remove it: scaler remove-node {node.name}"


def _is_unchanged(context: StepContext, node: Node) -> bool:
    """Return whether the Node of a worker that was to become a master is still that of a worker."""
    return context.plan.adds_to == "masters" and not node.is_master


def _other_claim(context: StepContext, host: Host) -> str:
    """Return which other run installed files on ``host``; empty if none did or the host does not answer."""
    receipts = RECEIPTS
    if host.name in context.plan.rejoins:
        # What was installed before has the claim of an earlier run, and no rollback removes it.
        receipts = RECEIPTS[1:] if host.name in context.plan.hosts_of(STAGE_MASTER) else ()
    for path in receipts:
        # The learner and the Node of a host that is permanently lost can still be removed.
        with suppress(ScalerError, ValueError):
            result = context.ssh.run(host, ["cat", path])
            run = json.loads(result.out).get("claim", {}).get("run", "") if result.status == 0 else ""
            if run and not context.is_ours(run, host.name):
                return f"its files belong to run {run}"
    return ""
