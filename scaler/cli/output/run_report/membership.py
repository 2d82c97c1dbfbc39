"""Compute what the cluster had before a run and after it, from the run's journal alone."""

from __future__ import annotations

from collections import defaultdict
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from pydantic import ValidationError

from scaler.cli.output.run_report.timeline import host_state
from scaler.engine.roster import KEY, Roster
from scaler.model.plans.plan import Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.summaries import host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.engine.events import Event
    from scaler.engine.run_summary import Run
    from scaler.model.plans.plan import AnyPlan

_ROLES = {"workers": "worker", "masters": "master", "etcd": "etcd member", "loadbalancers": "load balancer"}
_INCOMPLETE = "incomplete"


class BeforeAndAfter(NamedTuple):
    """A group, a pool or some hosts, before and after the run."""

    subject: str
    before: str
    after: str


def rows(run: Run, events: Sequence[Event]) -> list[BeforeAndAfter]:
    """Return the sizes that the journal knows, then the hosts that were to join or leave."""
    if run.plan is None:
        return []
    sizes = _pools(run, run.plan) if isinstance(run.plan, PoolPlan) else _groups(run, run.plan, events)
    return [*sizes, *_hosts(run, run.plan)]


def _groups(run: Run, plan: AnyPlan, events: Sequence[Event]) -> Iterator[BeforeAndAfter]:
    recorded = []
    for event in (event for event in events if KEY in event.data):
        # It may be from another version of scaler.
        with suppress(ValidationError):
            recorded.append(Roster.model_validate(event.data[KEY]))
    if not recorded:
        return
    before, after = recorded[0], recorded[-1]
    if plan.creates_cluster:
        # The inventory names its first hosts before they are members.
        before, after = Roster(), after if run.status == "done" else Roster()
    yield BeforeAndAfter("Masters", _members(before.masters), _members(after.masters))
    yield BeforeAndAfter("etcd members", _members(before.etcd), _members(after.etcd))
    yield BeforeAndAfter("Workers", str(before.workers), str(after.workers))


def _members(names: Sequence[str]) -> str:
    return f"{len(names)} ({', '.join(names)})" if names else "0"


def _pools(run: Run, plan: PoolPlan) -> Iterator[BeforeAndAfter]:
    def row(subject: str, before: object, wanted: object) -> BeforeAndAfter:
        after = str(wanted) if run.status == "done" else f"unknown; {wanted} planned"
        return BeforeAndAfter(subject, "unknown" if before is None else str(before), after)

    wants = plan.wants
    if replaced := wants.replacement:
        sizes = [(replaced.pool.name, replaced.size, 0 if replaced.new else replaced.size)]
        sizes += [(replaced.new.name, 0, replaced.new.size)] if replaced.new else []
        for name, old, new in sizes:
            before = None if plan.resumes or plan.rolls_back else old
            yield row(f"Nodes of pool {name}", before, old if plan.rolls_back else new)
        return
    if wants.masters is not None:
        yield row("Masters", wants.before, wants.masters)
    if wants.size is not None and wants.pool not in wants.sizes:
        pools = [unit.name for unit in plan.hosts if unit.what == "pool"]
        yield from (row(f"Nodes of pool {name}", wants.before, wants.size) for name in pools)
    for pool, size in wants.sizes.items():
        terminated = sum(machine.pool == pool and machine.lowers_size for machine in wants.machines.values())
        yield row(f"Nodes of pool {pool}", size + terminated, size)


def _hosts(run: Run, plan: AnyPlan) -> Iterator[BeforeAndAfter]:
    alike = defaultdict(list)
    for name, origin, goal in _moves(plan):
        before = _INCOMPLETE if plan.resumes or plan.rolls_back or run.continues.get(name) else origin
        known = {"done": goal, "rolled-back": origin, "failed": before, "unchanged": before}
        known["left"] = "left as it is"
        alike[before, known.get(host_state(run, name), _INCOMPLETE)].append(name)
    return (BeforeAndAfter(shown(host_list(names)), *states) for states, names in alike.items())


def _moves(plan: AnyPlan) -> Iterator[tuple[str, str, str]]:
    """Yield each host that joins or leaves, with what it is without the change and with it."""
    if isinstance(plan, PoolPlan):
        yield from ((unit.name, "node", "removed") for unit in plan.hosts if unit.name in plan.wants.machines)
    elif isinstance(plan, Plan) and plan.creates_cluster:
        planned = {name for spec in plan.steps for name in spec.hosts}
        yield from ((host.name, "not a member", "member") for host in plan.hosts if host.name in planned)
    elif isinstance(plan, Plan):
        yield from ((host.name, "not a member", _ROLES[plan.adds_to]) for host in plan.joining)
        yield from ((host.name, _ROLES[plan.removes_from], "removed") for host in plan.leaving)
