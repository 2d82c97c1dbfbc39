"""The result of terminating TKE's machines in several requests, if some of them fail."""

from __future__ import annotations

import pytest

from scaler.cloud.providers.tke.api import DeleteResponse
from scaler.cloud.providers.tke.removal import AT_ONCE, RemovalResult, terminate
from scaler.errors import AmbiguousError, CloudError, ConflictError, CredentialsError, ScalerError, UnreachableError
from scaler.model.pools import Instance

RUNNING = [Instance(id=f"ins-{at}", state="running") for at in range(AT_ONCE + 1)]
STARTING = Instance(id="ins-new", state="starting")
FIRST, SECOND, FORCED = [each.id for each in RUNNING[:AT_ONCE]], [RUNNING[-1].id], [STARTING.id]
LOST = AmbiguousError("the connection broke")
REFUSED = CloudError("TKE: it is paid for in advance", code="InvalidParameter", request="r-9")


class Tke:
    """Returns or raises the next of ``responses`` for each request."""

    def __init__(self, *responses: DeleteResponse | ScalerError) -> None:
        self._responses = list(responses)
        self.requests: list[tuple[list[str], bool]] = []

    def send(self, names: list[str], force: bool) -> DeleteResponse:  # noqa: FBT001 - as the driver's
        self.requests.append((names, force))
        answer = self._responses[len(self.requests) - 1]
        if isinstance(answer, ScalerError):
            raise answer
        return answer


def response(request: str, *failed: str) -> DeleteResponse:
    return DeleteResponse.model_validate({"RequestId": request, "FailedInstanceIds": failed})


def terminate_all(*responses: DeleteResponse | ScalerError) -> tuple[RemovalResult, Tke]:
    """Let 101 running machines and one that starts be ended: three requests."""
    tke = Tke(*responses)
    return terminate([STARTING, *RUNNING], tke.send), tke


def test_sends_100_machines_per_request_and_forces_only_starting_ones() -> None:
    result, tke = terminate_all(response("r-1"), response("r-2"), response("r-3"))
    assert tke.requests == [(FIRST, False), (SECOND, False), (FORCED, True)]
    assert result == ((*FIRST, *SECOND, *FORCED), (), ("r-1", "r-2", "r-3"))


def test_reports_earlier_removals_if_a_later_response_is_lost() -> None:
    result, _ = terminate_all(response("r-1"), LOST, response("r-3", *FORCED))
    assert result.terminated == tuple(FIRST)
    assert [(each.what, each.code) for each in result.troubles] == [
        (SECOND[0], AmbiguousError.kind),
        (FORCED[0], "FailedInstanceIds"),
    ]
    assert result.requests == ("r-1", "r-3")


def test_machines_that_are_refused_do_not_hold_up_the_others() -> None:
    result, _ = terminate_all(REFUSED, response("r-2"), response("r-3"))
    assert result.terminated == (*SECOND, *FORCED)
    assert {each.what for each in result.troubles} == set(FIRST)
    assert "request r-9" in result.troubles[0].message


@pytest.mark.parametrize("error", [ConflictError("busy", code="c"), CredentialsError("no"), UnreachableError("no way")])
def test_an_error_that_is_not_about_machines_stops_the_removals(error: ScalerError) -> None:
    result, tke = terminate_all(response("r-1"), error)
    assert (result.terminated, len(tke.requests)) == (tuple(FIRST), 2)
    assert [each.what for each in result.troubles] == [*SECOND, *FORCED]
    with pytest.raises(type(error)):
        terminate_all(error)


def test_reports_ambiguous_and_refused_machines_separately() -> None:
    result, _ = terminate_all(LOST, REFUSED, REFUSED)
    assert result.terminated == ()
    assert [each.code for each in result.troubles] == [AmbiguousError.kind] * AT_ONCE + ["InvalidParameter"] * 2


@pytest.mark.parametrize("errors", [(LOST, LOST, LOST), (REFUSED, REFUSED, REFUSED)])
def test_raises_an_error_that_all_requests_share(errors: tuple[ScalerError, ...]) -> None:
    with pytest.raises(type(errors[0])) as raised:
        terminate_all(*errors)
    assert raised.value is errors[0]
