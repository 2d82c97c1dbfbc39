"""Retry requests to clouds, by one policy for all drivers.

A read may always be repeated. A write of an absolute value (5 nodes) may be repeated if the cloud has answered. A write
of a relative value (3 more nodes) is repeated only if the cloud reports that it did not start it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING, TypeVar

from scaler.errors import (
    AmbiguousError,
    CapacityError,
    CloudError,
    ConflictError,
    CredentialsError,
    QuotaError,
    ScalerError,
    ThrottledError,
    UnreachableError,
)
from scaler.gateways.clock import retry

if TYPE_CHECKING:
    from scaler.gateways.clock import Clock
    from scaler.model.pools import Cause

T = TypeVar("T")
Translate = Callable[[Exception], ScalerError | None]
"""Return the error for an SDK's exception; None if it is not from the SDK, but an internal error of scaler."""

ATTEMPTS = 5
_CAUSES: dict[type[CloudError], Cause] = {
    QuotaError: "quota",
    CapacityError: "sold-out",
    ConflictError: "conflict",
    CredentialsError: "credentials",
}


def cause_of(kind: type[CloudError]) -> Cause:
    """Return the cause of a failed operation that corresponds to an error of ``kind`` in a request."""
    return _CAUSES.get(kind, "cloud")


def error_of(cause: str) -> type[CloudError]:
    """Return the error class for ``cause``; CloudError if it has none of its own."""
    return next((kind for kind, its_cause in _CAUSES.items() if its_cause == cause), CloudError)


def code_of(error: ScalerError) -> str:
    """Return the code to report for a machine whose request failed with ``error``."""
    own = error.code if isinstance(error, CloudError) and not isinstance(error, AmbiguousError) else ""
    return own or error.kind


class Calls:
    """Send one driver's requests; ``pause`` is the delay before the first retry in seconds, and doubles each time."""

    def __init__(self, clock: Clock, translate: Translate, *, pause: float = 1.0) -> None:
        self._clock = clock
        self._translate = translate
        self._pause = pause

    def read(self, request: Callable[[], T]) -> T:
        """Make a request that changes nothing."""
        try:
            return self._retry(request, lambda e: e.transient or isinstance(e, ThrottledError | AmbiguousError))
        except AmbiguousError as e:
            raise CloudError(e.message, hint=e.hint) from e

    def absolute(self, request: Callable[[], T]) -> T:
        """Make a request that sets an absolute value."""
        return self._retry(request, lambda e: e.transient or isinstance(e, ThrottledError))

    def once(self, request: Callable[[], T]) -> T:
        """Make a request that must not be made twice."""
        try:
            return self._retry(request, lambda e: isinstance(e, ThrottledError))
        except CloudError as e:
            if not e.transient:
                raise
            raise AmbiguousError(e.message, hint="check the result before you repeat it") from e

    def _retry(self, request: Callable[[], T], when: Callable[[CloudError], bool]) -> T:
        return retry(
            self._clock,
            lambda: self._send(request),
            when=lambda e: isinstance(e, UnreachableError) or (isinstance(e, CloudError) and when(e)),
            attempts=ATTEMPTS,
            pause=lambda attempt: self._pause * 2 ** (attempt - 1),
        )

    def _send(self, request: Callable[[], T]) -> T:
        try:
            return request()
        except Exception as e:
            if isinstance(e, ScalerError) or (error := self._translate(e)) is None:
                raise
            raise error from e
