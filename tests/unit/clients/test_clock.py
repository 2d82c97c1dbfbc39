from __future__ import annotations

import pytest

from scaler.clients.clock import SystemClock, retry, wait_while
from scaler.errors import InputError, ScalerError, UnreachableError
from tests.fakes.clock import FakeClock


@pytest.mark.parametrize("seconds", [0, 3, 10])
def test_a_wait_ends_as_soon_as_the_problem_does_even_at_the_deadline(seconds: int) -> None:
    clock = FakeClock()
    assert not wait_while(clock, lambda: clock.monotonic() < seconds, timeout=10, every=1)
    assert clock.monotonic() == seconds


def test_a_wait_that_times_out_returns_the_last_reason() -> None:
    clock = FakeClock()
    assert wait_while(clock, lambda: f"down at {clock.monotonic():g} s", timeout=10, every=3) == "down at 12 s"


def test_a_clock_that_is_set_meanwhile_changes_no_deadline() -> None:
    clock = FakeClock()
    clock.jump(3600)
    assert wait_while(clock, lambda: True, timeout=10, every=1)
    assert clock.monotonic() == 10


@pytest.mark.parametrize(
    ("error", "seconds", "attempts", "waited"),
    [(UnreachableError, 5, 99, 5), (UnreachableError, 99, 3, 2), (InputError, 99, 99, 0)],
)
def test_a_retry_ends_with_its_seconds_its_attempts_or_a_permanent_error(
    error: type[ScalerError], seconds: int, attempts: int, waited: int
) -> None:
    def fail() -> None:
        raise error("failed")

    clock = FakeClock()
    with pytest.raises(error):
        retry(clock, fail, when=lambda e: isinstance(e, UnreachableError), seconds=seconds, attempts=attempts)
    assert clock.monotonic() == waited


def test_the_machines_time_is_in_utc() -> None:
    offset = SystemClock().now().utcoffset()
    assert offset is not None
    assert offset.total_seconds() == 0
