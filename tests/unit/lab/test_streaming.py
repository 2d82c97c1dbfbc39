from __future__ import annotations

import sys
import time
from typing import TYPE_CHECKING

import pytest

from scaler.errors import LabError
from scaler.lab.streaming import stream

if TYPE_CHECKING:
    from pathlib import Path

pytestmark = pytest.mark.system


def ignore(_line: str) -> None:
    pass


def test_each_line_of_both_outputs_arrives_in_order() -> None:
    lines: list[str] = []
    code = "import sys; print('one', flush=True); print('two', file=sys.stderr)"
    stream([sys.executable, "-c", code], lines.append, timeout=30)
    assert lines == ["one", "two"]


def test_a_failure_shows_the_last_lines_only() -> None:
    with pytest.raises(LabError, match="exit status 3") as caught:
        stream([sys.executable, "-c", "[print(f'line {n}.') for n in range(30)]; exit(3)"], ignore, timeout=30)
    assert "line 29." in caught.value.message
    assert "line 9." not in caught.value.message


def test_a_program_and_its_children_end_at_the_deadline() -> None:
    began = time.monotonic()
    with pytest.raises(LabError, match=r"0\.5 s"):
        stream(["sh", "-c", "sleep 60 & wait"], ignore, timeout=0.5)
    assert time.monotonic() - began < 10


def test_a_missing_program_is_named(tmp_path: Path) -> None:
    with pytest.raises(LabError, match=r"missing.* not found"):
        stream([str(tmp_path / "missing")], ignore, timeout=1)


def test_the_names_of_later_packages_do_not_hide_an_error() -> None:
    with pytest.raises(LabError, match="pkg-config is missing"):
        stream(["sh", "-c", "echo pkg-config is missing; seq -f text/%g 99; false"], ignore, timeout=30)
