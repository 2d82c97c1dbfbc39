"""``runs list`` and ``runs prune`` with many, old, large and damaged journals."""

from __future__ import annotations

import json
import sys
import tracemalloc
from datetime import UTC, datetime, timedelta
from functools import cache
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler import assets
from scaler.cli.main import app
from scaler.engine import history, journal, lock
from scaler.engine.events import Event
from scaler.engine.journal import Journal, runs_dir
from scaler.errors import InputError
from scaler.model.plans.plan import StepSpec
from scaler.session import session as sessions
from tests.messages import naming
from tests.unit.engine.journals import done, ended, intent, plan

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from typer.testing import Result

    from scaler.engine.events import Kind
    from scaler.engine.run_summary import Run
    from scaler.model.plans.plan import Plan

CLUSTER = "example"
MEGABYTE = 1 << 20
_read_once = cache(sessions.read_cluster)


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    monkeypatch.setenv("SCALER_CLUSTER", str(assets.INVENTORIES / CLUSTER))
    monkeypatch.setattr(sessions, "read_cluster", _read_once)
    runs_dir(CLUSTER).mkdir(parents=True)


def write(name: str, days_ago: float, planned: Plan, *events: tuple[Kind, dict[str, Any]]) -> Path:
    at, hosts = datetime.now(UTC) - timedelta(days=days_ago), tuple(host.name for host in planned.hosts)
    first = Event(kind="run-started", at=at, run=name, hosts=hosts, data=planned.to_json(), version=1)
    rest = [Event(kind=kind, at=at, run=name, **fields) for kind, fields in events]
    path = runs_dir(CLUSTER) / f"{name}.jsonl"
    path.write_text("".join(f"{event.model_dump_json(exclude_defaults=True)}\n" for event in (first, *rest)))
    return path


def finished(name: str, days_ago: float, *hosts: str, **more: Any) -> Path:
    steps = [event(step, *hosts) for step in (0, 1) for event in (intent, done)]
    return write(name, days_ago, plan(*hosts, **more), *steps, ended("done", *hosts))


def killed(name: str, days_ago: float, *hosts: str, **more: Any) -> Path:
    return write(name, days_ago, plan(*hosts, **more), intent(0, *hosts))


def invoke(*argv: str) -> Result:
    return CliRunner().invoke(app, ["runs", *argv])


def data(*argv: str) -> dict[str, Any]:
    result = invoke(*argv, "--output", "json")
    assert result.exit_code == 0, result.output
    found: dict[str, Any] = json.loads(result.stdout)["data"]
    return found


def listed(*argv: str) -> list[str]:
    return [each["run"] for each in data("list", *argv)["runs"]]


def calls_of_list() -> int:
    """Count the calls of functions, and the steps of generators, in ``runs list``."""
    count = 0

    def note(*_: object) -> None:
        nonlocal count
        count += 1

    sys.setprofile(note)
    try:
        assert invoke("list").exit_code == 0
    finally:
        sys.setprofile(None)
    return count


@pytest.mark.parametrize("run", [finished, killed])
@pytest.mark.parametrize("host", ["n1", "n{}"])
def test_the_work_of_the_list_is_linear_in_the_number_of_runs(run: Callable[..., Path], host: str) -> None:
    calls = []
    for batch in range(4):
        for number in range(batch * 30, batch * 30 + 30):
            run(f"r{number:03}", 200 - number, host.format(number))
        calls.append(calls_of_list())
    assert calls[3] - calls[2] < 1.05 * (calls[2] - calls[1])


def test_count_limits_the_list_to_the_newest_and_warns_of_an_older_unfinished_run() -> None:
    killed("a", 30, "n1")
    for number in range(25):
        finished(f"b{number}", 29 - number, "n2")
    assert (listed("--count", "2"), listed("--count", "1", "--unfinished")) == (["b24", "b23"], ["a"])
    assert len(listed()) == 26
    assert "unfinished" in invoke("list", "--count", "2").stdout.splitlines()[-1]
    assert "unfinished" not in invoke("list", "--count", "26").stderr


