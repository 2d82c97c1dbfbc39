"""Write journals by hand."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING, Any

from scaler.engine.events import Event
from scaler.engine.journal import VERSION, runs_dir
from scaler.model.plans.plan import Plan, StepSpec
from tests.fakes.clock import BEGIN
from tests.fakes.context import hosts

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Kind

STEPS = ("nodes_registered", "nodes_opened")


def plan(*names: str, **more: Any) -> Plan:
    specs = tuple(StepSpec(step=step, hosts=names) for step in STEPS)
    return Plan(**{"change": "add-node", "cluster": "prod", "hosts": hosts(*names), "steps": specs, **more})


def written(
    name: str, planned: Plan, *entries: tuple[Kind, dict[str, Any]], version: int = VERSION, **more: Any
) -> Path:
    """Write a journal that begins as many days after the first as its name says, and return its path."""
    path = runs_dir("prod") / f"{name}.jsonl"
    names = tuple(host.name for host in planned.hosts)
    begin = BEGIN + timedelta(days=int(name[0]))
    data = planned.to_json()
    first = Event(kind="run-started", at=begin, run=name, hosts=names, data=data, version=version, **more)
    events = [first] + [
        Event(kind=kind, at=begin + timedelta(seconds=number + 1), run=name, **more)
        for number, (kind, more) in enumerate(entries)
    ]
    path.write_text("".join(f"{event.model_dump_json(exclude_defaults=True)}\n" for event in events))
    return path


def intent(step: int, *names: str) -> tuple[Kind, dict[str, Any]]:
    return "step-intent", {"step": STEPS[step], "hosts": names}


def done(step: int, *names: str) -> tuple[Kind, dict[str, Any]]:
    return "step-done", {"step": STEPS[step], "hosts": names}


def ended(status: str, *names: str) -> tuple[Kind, dict[str, Any]]:
    return "run-ended", {"hosts": names, "message": status, "data": {"status": status}}
