"""Remove machines of a TKE pool, in as many requests as necessary, and collect the result for each."""

from __future__ import annotations

from collections import deque
from itertools import batched
from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud.retry import code_of, is_refusal
from scaler.errors import AmbiguousError, ScalerError
from scaler.model.pools import PoolError

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from scaler.cloud.providers.tke.api import DeleteResponse
    from scaler.model.pools import Instance

# The API's own limit for the machines of one request.
AT_ONCE = 100


class RemovalResult(NamedTuple):
    """The IDs of removed machines, the errors of the others, and the IDs of the requests that were answered."""

    terminated: tuple[str, ...]
    troubles: tuple[PoolError, ...]
    requests: tuple[str, ...]


class _Batch(NamedTuple):
    """The machines of one request."""

    names: list[str]
    are_special: bool


def terminate(
    instances: Sequence[Instance],
    send: Callable[[list[str], bool], DeleteResponse],
    *,
    is_special: Callable[[Instance], bool] = lambda each: each.state != "running",
) -> RemovalResult:
    """Terminate machines by ``send``, which takes their IDs and whether they are special; return the results.

    The machines for which ``is_special`` is true need other parameters, and so requests of their own.

    An error is reported for the machines of its request; those of an earlier request are terminated nevertheless. An
    error that is not about machines (credentials, throttling, a conflict) ends the loop, and is reported for all
    machines that are left. If no request was answered, the first error is raised, unless only some of the errors are an
    AmbiguousError.
    """
    queue = deque(_batches(instances, is_special))
    terminated: list[str] = []
    pool_errors: list[PoolError] = []
    requests: list[str] = []
    errors: list[ScalerError] = []
    while queue:
        names, are_special = queue.popleft()
        try:
            response = send(names, are_special)
        except ScalerError as e:
            errors.append(e)
            affected = list(names)
            is_about_machines = isinstance(e, AmbiguousError) or is_refusal(e)
            while queue and not is_about_machines:
                affected += queue.popleft().names
            pool_errors += [PoolError(what=name, code=code_of(e), message=e.message) for name in affected]
            continue
        requests.append(response.request_id)
        terminated += [name for name in names if name not in response.failed_instance_ids]
        pool_errors += [
            PoolError(what=name, code="FailedInstanceIds", message=f"not terminated (request {response.request_id})")
            for name in response.failed_instance_ids
        ]
    ambiguous_count = sum(isinstance(e, AmbiguousError) for e in errors)
    if errors and not requests and ambiguous_count in {0, len(errors)}:
        raise errors[0]
    return RemovalResult(tuple(terminated), tuple(pool_errors), tuple(requests))


def _batches(instances: Sequence[Instance], is_special: Callable[[Instance], bool]) -> Iterator[_Batch]:
    for are_special in (False, True):
        names = [each.id for each in instances if is_special(each) is are_special]
        for batch in batched(names, AT_ONCE, strict=False):
            yield _Batch(list(batch), are_special)
