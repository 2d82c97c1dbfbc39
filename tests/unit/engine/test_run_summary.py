from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.engine import history
from scaler.engine.events import Event
from scaler.engine.journal import VERSION, Journal, runs_dir
from scaler.errors import InputError
from scaler.model.plans.plan import StepSpec
from tests.fakes.clock import BEGIN
from tests.messages import naming
from tests.unit.engine.journals import STEPS, done, ended, intent, plan, written

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Kind
    from scaler.engine.run_summary import Run


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    runs_dir("prod").mkdir(parents=True)


def only() -> Run:
    (run,) = history.runs("prod")
    return run


@pytest.mark.parametrize("status", ["done", "failed", "stopped", "aborted"])
def test_a_run_has_the_status_of_its_last_event(status: str) -> None:
    written("1", plan("n1"), ended(status))
    assert only().status == status


def test_a_run_without_a_last_event_was_killed() -> None:
    written("1", plan("n1"), intent(0, "n1"))
    assert (only().status, only().incomplete) == ("interrupted", {"n1"})


def test_a_run_whose_process_exists_is_running_and_not_unfinished() -> None:
    journal = Journal("prod", "1")
    journal.on_event(Event(kind="run-started", at=BEGIN, run="1", hosts=("n1",), data=plan("n1").to_json()))
    assert (only().status, history.unfinished([only()])) == ("running", [])
    journal.close()
    assert (only().status, history.unfinished([only()])) == ("interrupted", [only()])


def test_a_truncated_last_line_is_dropped() -> None:
    path = written("1", plan("n1"), intent(0, "n1"))
    path.write_bytes(path.read_bytes() + b'{"kind": "step-done", "step": "nodes_\xff')
    assert ([event.kind for event in only().events], only().problem) == (["run-started", "step-intent"], "")


@pytest.mark.parametrize("torn", [b"", b'{"kind": "step-do'])
def test_reserved_space_that_was_never_written_is_no_line(torn: bytes) -> None:
    path = written("1", plan("n1"), intent(0, "n1"))
    path.write_bytes(path.read_bytes() + torn + b"\0" * 5000)
    assert ([event.kind for event in only().events], only().problem) == (["run-started", "step-intent"], "")


def test_an_unreadable_line_in_the_middle_is_reported_and_prevents_a_resume() -> None:
    path = written("1", plan("n1"), intent(0, "n1"), done(0, "n1"))
    lines = path.read_text().splitlines(keepends=True)
    path.write_text("".join([lines[0], '{"kind": "step-thought"}\n', *lines[2:]]))
    assert only().problem == naming("line 2")
    with pytest.raises(InputError, match="line 2 "):
        only().must_be_understood()


def test_a_journal_of_another_format_is_listed_and_cannot_be_resumed() -> None:
    written("1", plan("n1"), intent(0, "n1"), version=VERSION + 1)
    assert (only().change, only().hosts, only().status) == ("add-node", ("n1",), "interrupted")
    with pytest.raises(InputError, match=f"format {VERSION + 1}.* format {VERSION}"):
        only().must_be_understood()


def test_a_plan_of_another_version_is_listed_and_cannot_be_resumed() -> None:
    path = written("1", plan("n1"))
    first = json.loads(path.read_text())
    first["data"]["turbo"] = True
    path.write_text(json.dumps(first) + "\n")
    assert (only().change, only().hosts) == ("add-node", ("n1",))
    with pytest.raises(InputError, match=r"version.* \(turbo\)"):
        only().must_be_understood()


def test_a_run_with_an_unknown_step_cannot_be_resumed() -> None:
    written("1", plan("n1", steps=(StepSpec(step="node_polished", hosts=("n1",)),)))
    with pytest.raises(InputError, match="node_polished"):
        only().must_be_understood()


@pytest.mark.parametrize("content", [b"", b"\0\0\0", b"\xff\xfe\n", b"[]\n", b'"text"\n', b"{}\n"])
def test_a_file_that_is_no_journal_is_listed(content: bytes) -> None:
    (runs_dir("prod") / "1.jsonl").write_bytes(content)
    assert (only().name, only().status, only().change) == ("1", "unreadable", "?")
    assert only().problem


def test_a_journal_that_cannot_be_read_is_listed_with_the_reason() -> None:
    (runs_dir("prod") / "1.jsonl").mkdir()
    assert only().status == "unreadable"
    assert "cannot be read: Is a directory" in only().problem


def test_rolled_back_hosts_of_a_failed_run_are_not_incomplete() -> None:
    events = [intent(0, "n1", "n2"), ("host-failed", {"hosts": ("n1",)}), ("host-undone", {"hosts": ("n1",)})]
    written("1", plan("n1", "n2"), *events, done(0, "n2"), intent(1, "n2"), done(1, "n2"), ended("failed", "n2"))
    assert (only().finished, only().undone, only().incomplete) == ({"n2"}, {"n1"}, set())


def test_a_host_that_could_not_be_rolled_back_is_incomplete() -> None:
    events = [
        intent(0, "n1"),
        ("host-failed", {"hosts": ("n1",)}),
        ("host-left", {"hosts": ("n1",), "message": "stuck"}),
    ]
    written("1", plan("n1", "n2"), *events, ended("failed"))
    assert (only().not_undone, only().incomplete) == ({"n1": "stuck"}, {"n1"})


def test_a_failed_host_with_nothing_to_undo_is_not_incomplete() -> None:
    specs = (StepSpec(step="etcd_steady", hosts=("n1",)),)
    steady: tuple[Kind, dict[str, Any]] = ("step-intent", {"step": "etcd_steady", "hosts": ("n1",)})
    failed: tuple[Kind, dict[str, Any]] = ("host-failed", {"hosts": ("n1",)})
    written("1", plan("n1", steps=specs, on_failure="undo"), steady, failed, ended("failed"))
    assert only().incomplete == set()


def test_a_stopped_run_also_has_the_hosts_that_it_never_began() -> None:
    specs = tuple(StepSpec(step=step, hosts=(name,)) for name in ("n1", "n2") for step in STEPS)
    written("1", plan("n1", "n2", steps=specs), intent(0, "n1"), done(0, "n1"), ended("stopped"))
    assert only().incomplete == {"n1", "n2"}
