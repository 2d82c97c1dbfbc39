"""Scale the workers to a number: add hosts from standby, or reset workers and return them to standby."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from scaler import preflight
from scaler.clients import kube
from scaler.drain.check import read_workload
from scaler.drain.forecast import cordons
from scaler.drain.last_endpoints import EndpointReader
from scaler.drain.node_choice import choose
from scaler.drain.node_choice.choose import apply_choice
from scaler.errors import InputError, PreflightError
from scaler.inventory import preview
from scaler.model.drain import Drain
from scaler.model.findings import Finding, FindingKind, of_kind
from scaler.model.plans.plan import Plan
from scaler.model.plans.sizing import Sizing
from scaler.model.summaries import host_list, without_name
from scaler.nodes.join import lost_names, outdated_settings
from scaler.nodes.leave.checks import SilentHostError
from scaler.workers.add import planning as add_node
from scaler.workers.add import recipe
from scaler.workers.add.examination import Examination, examine
from scaler.workers.remove import planning as remove_node
from scaler.workers.scale import failed_joins, next_spare, standby
from scaler.workers.scale.candidates import excluded_after, next_spares
from scaler.workers.scale.standby import StandbyCandidate

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

    from scaler.model.inventory import Cluster, Host
    from scaler.model.machine_pools import MachinePool
    from scaler.model.sizes import SizeRange
    from scaler.model.state import ClusterState
    from scaler.session.session import Session
    from scaler.workers.scale.rounds import SpareRounds


class WorkerScaleOptions(NamedTuple):
    """Hold the options of a scale command.

    ``partial`` accepts fewer new workers than requested, ``partial_shrink`` that fewer are removed. ``drain`` and
    ``max_unavailable`` are for workers to remove. ``failed`` are hosts that are not tried again, with the reason.
    """

    partial: bool = False
    drain: Drain = Drain()
    max_unavailable: int = 1
    partial_shrink: bool = False
    failed: Mapping[str, str] = {}


def next_plan(
    session: Session,
    rounds: SpareRounds,
    pool: str | None,
    size: str | SizeRange,
    how: WorkerScaleOptions,
    *,
    progress: Callable[[str], None],
) -> Plan:
    """Plan the scaling to ``size``; after earlier ``rounds``, plan to replace the hosts that failed to join."""
    if not rounds.done:
        return prepare(session, pool, size, how, progress=progress)
    _, last_outcome = rounds.done[-1]
    reasons = dict.fromkeys(excluded_after(session, rounds.plans), "not in the confirmed plan")
    again = how._replace(partial=True, failed=reasons | dict.fromkeys(rounds.failures, "it has just failed to join"))
    return prepare(session, pool, f"+{len(next_spare.failed_joins(last_outcome))}", again, progress=progress)


def prepare(
    session: Session,
    pool: str | None,
    wanted: str | SizeRange,
    how: WorkerScaleOptions,
    *,
    progress: Callable[[str], None],
) -> Plan:
    """Inspect the workers of ``pool``, or all workers, and return the plan that scales them to ``wanted``.

    Nothing is changed. ``plan.sizing`` has the requested size, and how many workers are missing. Raises InputError,
    GuardError if the size is out of bounds, and PreflightError if too few hosts on standby pass preflight, unless
    ``how.partial`` is set.
    """
    session.require_local_files()
    cluster = session.cluster
    find_pool(cluster, pool)
    progress(f"reading cluster {cluster.name}")
    state = kube.inspect(session.kube)
    before = len(standby.present_workers(cluster, state, pool))
    size = standby.new_size(cluster.settings.pools, pool, wanted, before)
    sizing = Sizing(pool=pool, before=before, wanted=size)
    plan = _plan_size(session, state, sizing, how, progress)
    return plan.with_warnings(*_broken_workers(cluster.working(pool), state, plan))


def _broken_workers(workers: Iterable[Host], state: ClusterState, plan: Plan) -> Iterator[Finding]:
    """Yield the ``workers`` that count towards the size after ``plan``, although they are not Ready."""
    for host in workers:
        node = state.node(host.name)
        if node and not node.ready and host.name not in plan.named_hosts:
            message = "it is not Ready, but counts towards the size"
            yield Finding.action("worker-not-ready", message, fix="see scaler status", subject=host.name)


def _plan_size(
    session: Session, state: ClusterState, sizing: Sizing, how: WorkerScaleOptions, progress: Callable[[str], None]
) -> Plan:
    cluster, pool = session.cluster, sizing.pool
    if sizing.wanted > sizing.before:
        return _plan_growth(session, state, sizing, how, progress)
    if sizing.wanted < sizing.before:
        try:
            return _plan_shrink(session, state, sizing, how, progress)
        except SilentHostError as e:
            # scale has no option --dead.
            e.hint = f"bring {e.name} back, or if it is permanently lost: scaler remove-node {e.name} --dead"
            raise
    empty_plan = Plan(
        change="add-node",
        cluster=cluster.name,
        hosts=(),
        steps=(),
        warnings=_missing_node_warnings(cluster, state, pool),
        sizing=sizing,
    )
    nodes = [node for host in cluster.working(pool) if (node := state.node(host.name))]
    return outdated_settings.add_to_plan(session, state, cordons.add_to_plan(empty_plan, pool or "workers", nodes))


def find_pool(cluster: Cluster, pool: str | None) -> MachinePool | None:
    """Return the pool called ``pool``, or None without a name; raises InputError if the cluster has no such pool."""
    if pool is None:
        return None
    if pool not in cluster.settings.pools:
        names = ", ".join(cluster.settings.pools)
        advice = f"use one of {names}" if names else "leave out the pool, since the cluster has none"
        raise InputError(
            f"cluster {cluster.name} has no pool {pool}",
            hint=f"{advice}; or add it to 'pools' in {cluster.directory}/group_vars/all.yml",
        )
    return cluster.settings.pools[pool]


def _examine_standby(
    session: Session,
    state: ClusterState,
    pool: str | None,
    progress: Callable[[str], None],
    failed: Iterable[tuple[str, str]] = (),
) -> tuple[list[StandbyCandidate], Examination]:
    """Run preflight in parallel on the hosts of ``pool`` on standby, and on its workers without a Node.

    Returns the hosts with their results, and all findings.
    """
    cluster = session.cluster
    unfinished = [host for host in cluster.working(pool) if state.node(host.name) is None]
    spares, invalid = preview.spares_as_workers(cluster, pool)
    hosts = [*unfinished, *spares]
    refusals = dict([*_contradicting(cluster, state, hosts), *invalid.items(), *failed])
    refusals |= {each.subject: each.advice for each in of_kind(lost_names.findings(session, hosts), FindingKind.loss)}
    examined = examine(session, [host for host in hosts if host.name not in refusals], state, progress)
    refusals |= preflight.refusals(examined.findings)
    doubts = Counter(finding.subject for finding in preflight.warnings_in(examined.findings))
    last_joins = failed_joins.read(session.kube, cluster)
    return [
        StandbyCandidate(
            host,
            refusal=refusals.get(host.name, ""),
            warning_count=doubts[host.name],
            begun=host in unfinished or state.node(host.name) is not None,
            off=host.name in examined.off,
            silent=host.name in examined.silent,
            # A join that has left a Node is finished or rolled back first.
            failed_join=None if state.node(host.name) else last_joins.get(host.name),
        )
        for host in hosts
    ], examined


def _contradicting(cluster: Cluster, state: ClusterState, hosts: Iterable[Host]) -> Iterator[tuple[str, str]]:
    """Yield the hosts for which the inventory and the cluster contradict each other, with the reason."""
    for host in hosts:
        try:
            recipe.must_not_be_master(state.node(host.name))
            recipe.node_state(host, cluster, state)
        except PreflightError as e:
            yield host.name, e.message


def _plan_growth(
    session: Session, state: ClusterState, sizing: Sizing, how: WorkerScaleOptions, progress: Callable[[str], None]
) -> Plan:
    cluster, count = session.cluster, sizing.wanted - sizing.before
    add_node.check_version_skew(cluster, state)
    candidates, examined = _examine_standby(session, state, sizing.pool, progress, how.failed.items())
    workers = standby.present_workers(cluster, state, sizing.pool)
    chosen, passed_over = standby.pick(candidates, workers, cluster.settings.pools, count)
    names = [host.name for host in chosen]
    sizing = sizing.model_copy(update={"short": count - len(chosen), "passed_over": passed_over})
    if not chosen or (sizing.short and not how.partial):
        _refuse(sizing, names, count, partial=how.partial)
    progress("taking " + host_list(names) + " from standby")
    unusable = {each.host.name for each in candidates if each.refusal} - how.failed.keys()
    findings = []
    for name, why in passed_over.items():
        if name in unusable:
            findings.append(standby_passed_over(name, why))
        else:
            findings.append(Finding.note("spare-passed-over", f"passed over: {why}", subject=name))
    if sizing.short:
        message = f"{sizing.short} of {count} are missing: no more hosts on standby pass preflight"
        findings.append(Finding.impact("too-few-spares", message))
    plan = add_node.plan_join(session, state, chosen, examined)
    for each in candidates:
        if each.failed_join and each.host in chosen:
            message = f"taken although {each.failed_join.message}"
            findings.append(Finding.note("join-failed-before", message, subject=each.host.name))
    spares = next_spares(session, state, [c.host for c in candidates if not c.refusal and c.host.name not in names])
    return plan.model_copy(update={"sizing": sizing, "warnings": (*plan.warnings, *findings), "candidates": spares})


def standby_passed_over(name: str, why: str) -> Finding:
    """Return that the host ``name`` on standby cannot join."""
    fix = f"see what keeps it from joining: scaler add-node {name} --plan"
    return Finding.action("spare-unusable", f"passed over: {without_name(name, why)}", fix=fix, subject=name)


def combine(rounds: SpareRounds) -> Plan:
    """Return the plans of all rounds as one, in which the hosts that were replaced are passed over."""
    plans = rounds.plans
    outcome = rounds.outcome
    replaced = {name: why for name, why in rounds.failures.items() if outcome and name not in outcome.failed}
    hosts = tuple(host for plan in plans for host in plan.hosts)
    steps = tuple(step for plan in plans for step in plan.steps)
    if sizing := plans[0].sizing:
        taken = {host.name for host in hosts}
        passed_over = {name: why for name, why in sizing.passed_over.items() if name not in taken}
        sizing = sizing.model_copy(update={"passed_over": passed_over | replaced})
    return plans[0].model_copy(update={"hosts": hosts, "steps": steps, "sizing": sizing})


def _refuse(sizing: Sizing, names: list[str], count: int, *, partial: bool) -> None:
    lines = [f"{name}: passed over: {why}" for name, why in sizing.passed_over.items()]
    what = f"{sizing.display_name} needs {count} more of its hosts on standby, but {len(names)} can be taken"
    listed = f": {', '.join(names)}" if names else ""
    some = "; --partial takes what is there" if names and not partial else ""
    raise PreflightError(
        "\n".join([f"{what}{listed}", *lines]),
        hint=f"put more hosts on standby, or repair these; nothing was changed{some}",
    )


def removal_candidates(cluster: Cluster, state: ClusterState, pool: str | None) -> list[choose.Candidate]:
    """Return the workers of ``pool``, or all, as candidates to leave."""
    # A host that is also an etcd member or a load balancer cannot go on standby.
    busy = {host.name: "it has another role in the inventory too" for host in (*cluster.etcd, *cluster.loadbalancers)}
    return [
        choose.Candidate(host.name, host.failure_domain, host.pool, stays=busy.get(host.name, ""))
        for host in standby.present_workers(cluster, state, pool)
    ]


def _plan_shrink(
    session: Session, state: ClusterState, sizing: Sizing, how: WorkerScaleOptions, progress: Callable[[str], None]
) -> Plan:
    cluster, drain = session.cluster, how.drain
    progress("reading the pods, to choose the workers that leave")
    minimums = {name: pool.min for name, pool in cluster.settings.pools.items()}
    workload = read_workload(session, state)
    endpoints = EndpointReader(session.kube).of_cluster(workload)
    rules = choose.ChoiceRules(drain, minimums, cautious=how.partial_shrink, endpoints=endpoints)
    choice = choose.choose(
        workload, removal_candidates(cluster, state, sizing.pool), sizing.before - sizing.wanted, rules
    )
    sizing = apply_choice(sizing, choice, partial=how.partial_shrink)
    plan = remove_node.prepare(
        session,
        list(choice.chosen),
        drain=drain,
        max_unavailable=how.max_unavailable,
        dead=False,
        to_standby=True,
        state=state,
        workload=workload,
        progress=progress,
    )
    return plan.model_copy(update={"sizing": sizing})


def _missing_node_warnings(cluster: Cluster, state: ClusterState, pool: str | None) -> tuple[Finding, ...]:
    """Return a finding for each worker without a Node, since the size does not include it."""

    def warning(host: Host) -> Finding:
        message = "it is one of the workers in the inventory and has no node"
        fix = f"join it: scaler add-node {host.name}; or remove it: scaler remove-node {host.name}"
        return Finding.action("worker-without-node", message, fix=fix, subject=host.name)

    return tuple(warning(host) for host in cluster.working(pool) if state.node(host.name) is None)