def enlarge(path: Path) -> None:
    first, second, *rest = path.read_bytes().splitlines(keepends=True)
    path.write_bytes(b"".join([first, second * (20 * MEGABYTE // len(second)), *rest]))


def test_a_journal_above_the_limit_is_listed_with_its_result_in_little_memory() -> None:
    enlarge(finished("a", 2, "n1"))
    enlarge(killed("b", 1, "n2"))
    tracemalloc.start()
    try:
        history.runs(CLUSTER)
        assert tracemalloc.get_traced_memory()[1] < 8 * MEGABYTE
    finally:
        tracemalloc.stop()
    newer, older = data("list")["runs"]
    assert (older["status"], older["half_way"], older["next"]) == ("done", [], "")
    assert (newer["status"], newer["half_way"]) == ("interrupted", ["n2"])
    assert listed("--unfinished") == ["b"]
    with pytest.raises(InputError, match="16 MB"):
        history.runs(CLUSTER)[1].must_be_understood()


def test_a_plan_that_could_not_be_read_again_is_refused_before_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journal, "MAX_BYTES", 200)
    new = Journal(CLUSTER, "a")
    with pytest.raises(InputError, match="too large for a journal"):
        new.on_event(Event(kind="run-started", at=datetime.now(UTC), run="a", data=plan("n1").to_json()))
    new.close()
    assert listed() == []


DAMAGE: dict[str, Callable[[bytes], bytes]] = {
    "first line cut": lambda content: content[:50],
    "first line lost": lambda content: content.partition(b"\n")[2],
    "first byte changed": lambda content: b"x" + content[1:],
    "plan of another version": lambda content: content.replace(b'"data":{', b'"data":{"turbo":1,', 1),
    "host changed": lambda content: content.replace(b'"hosts":["n1"]', b'"hosts":["n7"]', 1),
    "time without a zone": lambda content: content.replace(b'Z"', b'"', 1),
    "deep nesting": lambda content: b"[" * 100_000 + b"\n" + content.partition(b"\n")[2],
    "a list": lambda content: content.replace(b"\n", b"\n[]\n", 1),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_journal_hides_no_unfinished_run_and_invents_none(damage: str) -> None:
    killed("intact", 4, "n2")
    for path in (finished("done", 3, "n1"), killed("damaged", 2, "n1")):
        path.write_bytes(DAMAGE[damage](path.read_bytes()))
    # Nothing is left of the result of a journal that was cut.
    expected = {"intact", "damaged", *(["done"] if damage == "first line cut" else [])}
    assert set(listed("--unfinished")) == expected
    shown = data("show", "damaged")
    assert "damaged.jsonl" in shown["problem"]
    assert f"mv {runs_dir(CLUSTER)}/damaged.jsonl" in shown["next"]
    assert list(journal.read_facts(CLUSTER)) == []
    assert "damaged" not in data("prune", "--keep", "0", "--plan")["waiting"]


def test_a_damaged_run_is_settled_by_a_later_run_that_finishes_its_hosts() -> None:
    path = killed("a", 2, "n1")
    path.write_bytes(DAMAGE["plan of another version"](path.read_bytes()))
    finished("b", 1, "n1")
    assert listed("--unfinished") == []


def test_a_run_that_was_killed_before_it_started_is_not_unfinished() -> None:
    (runs_dir(CLUSTER) / "a.jsonl").write_bytes(b"\0" * 100)
    assert (listed(), listed("--unfinished")) == (["a"], [])


REMOVAL: dict[str, Any] = {
    "change": "remove-node",
    "adds_to": "",
    "removes_from": "workers",
    "steps": (StepSpec(step="nodes_deleted", hosts=("n1",)),),
}


@pytest.mark.parametrize(
    ("more", "step", "offered"),
    [
        ({}, "nodes_registered", True),
        ({"change": "init"}, "nodes_registered", False),
        (REMOVAL, "nodes_deleted", False),
    ],
)
def test_a_rollback_is_offered_only_if_it_is_possible(more: dict[str, Any], step: str, *, offered: bool) -> None:
    write("a", 1, plan("n1", **more), ("step-intent", {"step": step, "hosts": ("n1",)}))
    (unfinished,) = history.unfinished_findings(CLUSTER)
    for hint in (data("show", "a")["next"], unfinished.fix, history.summaries(CLUSTER)[0].next):
        assert "scaler runs resume a" in hint
        assert ("runs rollback" in hint) == offered


@pytest.mark.parametrize(
    ("options", "left"),
    [
        (["--keep", "3"], "dcb"),
        (["--older-than", "25d"], "dc"),
        (["--older-than", "25d", "--keep", "3"], "dcb"),
        (["--older-than", "35d", "--keep", "1"], "dcb"),
        (["--older-than", "1h"], "d"),
        (["--older-than", "9999999w"], "dcba"),
        (["--keep", "9"], "dcba"),
    ],
)
def test_prune_deletes_the_runs_that_all_options_allow(options: list[str], left: str) -> None:
    for name, days in zip("abcd", (40, 30, 20, 10), strict=True):
        finished(name, days, "n1")
    deleted = sorted(set("abcd") - set(left))
    assert data("prune", *options, "--plan")["waiting"] == deleted
    assert listed() == list("dcba")
    result = data("prune", *options, "--yes")
    assert (result["deleted"], result["changed"], listed()) == (deleted, bool(deleted), list(left))


@pytest.mark.parametrize(
    "options", [["--yes"], ["--older-than", "30", "--yes"], ["--older-than", "", "--yes"], ["--keep", "1"]]
)
def test_prune_deletes_nothing_without_a_clear_request(options: list[str]) -> None:
    finished("a", 2, "n1")
    finished("b", 1, "n1")
    assert (invoke("prune", *options).exit_code, listed()) == (3, ["b", "a"])


def test_prune_keeps_unfinished_runs_and_what_they_need() -> None:
    finished("a", 9, "n1")
    killed("b", 8, "n1", "n2")
    killed("c", 7, "n1")
    finished("d", 6, "n2")
    killed("e", 5, "n3")
    finished("f", 4, "n3", resumes="e")
    finished("g", 3, "n4")
    result = data("prune", "--keep", "0", "--yes")
    assert result["deleted"] == ["a", "e", "f"]
    assert result["kept"] == {
        "b": naming("run c"),
        "c": naming("unfinished"),
        "d": naming("run b"),
        "g": naming("newest"),
    }
    assert listed("--unfinished") == ["c"]


def test_prune_keeps_a_replacement_that_has_added_the_new_master_only() -> None:
    events = [event(step, "n2") for step in (0, 1) for event in (intent, done)]
    replacement = plan("n1", "n2", change="replace-master", removes_from="masters", joins=("n2",))
    write("a", 3, replacement, *events, ended("failed", "n2"))
    finished("b", 2, "n3")
    assert data("prune", "--keep", "1", "--yes")["kept"] == {"a": naming("n1")}


def test_prune_is_refused_while_a_run_changes_the_cluster() -> None:
    finished("a", 2, "n1")
    finished("b", 1, "n1")
    with lock.locked(CLUSTER, "add-node n1"):
        assert invoke("prune", "--keep", "1", "--yes").exit_code == 6
        assert data("prune", "--keep", "1", "--plan")["waiting"] == ["a"]
    assert listed() == ["b", "a"]


def test_a_reader_during_a_prune_sees_no_finished_run_as_unfinished(monkeypatch: pytest.MonkeyPatch) -> None:
    paths = [killed("a", 2, "n1"), finished("b", 1, "n1", resumes="a")]
    read = history.read

    def read_then_prune(path: Path) -> Run:
        run = read(path)
        for each in paths:
            each.unlink(missing_ok=True)
        return run

    monkeypatch.setattr(history, "read", read_then_prune)
    assert history.summaries(CLUSTER) == ()
