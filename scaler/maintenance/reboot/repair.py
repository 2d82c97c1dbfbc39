"""Repair workers that stay NotReady: reboot each once, then replace it from standby.

A host that does not answer may still run its pods. It is removed as permanently lost only while its BMC reports off.
"""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, NamedTuple

from scaler.clients import kube, power
from scaler.clients.silence import is_silent
from scaler.clients.ssh import on_each
from scaler.drain import check as pod_evictions
from scaler.engine import history
from scaler.errors import GuardError, InputError, PreflightError, ScalerError
from scaler.maintenance.reboot import facts, recipe, repair_recipe
from scaler.maintenance.reboot.steps.hosts import REPAIRED_ANNOTATION
from scaler.model import traffic_signal
from scaler.model.findings import Finding, FindingKind, as_error, of_kind
from scaler.model.names import NUMBER_OR_SHARE
from scaler.model.plans.plan import Plan, Reboots, RecordedIdentity
from scaler.model.plans.step import Tag
from scaler.model.summaries import host_list
from scaler.workers.replace import planning as replace
from scaler.workers.scale.candidates import excluded_after, with_replacements
from scaler.workers.scale.planning import find_pool

if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Mapping, Sequence

    from scaler.engine.run_summary import Run
    from scaler.model.drain import Drain
    from scaler.model.inventory import Cluster, Host
    from scaler.model.plans.candidates import Effect
    from scaler.model.state import ClusterState, Node
    from scaler.session.session import Session

SKIP_ANNOTATION = "scaler.dev/no-repair"
# A node that fails within this time after its reboot is replaced: otherwise it could be rebooted without end.
RELAPSE = timedelta(days=1)


class RepairOptions(NamedTuple):
    """Hold the options of a repair; times are in seconds."""

    pool: str | None
    after: int
    max_unhealthy: str
    boot_timeout: int
    drain: Drain


