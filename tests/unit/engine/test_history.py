from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from scaler.engine import history
from scaler.engine.journal import runs_dir
from scaler.errors import InputError
from tests.unit.engine.journals import ended, intent, plan, written

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.engine.events import Kind


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path))
    runs_dir("prod").mkdir(parents=True)


def test_a_host_that_a_later_run_changed_belongs_to_that_run() -> None:
    written("1", plan("n1", "n2"), intent(0, "n1", "n2"))
    written("2", plan("n2"), intent(0, "n2"), ended("failed"))
    first, second = history.runs("prod")
    assert history.changed_later(first, [first, second]) == {"n2": "2"}
    assert history.unfinished([first, second]) == [first, second]


def test_a_run_that_was_resumed_hands_all_its_hosts_on() -> None:
    written("1", plan("n1", "n2"), intent(0, "n1"))
    written("2", plan(resumes="1"), ended("done"))
    assert history.unfinished(history.runs("prod")) == []


def test_a_rollback_of_another_run_takes_nothing_over() -> None:
    written("1", plan("n1"), intent(0, "n1"))
    written("2", plan("n1"), intent(0, "n1"))
    written("3", plan("n1", change="rollback", steps=(), rolls_back="2"), ended("done", "n1"))
    first, second, third = history.runs("prod")
    assert history.changed_later(first, [first, third]) == {}
    assert history.changed_later(second, [first, second, third]) == {"n1": "3"}


def test_a_rollback_that_left_a_host_has_not_settled_it() -> None:
    written("1", plan("n1", "n2"), intent(0, "n1", "n2"))
    left: tuple[Kind, dict[str, Any]] = ("host-left", {"hosts": ("n2",), "message": "it votes"})
    written("2", plan("n1", "n2", change="rollback", steps=(), rolls_back="1"), left, ended("failed", "n1"))
    first, second = history.runs("prod")
    assert history.changed_later(first, [first, second]) == {"n1": "2"}
    assert history.unfinished([first, second]) == [first]


def test_a_run_is_found_by_a_unique_prefix() -> None:
    for name in ("1a", "1b", "2"):
        written(name, plan("n1"))
    found = history.runs("prod")
    assert (history.find(found, "2").name, history.find(found, "1a").name) == ("2", "1a")
    with pytest.raises(InputError, match=r"\b1: 1a, 1b"):
        history.find(found, "1")
    with pytest.raises(InputError, match="run 3"):
        history.find(found, "3")


def test_an_exact_name_wins_over_longer_names_with_that_prefix() -> None:
    for name in ("1", "1a"):
        written(name, plan("n1"))
    assert history.find(history.runs("prod"), "1").name == "1"


def test_a_cluster_without_runs_has_none() -> None:
    assert history.runs("other") == []
