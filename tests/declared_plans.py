"""A property of every test that runs a recipe's plan in the test's process: its change declares all of the run."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.engine.runner import Runner
from scaler.engine.shared.keys import LOCAL_KEYS, SHARED_KEYS
from scaler.model.plans.changes import UNKNOWN

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.engine.events import Event
    from scaler.model.plans.plan import AnyPlan

# The steps of a plain add-node.
ADD_NODE_STEPS = [
    "nodes_registered",
    "credentials_issued",
    "worker_installed",
    "kubelet_joined",
    "join_verified",
    "daemon_pods_started",
    "traffic_started",
    "nodes_opened",
    "inventory_written",
]


def undeclared_parts(plan: AnyPlan) -> set[str]:
    """Return the steps and fields of ``plan`` that its change does not declare."""
    if plan.kind is UNKNOWN:
        return {f"the change {plan.change}"}
    keys = {*SHARED_KEYS["plan"], *LOCAL_KEYS["plan"], *plan.kind.fields}
    fields = {key for key, value in plan.to_json().items() if value and key not in keys}
    steps = {spec.step for spec in plan.steps for name in spec.hosts if spec.step not in plan.declared_steps(name)}
    return {f"{name} of {plan.change}" for name in fields | steps}


class Undeclared(set[str]):
    def on_event(self, event: Event) -> None:
        if event.kind == "step-fact":
            self.update(f"the fact {key}" for key in event.data.keys() - SHARED_KEYS["fact"])


@pytest.fixture(autouse=True)
def undeclared() -> Iterator[Undeclared]:
    found, run_with_journal = Undeclared(), Runner.run_with_journal

    def checking(runner: Runner, plan: AnyPlan, run: str, context: Any, observers: Any, *more: Any) -> Any:
        found.update(undeclared_parts(plan))
        return run_with_journal(runner, plan, run, context, [*observers, found], *more)

    with pytest.MonkeyPatch.context() as patched:
        patched.setattr(Runner, "run_with_journal", checking)
        yield found
    assert not found, f"not declared by its change, or as a shared key: {sorted(found)}"