def limit(text: str, workers: int) -> int:
    """Return how many of ``workers`` may be unhealthy, for ``3`` or ``20%``; a share allows at least one."""
    if not (found := re.fullmatch(NUMBER_OR_SHARE, text)):
        raise InputError(f"--max-unhealthy {text}: not a number or a share above 0", hint="write it like 3 or 20%")
    return int(found[1]) if found[1] else max(1, workers * int(found[2]) // 100)


class _Broken(NamedTuple):
    """A worker that is due for repair: whether a repair has ``rebooted`` it, and whether SSH ``answers``."""

    host: Host
    node: Node
    rebooted: bool
    answers: bool

    @property
    def effects(self) -> tuple[Effect, ...]:
        """Return all that may happen to the worker; a host that answers now may hang after its reboot."""
        possible: dict[Effect, bool] = {"reboot": not self.rebooted, "cut-power": self.host.power is not None}
        return (*(effect for effect, may in possible.items() if may), "replace-unhealthy")


@dataclass
class _Triage:
    """The unhealthy workers: ``due`` for repair, or ``refused`` with an error; ``others`` has the skipped ones."""

    due: list[_Broken] = field(default_factory=list)
    refused: dict[str, ScalerError] = field(default_factory=dict)
    others: list[Finding] = field(default_factory=list)

    @property
    def findings(self) -> list[Finding]:
        """Return the refusals and the other findings."""
        refusals = [
            Finding.unmet("not-repairable", f"not Ready, and cannot be repaired: {e.message}", fix=e.hint, subject=name)
            for name, e in self.refused.items()
        ]
        return [*refusals, *self.others]

    @property
    def preview(self) -> list[Finding]:
        """Return ``findings`` as a part of a plan that is not the last; only that one knows what is left."""
        return [Finding.impact("not-in-this-repair", each.advice, subject=each.subject) for each in self.findings]


def next_plan(
    session: Session,
    done: Sequence[Plan],
    *,
    how: RepairOptions,
    must_allow: Callable[[Session, Plan, Sequence[Plan]], None],
    progress: Callable[[str], None],
) -> Plan:
    """Return the next plan for an unhealthy worker, after the plans ``done``; it is empty if no worker needs one.

    Later plans change only candidates of the first plan. ``must_allow`` raises GuardError for a plan that is too large.
    Raises GuardError if too many are unhealthy, and PreflightError if only workers are left that need an operator.
    """
    find_pool(session.cluster, how.pool)
    cluster, state, busy = session.cluster, kube.inspect(session.kube), _unfinished_runs(session)
    triage = _triage(session, state, how, done, busy)
    excluded = {*busy, *excluded_after(session, done)}
    # A replacement whose new host was rolled back has changed no node.
    lasting = [plan for plan in done if all(map(state.node, plan.joins))]
    for number, worker in enumerate(triage.due):
        name, rest = worker.host.name, {each.host.name: each.effects for each in triage.due[number:]}
        if done and not all(done[0].allows(name, effect) for effect in worker.effects):
            triage.refused[name] = PreflightError("it is not in the confirmed plan", hint="run the same command again")
            continue
        candidates = done[0].candidates if done else with_replacements(session, state, rest, excluded)
        try:
            plan = _plan(session, state, worker, how, excluded, progress)
            plan = plan.model_copy(update={"candidates": candidates, "warnings": (*plan.warnings, *triage.preview)})
            must_allow(session, plan, lasting)
        except (PreflightError, InputError, GuardError) as e:
            triage.refused[name] = e
        else:
            return plan
    stranded = _out_of_service(cluster, state, how.pool, busy)
    if returning := [node for node in stranded if _may_return(node.name, done)]:
        return _return_plan(cluster, returning, triage.preview)
    for node in stranded:
        message = "it is Ready, but stays out of service"
        fix = f"scaler verify {node.name}; scaler repair"
        triage.others.append(Finding.unmet("stays-out-of-service", message, fix=fix, subject=node.name))
    if triage.refused or any(plan.keeps_in_place(node.name) for plan in done for node in stranded):
        guarded = not stranded and all(isinstance(e, GuardError) for e in triage.refused.values())
        error = as_error(of_kind(triage.findings, FindingKind.unmet), GuardError if guarded else PreflightError)
        error.earlier_findings = tuple(triage.others)
        raise error
    return Plan(
        change=recipe.REPAIR, cluster=cluster.name, hosts=(), steps=(), warnings=tuple(triage.findings), adds_to=""
    )


def _out_of_service(cluster: Cluster, state: ClusterState, pool: str | None, busy: Collection[str]) -> list[Node]:
    """Return the Ready nodes that no run will put back into service, as after an interrupted repair."""
    hosts = cluster.working(pool) if pool else (*cluster.masters, *cluster.working())
    nodes = [node for host in hosts if host.name not in busy and (node := state.node(host.name))]
    return [
        node for node in nodes if node.ready and traffic_signal.is_out_of_service(node) and not node.spec.unschedulable
    ]


def _may_return(name: str, done: Sequence[Plan]) -> bool:
    """Return whether the confirmed plan names the node, and no plan has tried only its return yet."""
    if not done:
        return True
    tried = any(name in plan.hosts_of(Tag.STARTS_SERVICE) and not plan.has_step(Tag.REBOOTS) for plan in done)
    return name in done[0].named_hosts and not tried


def _return_plan(cluster: Cluster, nodes: Sequence[Node], warnings: Sequence[Finding]) -> Plan:
    """Return the plan that tests ``nodes``, and puts them back into service."""
    names = [node.name for node in nodes]
    message = "it is Ready, but still out of service"
    reasons = [Finding.impact("returns-to-service", message, subject=name) for name in names]
    return Plan(
        change=recipe.REPAIR,
        cluster=cluster.name,
        hosts=tuple(cluster.hosts()[name] for name in names),
        steps=repair_recipe.return_steps(names),
        warnings=(*reasons, *warnings),
        adds_to="",
        allow_untested=True,
    )


def _unfinished_runs(session: Session) -> dict[str, Run]:
    """Return the unfinished run of each host, except for the replacements that a repair began and will continue."""
    known = history.History(history.runs(session.name))
    return {
        name: run
        for run in known.unfinished()
        if not (isinstance(run.plan, Plan) and any(run.plan.allows(each, "replace-unhealthy") for each in run.hosts))
        for name in known.busy_hosts(run)
    }


def _unhealthy(session: Session, state: ClusterState, how: RepairOptions) -> list[Node]:
    """Return the Nodes of the workers that are not Ready; raises GuardError if they are too many."""
    workers = [node for host in session.cluster.working(how.pool) if (node := state.node(host.name))]
    unhealthy = [node for node in workers if not node.ready]
    # A node that a run or a person took out of service is no sign of a common cause.
    unexplained = [node.name for node in unhealthy if not node.spec.unschedulable]
    if len(unexplained) > limit(how.max_unhealthy, len(workers)):
        raise GuardError(
            f"{len(unexplained)} of {len(workers)} workers are not Ready, and the limit is {how.max_unhealthy}: "
            + host_list(unexplained),
            hint="look for a common cause, such as the network or the API: scaler status; "
            f"if there is none, use --max-unhealthy {len(unexplained)}",
        )
    return unhealthy


def _triage(
    session: Session, state: ClusterState, how: RepairOptions, done: Sequence[Plan], busy: Mapping[str, Run]
) -> _Triage:
    """Sort the unhealthy workers. A worker that this command tried to repair is never skipped without an error."""
    triage, now, hosts = _Triage(), session.clock.now(), {host.name: host for host in session.cluster.workers}
    tried = {host.name for plan in done for host in plan.hosts if plan.kind.repairs_nodes}
    for name in sorted(name for name in tried & hosts.keys() if not state.node(name)):
        triage.refused[name] = PreflightError("its Node was deleted", hint=f"scaler add-node {name}")
    due = dict[str, _Broken]()
    for node in _unhealthy(session, state, how):
        name, since = node.name, node.ready_changed or node.metadata.created or now
        rebooted, skipped = _rebooted_at(node, since), _why_skipped(node, busy.get(name))
        at = max(
            since + timedelta(seconds=how.after), rebooted + timedelta(seconds=how.boot_timeout) if rebooted else since
        )
        if skipped and name in tried:
            triage.refused[name] = PreflightError(skipped.message, hint=skipped.fix)
        elif skipped:
            triage.others.append(skipped)
        elif now < at and name not in tried:
            message = f"not Ready; it is repaired if that lasts until {at:%Y-%m-%d %H:%M:%S} UTC"
            triage.others.append(Finding.impact("repair-not-due", message, subject=name))
        else:
            due[name] = _Broken(hosts[name], node, rebooted=bool(rebooted), answers=False)
    answers = on_each([hosts[name] for name in due], lambda h: _inspect(session, h, due[h.name].node, triage.others))
    for name, worker in due.items():
        if isinstance(answer := answers[name], ScalerError):
            triage.refused[name] = answer
        else:
            triage.due.append(worker._replace(answers=answer))
    return triage


def _why_skipped(node: Node, run: Run | None) -> Finding | None:
    """Return why the unhealthy ``node`` is not repaired; only a cordon or the annotation asks for that."""
    if run:
        message = f"not Ready, and skipped: run {run.name} ({run.change}) is unfinished"
        fix = history.finish_or_abandon_hint(run.name)
        return Finding.unmet("held-by-unfinished-run", message, fix=fix, subject=node.name)
    if node.metadata.annotations.get(SKIP_ANNOTATION, "false") != "false" or node.spec.unschedulable:
        message = f"not Ready, and skipped: it is cordoned, or has the annotation {SKIP_ANNOTATION}"
        fix = f"once it may be repaired, run: scaler reboot {node.name}"
        return Finding.action("protected-from-repair", message, fix=fix, subject=node.name)
    return None


def _rebooted_at(node: Node, since: datetime) -> datetime | None:
    """Return when a repair rebooted the node, if that was for the failure that began at ``since`` or shortly before."""
    with suppress(ValueError, TypeError):
        at = datetime.fromisoformat(node.metadata.annotations.get(REPAIRED_ANNOTATION, ""))
        return at if at > since - RELAPSE else None
    return None


def _plan(
    session: Session,
    state: ClusterState,
    worker: _Broken,
    how: RepairOptions,
    excluded: Collection[str],
    progress: Callable[[str], None],
) -> Plan:
    """Return the plan that reboots the worker, or else fences or replaces it. ``excluded`` hosts never join."""
    host, node, again, answers = worker
    if again:
        pod_evictions.must_keep_data(session, state, host.name, how.drain)
        if answers or _is_off(session, host):
            request = replace.WorkerReplacement(host.name, drain=how.drain, dead=not answers, excluded=excluded)
            return replace.prepare(session, request, progress=progress)
        replace.spares(session, host, excluded)
    old = {} if answers else {host.name: node.status.info.boot_id}
    cut = "" if answers else " and does not answer SSH, so its power is cut without a shutdown"
    then = "then it is replaced" if again else "if it does not recover, it is replaced"
    message = f"{host.name} is not Ready ({node.why_not_ready}){cut}; {then}"
    return Plan(
        change=recipe.REPAIR,
        cluster=session.cluster.name,
        hosts=(host,),
        steps=repair_recipe.repair_steps(host.name, fence=again),
        warnings=(Finding.impact("repair-reason", message),),
        on_failure="stop",
        # A cluster that refuses test pods must not keep a broken node from its reboot.
        allow_untested=not again,
        adds_to="",
        identities={host.name: RecordedIdentity(uid=node.metadata.uid, machine_id=node.status.info.machine_id)},
        reboot=None if again else Reboots(boot_timeout=how.boot_timeout, boot_ids=old, by_power=not answers),
    )


def _inspect(session: Session, host: Host, node: Node, warnings: list[Finding]) -> bool:
    """Return whether SSH answers; raises ScalerError if the repair must not begin.

    A wrong or failing BMC only adds to ``warnings`` while SSH answers.
    """
    if host.name in session.cluster.control_plane:
        raise PreflightError("it is also an etcd member or a load balancer", hint=f"scaler reboot {host.name}")
    answers = _answers(session, host, node)
    try:
        if host.power:
            power.must_be_same_machine(session.cluster, host, node.status.info.system_uuid)
    except ScalerError as e:
        if not answers:
            raise
        message = f"its power cannot be cut: {e.message}"
        fix = e.hint or "correct its power settings"
        warnings.append(Finding.action("power-unusable", message, fix=fix, subject=host.name))
    return answers


def _answers(session: Session, host: Host, node: Node) -> bool:
    """Return whether SSH answers; raises PreflightError if scaler must not touch the host, or has no way to."""
    try:
        found = facts.read(session.ssh, host)
    except ScalerError as e:
        if not is_silent(e):
            raise PreflightError(e.message, hint=e.hint) from e
        if host.power is None:
            hint = f"make sure that it is off, then run: scaler replace-node {host.name} --dead"
            raise PreflightError(f"it has no power settings, and may still run its pods: {e.message}", hint=hint) from e
        return False
    if found.runs_scaler or node.status.info.machine_id not in {"", found.machine_id}:
        why = (
            "this command runs on it" if found.runs_scaler else "another machine than its node's answers at its address"
        )
        raise PreflightError(why, hint="repair it by hand")
    return True


def _is_off(session: Session, host: Host) -> bool:
    try:
        return power.state(session.cluster, host) == "off"
    except ScalerError as e:
        raise PreflightError(f"it does not answer, and may still run its pods: {e.message}", hint=e.hint) from e
