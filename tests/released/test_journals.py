"""Journals of the release are read whole, and what they left unfinished is resumed or rolled back."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from scaler.autoscaler.state_file import StateFile
from tests.interface.shape import assert_keeps
from tests.released.conftest import scaler
from tests.released.shape import RELEASES

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.session import FakeSession

KILLED, RESUMED = "20261218-021135-4c2a", "20261218-021254-c0ee"


@pytest.fixture
def killed(live: FakeSession, tmp_path: Path) -> str:
    """Return a run that was killed while n2 joined; nobody has resumed it yet."""
    node = live.fakes.kube.add_node("n2", address="10.0.0.12", unschedulable=True)
    node["metadata"]["annotations"] = {"scaler.dev/joining-in-run": KILLED}
    runs = tmp_path / "state" / "prod" / "runs"
    (runs / f"{RESUMED}.jsonl").unlink()
    with (runs / f"{KILLED}.jsonl").open("ab") as journal:
        # The space that was reserved for the next events.
        journal.write(bytes(4096))
    return KILLED


@pytest.mark.usefixtures("live")
def test_runs_are_listed_with_their_state() -> None:
    listed = scaler("runs", "list")
    assert_keeps("runs-list", listed)
    for known, run in zip(
        json.loads((RELEASES / "b388adc" / "runs.json").read_text()), listed["data"]["runs"], strict=True
    ):
        assert {key: run[key] for key in known} == known


@pytest.mark.usefixtures("live")
@pytest.mark.parametrize("run", [run["run"] for run in json.loads((RELEASES / "b388adc" / "runs.json").read_text())])
def test_a_run_is_shown_whole(run: str) -> None:
    shown = scaler("runs", "show", run)
    assert_keeps("runs-show", shown)
    assert shown["data"]["plan"]["steps"]


@pytest.mark.usefixtures("live")
def test_the_state_is_found_where_the_release_kept_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for variable in ("SCALER_STATE_DIR", "XDG_STATE_HOME"):
        monkeypatch.delenv(variable, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    (tmp_path / "home" / ".local" / "state").mkdir(parents=True)
    (tmp_path / "state").rename(tmp_path / "home" / ".local" / "state" / "scaler")
    assert scaler("runs", "list")["data"]["runs"]


@pytest.mark.usefixtures("live")
def test_the_autoscalers_ledger_is_read() -> None:
    known = StateFile("prod").state
    assert [(wish.host, wish.out, wish.code) for wish in known.wishes] == [
        ("n2", False, ""),
        ("n1", True, "unreachable"),
    ]
    assert known.batch
    assert known.troubles["n1"].times == 2


@pytest.mark.usefixtures("live")
def test_runs_on_pools_are_read_too() -> None:
    runs = scaler("runs", "list", cluster="cloud")["data"]["runs"]
    assert [(run["change"], run["status"], run["problem"]) for run in runs] == [
        ("remove-node", "done", ""),
        ("scale", "failed", ""),
        ("scale", "done", ""),
    ]


def test_a_killed_run_is_resumed(killed: str) -> None:
    assert [run["run"] for run in scaler("runs", "list", "--unfinished")["data"]["runs"]] == [killed]
    resumed = scaler("runs", "resume", "--yes")
    assert (resumed["data"]["plan"]["resumes"], resumed["data"]["added"]) == (killed, ["n2"])
    assert scaler("runs", "list", "--unfinished")["data"]["runs"] == []


def test_a_killed_run_is_rolled_back(live: FakeSession, killed: str) -> None:
    ended = scaler("runs", "rollback", killed, "--yes")
    assert_keeps("runs-rollback", ended)
    assert ended["data"]["taken_back"] == ["n2"]
    assert "n2" not in live.fakes.kube.of("Node")
    assert scaler("runs", "list", "--unfinished")["data"]["runs"] == []
