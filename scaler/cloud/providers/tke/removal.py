"""Remove machines of a TKE pool, in as many requests as necessary, and collect the result for each."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud.retry import code_of
from scaler.errors import AmbiguousError, CloudError, ScalerError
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
    batches = list(_batches(instances, is_special))
    terminated: list[str] = []
    pool_errors: list[PoolError] = []
    requests: list[str] = []
    errors: list[ScalerError] = []
    for at, (names, are_special) in enumerate(batches):
        try:
            response = send(names, are_special)
        except ScalerError as e:
            own = isinstance(e, AmbiguousError) or type(e) is CloudError
            affected = names if own else [name for left, _ in batches[at:] for name in left]
            errors.append(e)
            pool_errors += [PoolError(what=name, code=code_of(e), message=e.message) for name in affected]
            if not own:
                break
            continue
        requests.append(response.request_id)
        terminated += [name for name in names if name not in response.failed_instance_ids]
        pool_errors += [
            PoolError(what=name, code="FailedInstanceIds", message=f"not terminated (request {response.request_id})")
            for name in response.failed_instance_ids
        ]
    unknown = [isinstance(e, AmbiguousError) for e in errors]
    if errors and not requests and (all(unknown) or not any(unknown)):
        raise errors[0]
    return RemovalResult(tuple(terminated), tuple(pool_errors), tuple(requests))


def _batches(instances: Sequence[Instance], is_special: Callable[[Instance], bool]) -> Iterator[tuple[list[str], bool]]:
    """Yield the machines of each request, and whether they are special."""
    for are_special in (False, True):
        names = [each.id for each in instances if is_special(each) is are_special]
        for at in range(0, len(names), AT_ONCE):
            yield names[at : at + AT_ONCE], are_special
