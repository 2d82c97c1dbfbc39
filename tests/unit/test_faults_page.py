"""The fault matrix has every row, and every test that it names exists."""

from __future__ import annotations

import re
from pathlib import Path
from typing import NamedTuple

import pytest

TESTS = Path(__file__).parents[1]
PAGE = TESTS / "faults.md"
NAMED = re.compile(r"`([\w/]+\.py)::(test_\w+)(?:\[([^\]]+)\])?`")
# Not code: a test may be inside a class, and nothing else is called so.
DEFINED = re.compile(r"^\s*def (test_\w+)\(", re.MULTILINE)


class Row(NamedTuple):
    """One fault and the tests that show it."""

    number: int
    fault: str
    reaction: str
    shown: str


def _rows() -> list[Row]:
    lines = [line for line in PAGE.read_text(encoding="utf-8").splitlines() if re.match(r"\| \d+ \|", line)]
    cells = [[cell.strip() for cell in line.strip("|").split(" | ")] for line in lines]
    return [Row(int(number), fault, reaction, shown) for number, fault, reaction, shown in cells]


ROWS = _rows()


def test_every_fault_has_its_row_in_order() -> None:
    assert [row.number for row in ROWS] == list(range(1, len(ROWS) + 1))
    assert all(row.fault and row.reaction and row.shown for row in ROWS)


@pytest.mark.parametrize("row", ROWS, ids=lambda row: str(row.number))
def test_every_test_that_a_row_names_exists(row: Row) -> None:
    named = NAMED.findall(row.shown)
    assert named, "a row names a test"
    # Nothing stands in the cell beside the tests.
    assert NAMED.sub("", row.shown).strip(", ") == ""
    for file, test, case in named:
        text = (TESTS / file).read_text(encoding="utf-8")
        assert test in DEFINED.findall(text), f"{file} has no {test}"
        assert case in text, f"{file} has no case {case!r}"
