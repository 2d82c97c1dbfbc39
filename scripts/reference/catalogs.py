"""The blocks about changes and steps, from their catalogs."""

from collections import defaultdict

from scaler import steps
from scaler.plan.catalog.changes import HOST_CHANGES, POOL_CHANGES, ChangeEntry
from scaler.plan.catalog.steps import STEPS
from scaler.steps.context import NoUndo
from scripts.reference.markdown import code, from_text, table

_ROLLBACKS = {"undo": "undoes its steps", "plan": "runs a plan of its own", None: "no"}


def blocks() -> dict[str, str]:
    """Return the blocks of steps.md, and the rights of CronJobs."""
    return {
        "changes": _changes(),
        "steps": table(("step", "title", "phase", "rollback"), map(_step_row, sorted(STEPS))),
        "rights": _rights(),
    }


def _changes() -> str:
    alike = defaultdict(list)
    for kind, changes in (("self-managed", HOST_CHANGES), ("managed", POOL_CHANGES)):
        for name, change in changes.items():
            alike[kind, "yes" if change.replan else "no", _ROLLBACKS[change.rollback_by]].append(name)
    head = ("changes", "cluster", "`runs resume`", "`runs rollback`")
    return table(head, ((code(names), *cells) for cells, names in alike.items()))


def _step_row(name: str) -> tuple[str, ...]:
    step = steps.find(name)
    rollback = []
    if not isinstance(step, NoUndo):
        rollback.append("undo")
    if step.commits:
        rollback.append("**point of no return**")
    return code([name]), from_text(step.title), STEPS[name].phase, ", ".join(rollback)


def _rights() -> str:
    rights = defaultdict[str, set[str]](set)
    for change in (*HOST_CHANGES.values(), *POOL_CHANGES.values()):
        for action in change.job_actions:
            rights[action].update(right for step in _declared_steps(change) for right in STEPS[step].rights)
    rows = ((code([action]), code(sorted(names))) for action, names in sorted(rights.items()) if names)
    return table(("action", "further rights"), rows)


def _declared_steps(change: ChangeEntry) -> list[str]:
    return [name for name in STEPS if name in change.all_steps]
