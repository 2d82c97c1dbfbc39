"""Format the outcome of a change of pools, and the state of pools, as data and as text."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from rich.console import Group
from rich.text import Text

from scaler.cli.output import outcome as outcome_view
from scaler.cli.output import replacement_view
from scaler.cli.output.console import lines, out
from scaler.cli.output.hints import add_cluster_option
from scaler.errors import CloudError, PartialError, ScalerError, StillGoingError
from scaler.model.findings import FindingKind, of_kind
from scaler.model.plans.step import Tag

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from rich.console import RenderableType

    from scaler.engine.run import Outcome
    from scaler.model.cloud_status import CloudStatus
    from scaler.model.findings import Finding
    from scaler.model.plans.pool_plan import PoolPlan
    from scaler.model.pools import Instance, Pool


def data(plan: PoolPlan, outcome: Outcome | None) -> dict[str, Any]:
    """Return the outcome of a run for programs; ``outcome`` is None if no run was needed or requested."""
    added, removed = _added_and_removed(plan, outcome)
    only_tests = all(spec.matches(Tag.SMOKE_TESTS) for spec in plan.steps)
    acted = outcome is not None and bool(outcome.succeeded) and not only_tests
    measures = outcome.measures if outcome else {}
    seconds = outcome.seconds if outcome else {}
    return {
        "plan": plan.to_json(),
        "run": outcome.run if outcome else None,
        "pool": plan.wants.pool,
        "size": plan.wants.size,
        "before": plan.wants.before,
        **outcome_view.choice(plan.sizing),
        "added": added,
        "removed": removed,
        "present": list(plan.present),
        "nodes": measures.get("nodes", {}),
        "kept": measures.get("kept", []),
        "failed": _refused(plan) | (outcome.failed if outcome else {}),
        "left": outcome.left if outcome else {},
        "seconds": {step: round(duration, 3) for step, duration in seconds.items()},
        "later": {},
        "warnings": [],
        # Some nodes may have been added although the run failed.
        "changed": acted or bool(added or removed),
    }


def _refused(plan: PoolPlan) -> dict[str, str]:
    return plan.wants.servers.refused if plan.wants.servers else {}


def _added_and_removed(plan: PoolPlan, outcome: Outcome | None) -> tuple[list[str], list[str]]:
    """Return the nodes that were added and removed: those that the plan names, or those that the cloud chose."""
    if outcome is None:
        return [], []
    if plan.wants.replacement:
        return list(outcome.measures.get("added", ())), replacement_view.removed(plan, outcome)
    if plan.rolls_back:
        return [], []
    if plan.wants.servers and plan.wants.pool:
        return list(outcome.measures.get("nodes", {}).values()), []
    named = [host.name for host in plan.hosts if host.what != "pool" and host.name in outcome.succeeded]
    if plan.removes_from:
        return [], named
    return named + list(outcome.measures.get("added", ())), list(outcome.measures.get("removed", ()))


def error_of(plan: PoolPlan, outcome: Outcome | None) -> ScalerError | None:
    """Return the error that a run of ``plan`` ends with; PartialError if fewer nodes could leave than requested."""
    if outcome and plan.wants.replacement:
        return replacement_view.error(plan, outcome)
    if plan.wants.servers and plan.wants.pool:
        return _error_of_servers(plan, outcome)
    failure = error(outcome)
    if failure and outcome and plan.rolls_back and not outcome.causes:
        failure.hint = f"scaler runs resume {plan.rolls_back}"
    return outcome_view.with_shortfall(failure, plan.sizing, outcome)


def _error_of_servers(plan: PoolPlan, outcome: Outcome | None) -> ScalerError | None:
    """Return the error of an addition of servers; repeating the command does not help each of them."""
    failure = outcome_view.error(outcome, _refused(plan)) if _refused(plan) else error(outcome)
    if failure and outcome and outcome.succeeded:
        failure.hint = "do what the line of each server says, or correct its cause; then run the same command again"
    return failure


def error(outcome: Outcome | None) -> ScalerError | None:
    """Return the error that a run ends with: the cloud's own error, if it is the only one and nothing succeeded."""
    failure = outcome_view.error(outcome, {})
    if outcome is None or failure is None:
        return None
    if outcome.succeeded or not outcome.causes:
        return failure
    first, *others = outcome.causes.values()
    # A cloud that is still working refuses the later requests of the run, or is late for them too.
    explains_all = isinstance(first, StillGoingError) or all(cause is first for cause in others)
    if not explains_all or not isinstance(first, CloudError | PartialError):
        return failure
    for name, why in outcome.left.items():
        first.message += f"\n{name}: left as it is: {why}"
    first.hint = first.hint or failure.hint
    return first


