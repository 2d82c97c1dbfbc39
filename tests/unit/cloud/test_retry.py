from __future__ import annotations

from datetime import UTC, datetime, timedelta
from email.utils import format_datetime

import pytest

from scaler.cloud.retry import ATTEMPTS, JITTER, RETRY_SECONDS, Calls, retry_after
from scaler.errors import AmbiguousError, CloudError, QuotaError, ScalerError, ThrottledError, UnreachableError
from tests.fakes.clock import FakeClock
from tests.unit.cloud.failures import Service, after


def calls() -> Calls:
    def translate(error: Exception) -> ScalerError | None:
        return CloudError("in the SDK's words") if isinstance(error, LookupError) else None

    return Calls(FakeClock(), translate)


BROKEN = CloudError("502", transient=True)
THROTTLED = ThrottledError("slower")
LOST = AmbiguousError("reset")
NEVER_SENT = UnreachableError("refused")


@pytest.mark.parametrize("failure", [BROKEN, THROTTLED, LOST, NEVER_SENT])
def test_a_read_is_repeated(failure: ScalerError) -> None:
    service = Service(failure, failure)
    assert calls().read(service) == "done"
    assert service.requests == 3


@pytest.mark.parametrize("failure", [BROKEN, THROTTLED, NEVER_SENT])
def test_an_absolute_write_is_repeated(failure: ScalerError) -> None:
    service = Service(failure)
    assert calls().absolute(service) == "done"
    assert service.requests == 2


def test_an_absolute_write_with_a_lost_response_is_not_repeated() -> None:
    service = Service(LOST)
    with pytest.raises(AmbiguousError):
        calls().absolute(service)
    assert service.requests == 1


@pytest.mark.parametrize("failure", [THROTTLED, NEVER_SENT])
def test_a_relative_write_that_was_not_started_is_repeated(failure: ScalerError) -> None:
    service = Service(failure)
    assert calls().once(service) == "done"


@pytest.mark.parametrize("failure", [BROKEN, LOST])
def test_a_relative_write_that_may_have_been_done_is_sent_once(failure: ScalerError) -> None:
    service = Service(failure)
    with pytest.raises(AmbiguousError):
        calls().once(service)
    assert service.requests == 1


def test_a_refusal_is_not_repeated() -> None:
    for way in (calls().read, calls().absolute, calls().once):
        service = Service(QuotaError("10 nodes"))
        with pytest.raises(QuotaError):
            way(service)
        assert service.requests == 1


def test_gives_up_with_the_last_error() -> None:
    service = Service(*[THROTTLED] * 99)
    with pytest.raises(ThrottledError):
        calls().read(service)
    assert service.requests == ATTEMPTS


def seconds_for(*failures: ScalerError) -> float:
    """Return how long a read takes that succeeds after ``failures``."""
    clock = FakeClock()
    assert Calls(clock, lambda _: None).read(Service(*failures)) == "done"
    return clock.monotonic()


@pytest.mark.parametrize(("failure", "least"), [(BROKEN, 1 + 2 + 4 + 8), (THROTTLED, 1 + 4 + 16 + 64)])
def test_pauses_grow_and_have_jitter(failure: ScalerError, least: int) -> None:
    taken = {seconds_for(*[failure] * 4) for _ in range(20)}
    assert len(taken) > 1
    assert least <= min(taken) < max(taken) <= least * (1 + JITTER)


@pytest.mark.parametrize("failure", [ThrottledError("slower"), CloudError("503", transient=True)])
def test_a_pause_begins_after_the_time_that_the_cloud_names(failure: ScalerError) -> None:
    assert 41 <= seconds_for(after(40, failure)) <= 41 + JITTER


def test_gives_up_at_once_if_the_cloud_names_too_long_a_time() -> None:
    clock, service = FakeClock(), Service(after(RETRY_SECONDS + 1, ThrottledError("slower")))
    with pytest.raises(ThrottledError) as raised:
        Calls(clock, lambda _: None).read(service)
    assert (service.requests, clock.monotonic()) == (1, 0)
    assert str(RETRY_SECONDS + 1) in raised.value.hint


NOON = "Sun, 01 Mar 2026 12:00:00 GMT"


@pytest.mark.parametrize(
    ("headers", "seconds"),
    [
        ({"Retry-After": "17"}, 17),
        ({"retry-after": " 17 "}, 17),
        ({"Retry-After": "Sun, 01 Mar 2026 12:01:30 GMT", "Date": NOON}, 90),
        ({"Retry-After": "Sun Mar  1 12:01:30 2026", "date": NOON}, 90),
        ({"Retry-After": "Sun, 01 Mar 2026 11:00:00 GMT", "Date": NOON}, 0),
        *(({"Retry-After": text}, 0) for text in ("", "soon", "-5", "nan", "inf")),
        ({}, 0),
    ],
)
def test_reads_retry_after_as_seconds_or_as_a_date(headers: dict[str, str], seconds: int) -> None:
    assert retry_after(headers) == seconds


def test_a_date_counts_from_now_if_the_response_has_no_date() -> None:
    tomorrow = format_datetime(datetime.now(UTC) + timedelta(days=1), usegmt=True)
    assert round(retry_after({"Retry-After": tomorrow}) / 3600) == 24


def test_translates_sdk_exceptions_but_not_internal_errors() -> None:
    with pytest.raises(CloudError, match="in the SDK's words"):
        calls().read(Service(LookupError()))
    with pytest.raises(ZeroDivisionError):
        calls().read(Service(ZeroDivisionError()))
