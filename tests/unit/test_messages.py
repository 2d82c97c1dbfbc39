"""The helper that many tests compare messages with."""

from __future__ import annotations

import pytest

from tests.messages import naming


def test_values_are_found_among_other_words() -> None:
    assert [("error", naming("m1", "10.0.0.2"))] == [("error", "m1 has 10.0.0.1, not 10.0.0.2")]


@pytest.mark.parametrize("text", ["", "m1", "m11 has 3", "m1 has 30", "3 on m1", "m1 has 2\nm2 has 3", None])
def test_a_missing_longer_or_misplaced_value_is_a_difference(text: str | None) -> None:
    assert text != naming("m1", 3)
