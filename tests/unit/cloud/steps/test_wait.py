"""A wait continues after temporary errors, until its own deadline."""

from __future__ import annotations

import pytest

from scaler.clients.kube.errors import from_response
from scaler.cloud.recipes import resize
from scaler.cloud.steps import base
from scaler.errors import CloudError, CredentialsError, ScalerError, StillGoingError, ThrottledError, UnreachableError
from tests.fakes.cloud import WEB, context
from tests.unit.cloud.failures import Service, after

PLAN = resize.grow("prod", WEB, 4)
TEMPORARY = pytest.mark.parametrize(
    "error",
    [
        ThrottledError("slower"),
        CloudError("503", transient=True),
        UnreachableError("refused"),
        *(from_response("list nodes", status, "") for status in (429, 500, 503)),
    ],
)


@TEMPORARY
def test_continues_after_temporary_errors(error: ScalerError) -> None:
    messages: list[str] = []
    assert base.wait(context(None, PLAN, say=messages.append), Service(*[error] * 7), "pool web") == "done"
    assert error.message in messages[0]


@TEMPORARY
def test_an_error_that_lasts_ends_the_wait_at_its_deadline(error: ScalerError) -> None:
    waiting = context(None, PLAN)
    with pytest.raises(StillGoingError) as raised:
        base.wait(waiting, Service(*[error] * 99), "pool web")
    assert error.message in raised.value.message
    assert 0 <= waiting.clock.monotonic() - waiting.wait_seconds < 2 * waiting.poll_seconds


@pytest.mark.parametrize("error", [CredentialsError("expired"), from_response("list nodes", 403, "")])
def test_any_other_error_ends_the_wait_at_once(error: ScalerError) -> None:
    with pytest.raises(type(error)):
        base.wait(context(None, PLAN), Service(error), "pool web")


def test_polls_again_only_after_the_time_that_the_cloud_names() -> None:
    waiting = context(None, PLAN)
    base.wait(waiting, Service(after(7, ThrottledError("slower"))), "pool web")
    assert waiting.clock.monotonic() > 7
