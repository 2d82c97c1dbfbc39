"""The blocks about changes and steps, from their catalogs and recipes."""

from collections import defaultdict
from collections.abc import Iterator, Mapping
from itertools import groupby

from scaler import steps
from scaler.plan.catalog.changes import ABANDON, HOST_CHANGES, POOL_CHANGES, ROLLBACK, ChangeEntry
from scaler.plan.catalog.steps import STEPS
from scaler.plan.plan import AnyPlan
from scripts.reference import examples
from scripts.reference.markdown import code, table

_ROLLBACKS = {"undo": "undoes its steps", "plan": "runs a plan of its own", None: "no"}


def blocks() -> dict[str, str]:
    """Return the blocks of steps.md, and the rights of CronJobs."""
    return {
        "changes": _changes(),
        "self-managed order": "\n".join(_orders(HOST_CHANGES, examples.host_plans())),
        "managed order": "\n".join(_orders(POOL_CHANGES, examples.pool_plans())),
        "points of no return": code(name for name in STEPS if steps.find(name).commits),
        "rights": _rights(),
    }


def _changes() -> str:
    alike = defaultdict(list)
    for kind, changes in (("self-managed", HOST_CHANGES), ("managed", POOL_CHANGES)):
        for name, change in changes.items():
            alike[kind, "yes" if change.replan else "no", _ROLLBACKS[change.rollback_by]].append(name)
    head = ("changes", "cluster", "`runs resume`", "`runs rollback`")
    return table(head, ((code(names), *cells) for cells, names in alike.items()))


def _orders(changes: Mapping[str, ChangeEntry], plans: Mapping[str, AnyPlan]) -> Iterator[str]:
    """Yield the lines of a list with the example plans; a change without an example gets its declared steps."""
    listed: dict[tuple[str, ...], str] = {}
    for command, plan in plans.items():
        yield f"* `{command}`"
        for number, (hosts, specs) in enumerate(groupby(plan.steps, lambda spec: spec.hosts), 1):
            names = [spec.step for spec in specs]
            # A replacement consists of other changes.
            yield f"  {number}. {', '.join(hosts)}: {listed.get(tuple(dict.fromkeys(names))) or code(names)}"
        listed[tuple(dict.fromkeys(spec.step for spec in plan.steps))] = f"as in `{command}`"
    for name in sorted(changes.keys() - {ROLLBACK, ABANDON, *(plan.change for plan in plans.values())}):
        yield f"* `{name}`, as needed: {code(_declared_steps(changes[name]))}"


def _rights() -> str:
    rights = defaultdict[str, set[str]](set)
    for change in (*HOST_CHANGES.values(), *POOL_CHANGES.values()):
        for action in change.job_actions:
            rights[action].update(right for step in _declared_steps(change) for right in STEPS[step].rights)
    rows = ((code([action]), code(sorted(names))) for action, names in sorted(rights.items()) if names)
    return table(("action", "further rights"), rows)


def _declared_steps(change: ChangeEntry) -> list[str]:
    return [name for name in STEPS if name in change.all_steps]
