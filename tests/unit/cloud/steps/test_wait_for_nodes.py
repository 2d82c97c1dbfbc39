"""The errors for machines that did not start, with the cloud's codes and request IDs."""

from __future__ import annotations

import pytest

from scaler.cloud.recipes import resize
from scaler.cloud.steps.wait_for_nodes import SIZE_OPERATION, SIZE_PROGRESS
from scaler.cloud.steps.wait_for_nodes import WAIT_FOR_NODES as STEP
from scaler.errors import CapacityError, CloudError, PartialError, QuotaError, ScalerError, StillGoingError
from scaler.model.pools import Instance, Operation, Pool, PoolError, Progress
from tests.fakes.clock import BEGIN, FakeClock
from tests.fakes.cloud import WEB, FakeCloud, context
from tests.fakes.kube import FakeKube

REQUESTED = Operation(change="set-size", id="op-7", pool=WEB.id, target=4, started=BEGIN, request="r-42")
SOLD_OUT = PoolError(what="zone a", code="OutOfStock", message="there are no such machines")
IN_WORDS = PoolError(what="i-9", message="it is sold out")


class ShortCloud(FakeCloud):
    """A pool of some machines that run, and ``others`` that do not."""

    others: tuple[Instance, ...] = ()

    def instances(self, pool: Pool) -> list[Instance]:
        return [*super().instances(pool), *self.others]


def failed(
    running: int, progress: Progress, *others: Instance, operation: Operation | None = REQUESTED, before: int = 2
) -> ScalerError:
    """Resize from ``before`` to four, of which ``running`` start; return the error."""
    kube = FakeKube(FakeClock())
    cloud = ShortCloud(kube, running)
    cloud.others = others
    plan = resize.grow("prod", WEB.model_copy(update={"target": before}), 4)
    step_context = context(cloud, plan, kube)
    step_context[SIZE_OPERATION], step_context[SIZE_PROGRESS] = operation, progress
    with pytest.raises(ScalerError) as raised:
        STEP.apply(step_context, plan.hosts)
    return raised.value


def gave_up(*troubles: PoolError, cause: str = "sold-out") -> Progress:
    return Progress.model_validate({"state": "partial", "cause": cause, "troubles": troubles})


def test_a_partial_result_has_the_code_and_the_request() -> None:
    error = failed(3, gave_up(SOLD_OUT))
    assert isinstance(error, PartialError)
    assert error.message == (
        "pool web: requested 4, got 3\nzone a: there are no such machines (OutOfStock) (op-7, request r-42)"
    )


@pytest.mark.parametrize(("cause", "kind"), [("sold-out", CapacityError), ("quota", QuotaError), ("", CloudError)])
def test_the_error_has_the_request_if_no_machine_started(cause: str, kind: type[CloudError]) -> None:
    error = failed(2, gave_up(SOLD_OUT, cause=cause))
    assert isinstance(error, kind)
    assert error.request == "r-42"
    assert error.message.endswith("(OutOfStock) (op-7, request r-42)")


def test_adds_the_operations_code_to_the_reasons_of_machines() -> None:
    broken = Instance(id="i-9", state="failed", reason=IN_WORDS)
    error = failed(3, gave_up(SOLD_OUT, IN_WORDS), broken)
    assert error.message.count("it is sold out") == 1
    assert "(OutOfStock)" in error.message
    coded = broken.model_copy(update={"reason": SOLD_OUT})
    assert failed(3, gave_up(SOLD_OUT), coded).message.count("OutOfStock") == 1


def test_a_timeout_has_the_request() -> None:
    error = failed(2, Progress(state="done"), Instance(id="i-9", state="starting"))
    assert isinstance(error, StillGoingError)
    assert error.message.endswith("i-9: starting (op-7, request r-42)")


@pytest.mark.parametrize("operation", [None, REQUESTED.model_copy(update={"id": "", "request": ""})])
def test_an_operation_without_ids_adds_none_to_the_error(operation: Operation | None) -> None:
    assert failed(3, gave_up(SOLD_OUT), operation=operation).message.endswith("(OutOfStock)")
