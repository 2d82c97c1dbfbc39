from __future__ import annotations

from datetime import timedelta
from pathlib import Path
from typing import Any

from hypothesis import given, settings
from hypothesis import strategies as st

from scaler.engine import prune
from scaler.engine.earlier_runs import earlier_runs
from scaler.engine.events import Event
from scaler.engine.history import History
from scaler.engine.run_summary import Run
from tests.fakes.clock import BEGIN
from tests.unit.engine.journals import done, ended, intent, plan


@st.composite
def histories(draw: st.DrawFn) -> list[Run]:
    """Return runs on three hosts that succeed, fail, are killed, and resume or roll back earlier ones."""
    runs: list[Run] = []
    for number in range(draw(st.integers(2, 9))):
        hosts = sorted(draw(st.sets(st.sampled_from(["n1", "n2", "n3"]), min_size=1)))
        earlier = draw(st.sampled_from([run.name for run in runs])) if runs else ""
        kinds: list[dict[str, Any]] = [{}, {"adds_to": "", "removes_from": "workers"}, {"resumes": earlier}]
        planned = plan(*hosts, **draw(st.sampled_from([*kinds, {"change": "rollback", "rolls_back": earlier}])))
        steps = [event(step, *hosts) for step in (0, 1) for event in (intent, done)]
        undone: Any = ("host-undone", {"hosts": hosts[:1]})
        ends = [[*steps, ended("done", *hosts)], steps[:1], steps[:3], [*steps[:1], undone, ended("failed")]]
        name, at = f"r{number}", BEGIN + timedelta(days=number)
        before = {host: tuple(run.name for run in chain) for host, chain in earlier_runs(planned, runs).runs.items()}
        first = {"hosts": hosts, "data": planned.to_json(), "continues": draw(st.sampled_from([before, None]))}
        run = Run(Path(f"{name}.jsonl"))
        for kind, fields in [("run-started", {**first, "version": 1}), *draw(st.sampled_from(ends))]:
            run.add(Event.model_validate({"kind": kind, "at": at, "run": name, **fields}))
        runs.append(run)
    return runs


def conclusions(run: Run, runs: list[Run]) -> tuple[object, ...]:
    """Return all that a resume or a rollback of ``run`` takes from other journals."""
    known = History(runs)
    assert run.plan
    before = earlier_runs(run.plan, [each for each in runs if each.order < run.order])
    undone_with_it = [each.name for each in before.all_runs()]
    return known.incomplete_hosts(run), known.changed_later(run), known.next_step(run), undone_with_it


@settings(max_examples=150, deadline=None)
@given(histories(), st.integers(0, 4))
def test_pruning_changes_nothing_for_the_runs_that_stay(runs: list[Run], keep: int) -> None:
    delete = prune.choose(runs, ended_before=None, keep=keep).delete
    unfinished = History(runs).unfinished()
    for count in range(len(delete) + 1):
        left = [run for run in runs if run not in delete[:count]]
        assert History(left).unfinished() == unfinished
    for run in left:
        assert conclusions(run, left) == conclusions(run, runs)
