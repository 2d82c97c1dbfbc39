"""Close the runs that jobs left unfinished while they scaled a pool: the newer size replaces theirs.

Whatever can still be rolled back is. Hosts past the point of no return are finished. The growth of a cloud's pool is
given up, since it is only a number there. A person's run is never changed.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.clock import wait_while
from scaler.clients.timeouts import Exact
from scaler.engine.journal import is_open
from scaler.jobs import argv
from scaler.jobs.actions import Scale
from scaler.jobs.running import calls, shared_runs
from scaler.model.journal_facts import OperationStarted, facts_of_type
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan

if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from scaler.clients.local.scaler_process import CommandResult
    from scaler.engine.history import History
    from scaler.engine.run_summary import Run
    from scaler.jobs.model import NamedJob
    from scaler.jobs.running.job_run import JobRun


def first_run(known: History, run: Run) -> Run:
    """Return the run that began the change which ``run`` has resumed, or else ``run``."""
    while (earlier := known.runs.get(run.resumes)) and earlier.order < run.order:
        run = earlier
    return run


def _scaled_pool(run: Run, action: Scale) -> bool:
    """Return whether ``run`` is one of ``scaler scale`` that changed the pool of ``action``, or one of its workers."""
    plan, pool = run.plan, action.pool
    if plan is None or action.do not in plan.kind.job_actions:
        return False
    if isinstance(plan, PoolPlan):
        if plan.sizing:
            return pool in {plan.sizing.pool, *plan.wants.sizes}
        return any(unit.what == "pool" and pool in {unit.name, unit.id} for unit in plan.hosts)
    return isinstance(plan, Plan) and bool(plan.sizing) and any(pool in {None, host.pool} for host in plan.hosts)


def scaling_runs(named: NamedJob, jobs: Sequence[NamedJob], known: History, runs: Iterable[Run]) -> list[Run]:
    """Return those of ``runs`` with which a job has scaled the same pool as ``named``."""
    action = named.job.action
    if not isinstance(action, Scale):
        return []
    found = []
    for run in runs:
        first = first_run(known, run)
        # A change stays the job's if a person has resumed it without success, but not if the person has stopped it.
        of_job = first.job and (run.job or run.status == "failed")
        if not (of_job and run.plan and not run.problem and _scaled_pool(first, action)):
            continue
        owner = next((each.job for each in jobs if each.name == first.job), None)
        # Anyone who may write Secrets can have put the name of a job into a journal in the cluster.
        if not run.is_copy or (owner and not shared_runs.why_foreign(owner, run.plan)):
            found.append(run)
    return found


def replaced_runs(named: NamedJob, jobs: Sequence[NamedJob], known: History) -> list[Run]:
    """Return the unfinished runs that ``named`` closes before its action."""
    action = named.job.action
    runs = scaling_runs(named, jobs, known, known.unfinished())
    return [run for run in runs if isinstance(action, Scale) and _replaces(named.name, action, known, run)]


def _replaces(job: str, action: Scale, known: History, run: Run) -> bool:
    first, allowed = first_run(known, run), action.allowed_sizes
    if allowed is None:
        return first.job != job and _has_set_size(known, run)
    before, wanted = _sizes(first)
    if {run.job, first.job} == {job}:
        # Its own growth is resumed. A shrink is planned again: its guards and its choice of nodes may be outdated.
        return wanted < before or allowed.closest_to(before) != wanted
    has_nothing_to_do = before != wanted and allowed.allows(before) and allowed.allows(wanted)
    return action.limits.is_set or not has_nothing_to_do


def _sizes(run: Run) -> tuple[int, int]:
    """Return the size before a run of ``scaler scale``, and the requested one."""
    plan = run.plan
    if isinstance(plan, Plan | PoolPlan) and plan.sizing:
        return plan.sizing.before, plan.sizing.wanted
    return (plan.wants.before or 0, plan.wants.size or 0) if isinstance(plan, PoolPlan) else (0, 0)


def _has_set_size(known: History, run: Run) -> bool:
    """Return whether ``run`` only waited for the cloud: a relative size then counts from the right number."""
    if not isinstance(run.plan, PoolPlan):
        return False
    if run.plan.removes_from:
        return not known.undoable_hosts(run)
    return any(fact.operation.change == "set-size" for fact in facts_of_type(OperationStarted, run.facts))


def wait_for_earlier_job(run: JobRun) -> bool:
    """Wait while another job scales the same pool, since it may leave a run to close; return whether one did."""
    known, job = run.journals(), run.named.job
    running = [each for each in known.runs.values() if each.running and not each.is_copy]
    earlier = scaling_runs(run.named, run.jobs, known, running)
    if not earlier:
        return False
    run.say(f"waiting for run {earlier[0].name} of job {earlier[0].job}, which scales the same pool")
    now = run.clock.monotonic()
    seconds = run.deadline - now
    if "wait_lock" in job.model_fields_set:
        seconds, run.lock_deadline = min(seconds, job.wait_lock), now + job.wait_lock
    wait_while(
        run.clock,
        lambda: not run.interrupts.signal_count and any(is_open(each.path) for each in earlier),
        timeout=Exact(seconds),
        every=1.0,
    )
    return True


def close(run: JobRun, old: Run) -> None:
    """End the unfinished run ``old``; raises JobCommandError if a part of it stays unfinished."""
    cluster, known = str(run.directory), run.journals()
    job = first_run(known, old).job
    run.say(f"closing unfinished run {old.name} of job {job}: this size replaces it")
    if not old.kind.rollback_by:
        findings = run.record.findings
        result = calls.call(run, argv.abandon(old.name, cluster))
        # The action does what this command leaves for later.
        run.set_findings(findings)
    elif known.undoable_hosts(known.runs[old.name]):
        result = calls.call(run, argv.roll_back(old.name, cluster))
        # Without a run, the rollback was refused, and a resume would also change the hosts that can stay as they are.
        if result.has_failed and result.data.get("run"):
            result = _finish(run, old)
    else:
        result = _finish(run, old)
    if result.has_failed:
        raise calls.JobCommandError(calls.error_of(result, f"run {old.name} of job {job} could not be closed"))
    run.note(closed=(*run.record.closed, old.name))


def _finish(run: JobRun, old: Run) -> CommandResult:
    result = calls.call(run, argv.resume(old.name, str(run.directory)))
    calls.record_changes(run, result)
    if first_run(run.journals(), old).job != run.named.name:
        run.inherited_hosts.update(old.hosts)
    return result
