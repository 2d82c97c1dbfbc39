"""The blocks about changes and steps, from their declarations."""

from collections import defaultdict

from scaler.jobs.cronjob.rbac import rights_of
from scaler.model.plans import known_steps
from scaler.model.plans.changes import changes_of
from scaler.model.plans.step import NoUndo
from scripts.reference.markdown import code, from_text, table

_ROLLBACKS = {"undo": "undoes its steps", "plan": "runs a plan of its own", None: "no"}


def blocks() -> dict[str, str]:
    """Return the blocks of steps.md, and the rights of CronJobs."""
    return {
        "changes": _changes(),
        "steps": table(("step", "title", "phase", "rollback"), map(_step_row, sorted(known_steps.all_steps()))),
        "rights": _rights(),
    }


def _changes() -> str:
    alike = defaultdict(list)
    for kind, of_pools in (("self-managed", False), ("managed", True)):
        for name, change in changes_of(of_pools=of_pools).items():
            alike[kind, "yes" if change.replan else "no", _ROLLBACKS[change.rollback_by]].append(name)
    head = ("changes", "cluster", "`runs resume`", "`runs rollback`")
    return table(head, ((code(names), *cells) for cells, names in alike.items()))


def _step_row(name: str) -> tuple[str, ...]:
    step = known_steps.find(name)
    rollback = []
    if not isinstance(step, NoUndo):
        rollback.append("undo")
    if step.commits:
        rollback.append("**point of no return**")
    return code([name]), from_text(step.title), step.phase, ", ".join(rollback)


def _rights() -> str:
    actions: set[str] = set()
    for change in changes_of(of_pools=False).values():
        actions.update(change.job_actions)
    rows = []
    for action in sorted(actions):
        rights = rights_of(action, of_pools=False) | rights_of(action, of_pools=True)
        if rights:
            rows.append((code([action]), code(sorted(rights))))
    return table(("action", "further rights"), rows)
