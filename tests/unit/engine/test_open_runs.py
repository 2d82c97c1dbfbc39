"""Which run is responsible for a host that several runs left incomplete, and which runs a new one continues."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.engine import history
from scaler.engine.earlier_runs import earlier_runs
from scaler.engine.journal import runs_dir
from scaler.engine.open_runs import open_runs_by_host
from scaler.model.plans.plan import StepSpec
from tests.fakes.context import host
from tests.messages import naming
from tests.unit.engine.journals import done, ended, intent, plan, written

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Kind

UNDONE: tuple[Kind, dict[str, Any]] = ("host-undone", {"hosts": ("n1",)})
FAILED: tuple[Kind, dict[str, Any]] = ("host-failed", {"hosts": ("n1",)})
STEPS = ("etcd_steady", "master_staged", "learner_added")
MASTER: dict[str, Any] = {
    "change": "add-master",
    "adds_to": "masters",
    "on_failure": "undo",
    "steps": tuple(StepSpec(step=step, hosts=("n1",)) for step in STEPS),
}


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    runs_dir("prod").mkdir(parents=True)


def begun(*steps: str) -> list[tuple[Kind, dict[str, Any]]]:
    return [("step-intent", {"step": step, "hosts": ("n1",)}) for step in steps]


def back(*steps: str) -> list[tuple[Kind, dict[str, Any]]]:
    return [("undo-intent", {"step": step, "hosts": ("n1",)}) for step in steps]


def unfinished() -> list[str]:
    return [run.name for run in history.unfinished(history.runs("prod"))]


def rollback(of: str) -> Any:
    return plan("n1", change="rollback", adds_to="masters", steps=(), rolls_back=of)


@pytest.fixture
def first() -> None:
    """A run that was killed when it had a learner."""
    written("1", plan("n1", **MASTER), *begun(*STEPS))


@pytest.mark.usefixtures("first")
@pytest.mark.parametrize("resumes", ["1", ""])
def test_a_run_that_undid_only_its_own_steps_stays_unfinished(resumes: str) -> None:
    events = [*begun("etcd_steady", "master_staged"), FAILED, *back("master_staged"), UNDONE]
    written("2", plan("n1", resumes=resumes, **MASTER), *events, ended("failed"))
    assert unfinished() == ["2"]
    assert history.changed_later(history.runs("prod")[0], history.runs("prod")) == {"n1": "2"}


@pytest.mark.usefixtures("first")
@pytest.mark.parametrize(("continues", "left"), [({"n1": ("1",)}, ["2"]), ({}, ["1"]), (None, ["2"])])
def test_what_a_run_continues_is_in_its_journal_and_inferred_only_without(continues: Any, left: list[str]) -> None:
    events = [*begun("etcd_steady", "master_staged"), FAILED, *back("master_staged"), UNDONE]
    written("2", plan("n1", **MASTER), *events, ended("failed"), continues=continues)
    assert unfinished() == left


@pytest.mark.usefixtures("first")
def test_a_run_that_undid_the_steps_of_both_runs_settles_both() -> None:
    events = [*begun("etcd_steady", "master_staged"), FAILED, *back("learner_added", "master_staged"), UNDONE]
    written("2", plan("n1", resumes="1", **MASTER), *events, ended("failed"))
    assert unfinished() == []


@pytest.mark.usefixtures("first")
@pytest.mark.parametrize("events", [[], [*begun("etcd_steady"), FAILED]])
def test_a_resume_that_failed_before_it_did_anything_is_unfinished(events: list[tuple[Kind, dict[str, Any]]]) -> None:
    written("2", plan("n1", resumes="1", **MASTER), *events, ended("failed"))
    assert unfinished() == ["2"]


@pytest.mark.usefixtures("first")
def test_a_rollback_of_the_last_run_alone_does_not_settle_the_first() -> None:
    written("2", plan("n1", resumes="1", **MASTER), *begun("etcd_steady", "master_staged"))
    written("3", rollback("2"), *back("master_staged"), UNDONE, ended("done", "n1"))
    assert unfinished() == ["2"]
    all_runs = history.runs("prod")
    assert history.changed_later(all_runs[1], all_runs) == {}
    written("4", rollback("2"), *back("learner_added", "master_staged"), UNDONE, ended("done", "n1"))
    assert unfinished() == []


@pytest.mark.usefixtures("first")
def test_the_steps_of_a_chain_are_undone_in_one_order() -> None:
    written("2", plan("n1", resumes="1", **MASTER), *begun("etcd_steady"))
    written("3", plan("n1", resumes="2", **MASTER), *begun("etcd_steady", "master_staged"))
    before = earlier_runs(plan("n1", **MASTER), history.runs("prod"))
    assert [run.name for run in before.runs["n1"]] == ["1", "2", "3"]
    assert before.begun("n1") == STEPS


@pytest.mark.usefixtures("first")
def test_a_run_with_another_goal_does_not_continue_the_chain_and_its_undo_keeps_it() -> None:
    out = plan(
        "n1", change="remove-master", adds_to="", removes_from="masters", on_failure="undo", steps=MASTER["steps"]
    )
    assert earlier_runs(out, history.runs("prod")).runs == {}
    written("2", out, *begun("etcd_steady"))
    assert unfinished() == ["2"]
    written("3", rollback("2"), ended("done", "n1"))
    assert unfinished() == ["1"]
    assert history.changed_later(history.runs("prod")[0], history.runs("prod")) == {}


@pytest.mark.usefixtures("first")
def test_a_host_of_the_same_name_at_another_address_is_not_continued() -> None:
    other = plan("n1", **MASTER, hosts=(host("n1", 99),))
    assert earlier_runs(other, history.runs("prod")).runs == {}


def test_a_finished_host_has_no_chain() -> None:
    written("1", plan("n1"), intent(0, "n1"))
    written("2", plan("n1"), intent(0, "n1"), done(0, "n1"), intent(1, "n1"), done(1, "n1"), ended("failed", "n1"))
    assert open_runs_by_host(history.runs("prod")) == {}


def test_a_host_with_which_a_resume_had_nothing_to_do_is_settled_though_the_resume_failed() -> None:
    written("1", plan("n1", "n2"), intent(0, "n1", "n2"))
    written("2", plan("n2", resumes="1"), intent(0, "n2"), ended("failed"))
    assert [(name, [run.name for run in chain]) for name, chain in open_runs_by_host(history.runs("prod")).items()] == [
        ("n2", ["1", "2"])
    ]


def test_a_host_that_may_have_passed_a_committing_step_is_not_undone_unchecked() -> None:
    written("1", plan("n1", "n2"), intent(0, "n1", "n2"), done(0, "n1", "n2"), intent(1, "n1"))
    committed = earlier_runs(plan("n1", "n2"), history.runs("prod")).reasons_not_to_undo()
    assert committed == {"n1": naming("Uncordon nodes")}


def test_an_unknown_step_is_not_undone_unchecked() -> None:
    specs = (StepSpec(step="node_polished", hosts=("n1",)),)
    written("1", plan("n1", steps=specs), *begun("node_polished"))
    assert earlier_runs(plan("n1"), history.runs("prod")).reasons_not_to_undo() == {"n1": naming("node_polished")}


@pytest.mark.usefixtures("first")
def test_a_host_that_is_ahead_of_its_runs_is_not_undone_unchecked() -> None:
    later = plan("n1", **{**MASTER, "steps": (StepSpec(step="control_plane_started", hosts=("n1",)),)})
    committed = earlier_runs(later, history.runs("prod")).reasons_not_to_undo()
    assert committed == {"n1": naming("ahead", "runs rollback")}
    assert earlier_runs(plan("n1", **MASTER), history.runs("prod")).reasons_not_to_undo() == {}


@pytest.mark.usefixtures("first")
def test_a_run_that_leaves_a_hosts_role_unchanged_settles_nothing() -> None:
    specs = (StepSpec(step="hosts_prefetched", hosts=("n1",)),)
    fields = {"step": "hosts_prefetched", "hosts": ("n1",)}
    brought = plan("n1", change="prefetch", adds_to="", steps=specs)
    written("2", brought, ("step-intent", fields), ("step-done", fields), ended("done", "n1"))
    assert unfinished() == ["1"]
