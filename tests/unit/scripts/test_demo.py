from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from scripts import simulated_demo
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.quick
def test_the_simulated_demo_shows_each_main_flow_without_any_program(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    simulated_demo.main(tmp_path)
    printed = capsys.readouterr()
    output = printed.out + printed.err
    assert re.findall(r"(?m)^done: (.*) \(", printed.out) == ["w4, w5", "m2, m3", "w3"]
    assert naming("w6", "rolled back") in output.splitlines()
    assert naming("web", "▁ 3", "█ at least 5") in output.splitlines()
    assert re.findall(r"(?m)^(?:not done|later): .*", output) == []
    assert output == naming("tolerates no failure")
    reports = {
        "add-node": "Run smoke tests",
        "add-master": "Promote the learner",
        "remove-node": "Drain",
        "rolled-back": "w6",
    }
    for name, text in reports.items():
        assert text in (tmp_path / f"{name}.html").read_text()
