"""The steps of add-node and add-master, each with a link to its code."""

from scaler.control_plane.add import recipe as add_master
from scaler.model.plans import known_steps
from scaler.workers.add import recipe as add_node
from scripts.reference.markdown import code, from_text, table
from tests.unit import examples
lazy from scaler.model.plans.plan import Plan


def blocks() -> dict[str, str]:
    """Return the steps of each command on a cluster that scaler built, and those that only some plans have."""
    cluster = examples.cluster()
    state = examples.state()
    host = examples.N1
    worker = add_node.plan(cluster, state, [host])
    host_states = {host.name: add_master.MasterState.NEW}
    master = add_master.plan(cluster, state, [host], host_states, voters=[examples.M1.name], allow_even=True)
    declared = {*worker.kind.step_names(), *master.kind.step_names()}
    further = declared - {*_step_names(worker), *_step_names(master)}
    return {
        "add-node": _table(_step_names(worker)),
        "add-master": _table(_step_names(master)),
        "further steps": _table(sorted(further)),
    }


def _step_names(plan: Plan) -> list[str]:
    return [spec.step for spec in plan.steps]


def _table(names: list[str]) -> str:
    return table(("step", "title", "code"), map(_row, names))


def _row(name: str) -> tuple[str, ...]:
    step = known_steps.find(name)
    path = type(step).__module__.removeprefix("scaler.").replace(".", "/") + ".py"
    title = from_text(step.title) + (" (**point of no return**)" if step.commits else "")
    return code([name]), title, f"[{path}](../scaler/{path})"