def row(pool: Pool) -> dict[str, Any]:
    """Return one pool for programs."""
    return pool.model_dump(mode="json", exclude={"etag"})


def show_pools(pools: Sequence[Pool]) -> None:
    """Print pools, a line each."""
    out().print(_table(pools), crop=False)


def _table(pools: Sequence[Pool]) -> Group:
    """Return pools, a line each; nothing is truncated, since users copy the names."""
    rows = [("pool", "id", "size", "actual", "min", "max", "autoscaler", "state", "zones")]
    for pool in pools:
        bounds = ("-" if pool.min is None else str(pool.min), "-" if pool.max is None else str(pool.max))
        state = pool.state if pool.cloud_state.lower() in {"", pool.state} else f"{pool.state} ({pool.cloud_state})"
        size = (str(pool.target), str(pool.actual))
        rows.append(
            (pool.name, pool.id, *size, *bounds, "on" if pool.autoscaled else "off", state, " ".join(pool.zones))
        )
    return Group(*map(_line, lines(rows)))


def _line(text: str, style: str = "") -> Text:
    return Text(text, style, no_wrap=True, overflow="ignore")


def show_pool(pool: Pool, instances: Sequence[Instance]) -> None:
    """Print one pool and its machines."""
    show_pools([pool])
    console = out()
    for fault in pool.troubles:
        console.print(f"✗ {fault.sentence}", style="red")
    for each in instances:
        notes = ["attached" if each.attached else "", "prepaid" if each.prepaid else ""]
        words = [each.id, each.state, each.zone, each.node, *notes, each.reason.sentence if each.reason else ""]
        console.print("  " + "  ".join(filter(None, words)))


def view(status: CloudStatus, problems: Sequence[Finding], *, next_jobs: str = "") -> Group:
    """Return the status of a managed cluster as one screen."""
    return Group(*_parts(status, problems, next_jobs))


def _parts(status: CloudStatus, problems: Sequence[Finding], next_jobs: str) -> Iterator[RenderableType]:
    yield _line(f"cluster {status.cluster}  {status.kind} in {status.region}  {status.at:%Y-%m-%d %H:%M:%S} UTC")
    yield _line(f"API {'answers' if status.api else 'does not answer'}  Kubernetes {status.version or 'not known'}")
    yield _table(status.pools or ())
    for pool in status.pools or ():
        yield _line(f"{pool.name}: {pool.ready if status.api else '?'} of {pool.target + pool.attached} Ready")
    if status.foreign_nodes:
        yield _line(f"nodes of no pool: {', '.join(status.foreign_nodes)}")
    if status.lock is not None:
        yield _line(f"lock: {status.lock.sentence}")
    if next_jobs:
        yield _line(f"next jobs: {next_jobs}")
    for problem in problems:
        mark, style = ("✗", "red") if problem.kind is FindingKind.unmet else ("!", "yellow")
        yield _line(f"{mark} {problem.message}", style)
        yield _line(f"  next: {add_cluster_option(problem.fix)}")
    if not of_kind(problems, FindingKind.unmet):
        yield _line("healthy", "bold green")
