"""Only a finished part with three rounds on a quiet machine reaches the page."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from benchmarks import __main__ as benchmark
from benchmarks import quiet, report
from benchmarks.samples import DIRECT, Recorder, Results, Sample
from scaler.errors import LabError

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

EMPTY = "<!-- bastion begin -->\n<!-- bastion end -->\n"
SAMPLE = Sample(seconds=2, load=0)


@pytest.fixture(autouse=True)
def quiet_machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(benchmark, "PAGE", tmp_path / "benchmarks.md")
    monkeypatch.setattr(benchmark, "WORK", tmp_path)
    monkeypatch.setattr("os.sync", lambda: None)
    monkeypatch.setattr(quiet, "running_labs", set)
    monkeypatch.setattr(quiet, "busy_share", lambda _: 0.05)
    benchmark.PAGE.write_text(EMPTY)


def run_part(*argv: str, afterwards: Callable[[Recorder], object] = id) -> bool:
    given = benchmark.parse(list(argv))

    def measure(recorder: Recorder) -> None:
        for variant in recorder.turns(given.rounds, [DIRECT]):
            recorder.add("status", variant, SAMPLE)
        afterwards(recorder)

    return benchmark.run_part("bastion", measure, given)


def assert_never_published(directory: Path, reason: str) -> None:
    (saved,) = directory.glob("*.json")
    with pytest.raises(LabError, match=reason):
        report.publish(benchmark.PAGE, Results.model_validate_json(saved.read_bytes()))
    assert benchmark.PAGE.read_text() == EMPTY


def test_three_rounds_on_a_quiet_machine_are_published() -> None:
    assert run_part()
    assert "2.0 s (2.0 to 2.0)" in benchmark.PAGE.read_text()


def test_too_few_rounds_are_reported_first(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert run_part("--rounds", "2")
    assert "not be published" in capsys.readouterr().err.splitlines()[0]
    assert_never_published(tmp_path, "2 of 3")


def test_one_case_that_was_measured_once_keeps_the_part_out(tmp_path: Path) -> None:
    assert not run_part(afterwards=lambda recorder: recorder.add("add-node", DIRECT, SAMPLE))
    assert_never_published(tmp_path, "1 of 3")


def test_a_part_that_failed_is_not_published(tmp_path: Path) -> None:
    assert not run_part(afterwards=lambda _: 1 / 0)
    assert_never_published(tmp_path, "did not finish")


def test_nothing_is_measured_beside_another_lab(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(quiet, "running_labs", lambda: {"demo"})
    assert not run_part()
    assert "demo" in capsys.readouterr().err
    assert not list(tmp_path.glob("*.json"))
    assert run_part("--lab", "demo")


def test_a_trial_on_busy_processors_cannot_be_published_later(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(quiet, "busy_share", lambda _: 0.5)
    assert run_part("--trial")
    assert_never_published(tmp_path, "busy")
