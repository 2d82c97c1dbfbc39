from __future__ import annotations

import pytest

from scaler.cloud.retry import ATTEMPTS, Calls
from scaler.errors import AmbiguousError, CloudError, QuotaError, ScalerError, ThrottledError, UnreachableError
from tests.fakes.clock import FakeClock


class Service:
    """A cloud that fails with each of ``failures`` in turn, then answers."""

    def __init__(self, *failures: Exception) -> None:
        self.failures = list(failures)
        self.requests = 0

    def __call__(self) -> str:
        self.requests += 1
        if self.failures:
            raise self.failures.pop(0)
        return "done"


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


def test_the_pause_doubles_after_each_attempt() -> None:
    clock = FakeClock()
    assert Calls(clock, lambda _: None, pause=0.5).read(Service(*[THROTTLED] * 4)) == "done"
    assert clock.monotonic() == 0.5 + 1 + 2 + 4


def test_translates_sdk_exceptions_but_not_internal_errors() -> None:
    with pytest.raises(CloudError, match="in the SDK's words"):
        calls().read(Service(LookupError()))
    with pytest.raises(ZeroDivisionError):
        calls().read(Service(ZeroDivisionError()))
