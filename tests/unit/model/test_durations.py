from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from scaler.errors import InputError
from scaler.model import durations


@pytest.mark.parametrize(
    ("text", "seconds"),
    [
        ("0", 0),
        ("90", 90),
        ("10m", 600),
        ("1h30m", 5400),
        ("1h 30min", 5400),
        ("1.5h", 5400),
        ("1h0m0s", 3600),
        ("2w1d", 15 * 86400),
        ("30 s", 30),
    ],
)
def test_reads_durations_as_kubectl_and_systemd_write_them(text: str, seconds: int) -> None:
    assert durations.parse(text) == seconds


@pytest.mark.parametrize("text", ["", "m", "-5m", "1h30", "1m30m", "30m1h", "1M", "500ms", "0.5s", "1.5", "5m\n", "٣m"])
def test_refuses_what_is_ambiguous_or_no_duration(text: str) -> None:
    assert durations.parse(text) is None


@pytest.mark.parametrize("text", ["0", "0s", "soon"])
def test_the_error_names_the_option(text: str) -> None:
    with pytest.raises(InputError, match=f"--wait {text}: "):
        durations.of_option("--wait", text)


@given(st.integers(0, 9_999_999))
def test_reads_what_it_writes(seconds: int) -> None:
    assert durations.parse(durations.as_text(seconds)) == seconds


@given(st.text("0123456789. wdhmsinec-"))
def test_any_text_is_a_duration_or_is_refused(text: str) -> None:
    assert (durations.parse(text) or 0) >= 0
