"""``make conformance`` selects tests, reads their results, and continues with those that have not passed."""

from __future__ import annotations

import json
import re
import sys
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import pytest

from scaler.lab import lab
from scripts.conformance import cluster, images, outcomes, programs, selection, suite
from scripts.conformance.__main__ import main
from scripts.long import results
from scripts.long.results import Result

if TYPE_CHECKING:
    from pathlib import Path

JOB = "[sig-apps] Job runs (once) [Conformance]"
SERIAL_JOB = f"{JOB} [Serial]"
DNS = "[sig-network] DNS resolves [Conformance]"
TESTS = [JOB, SERIAL_JOB, DNS]


@pytest.mark.parametrize(
    ("groups", "focus", "expected"),
    [([], "", TESTS), (["network"], "", [DNS]), (["sig-apps", "network"], "[serial]", [SERIAL_JOB])],
)
def test_selects_by_group_and_text(groups: list[str], focus: str, expected: list[str]) -> None:
    assert selection.select(TESTS, groups, focus) == expected


@pytest.mark.parametrize(
    ("groups", "focus", "named"), [(["apps", "net"], "", "apps, network"), (["apps"], "DNS", "DNS")]
)
def test_refuses_an_unknown_group_and_an_empty_selection(groups: list[str], focus: str, named: str) -> None:
    with pytest.raises(LookupError, match=named):
        selection.select(TESTS, groups, focus)


def test_the_pattern_does_not_match_a_longer_name() -> None:
    pattern = selection.pattern([JOB, DNS])
    assert [test for test in TESTS if re.search(pattern, f"Kubernetes e2e suite {test}")] == [JOB, DNS]


@pytest.mark.parametrize(
    ("state", "outcome"),
    [
        ("passed", "passed"),
        ("panicked", "failed"),
        ("timedout", "failed"),
        ("skipped", "not run"),
        ("interrupted", "not run"),
    ],
)
def test_reads_the_final_report(state: str, outcome: str) -> None:
    setup = {"LeafNodeType": "BeforeSuite", "ContainerHierarchyTexts": None, "LeafNodeText": "", "State": "passed"}
    names = {"ContainerHierarchyTexts": ["[sig-network] DNS"], "LeafNodeText": "resolves [Conformance]"}
    report = [{"SpecReports": [setup, {"LeafNodeType": "It", "State": state, "RunTime": 2 * 10**9, **names}]}]
    assert outcomes.from_report(json.dumps(report).encode()) == {DNS: Result(outcome, 2)}


@dataclass
class FakeLab:
    up: bool = False
    failing: str = ""
    interrupted_at: str = ""
    finished: list[str] = field(default_factory=list)

    def run(self, tests: list[str], _built: Path, directory: Path, *_: object) -> bool:
        assert self.up
        for test in tests:
            if test == self.interrupted_at:
                self.interrupted_at = ""
                raise KeyboardInterrupt
            results.save(directory, test, Result("failed" if test == self.failing else "passed"))
            self.finished.append(test)
        return self.failing not in tests


@pytest.fixture
def fake(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> FakeLab:
    fake = FakeLab()
    listing = tmp_path / "test/conformance/testdata/conformance.yaml"
    listing.parent.mkdir(parents=True)
    listing.write_text(json.dumps([{"codename": test} for test in TESTS]))
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))
    monkeypatch.setattr(sys, "argv", ["conformance"])
    for module, function in ((programs, "source"), (programs, "ensure"), (images, "ensure"), (lab, "require_tools")):
        monkeypatch.setattr(module, function, lambda *_: tmp_path)
    monkeypatch.setattr(results, "directories_since", lambda *_: [tmp_path])
    monkeypatch.setattr(cluster, "REUSABLE", tmp_path / "reusable")
    monkeypatch.setattr(cluster, "build", lambda *_: setattr(fake, "up", True))
    monkeypatch.setattr(lab, "down", lambda _: setattr(fake, "up", False))
    monkeypatch.setattr(suite, "run", fake.run)
    return fake


def test_an_interrupted_run_removes_the_lab_and_can_be_continued(fake: FakeLab) -> None:
    fake.interrupted_at = DNS
    assert main() == 1
    assert not fake.up
    assert main() == 0
    assert fake.finished == TESTS


def test_a_failed_test_is_named_and_not_retried(fake: FakeLab, capsys: pytest.CaptureFixture[str]) -> None:
    fake.failing = JOB
    sys.argv.append("--keep")
    assert main() == 1
    assert fake.finished == TESTS
    assert fake.up
    last_lines = capsys.readouterr().out.splitlines()[-4:]
    assert last_lines == ["| apps | 1 | 1 | 0 |", "| network | 1 | 0 | 0 |", "| total | 2 | 1 | 0 |", f"failed: {JOB}"]
