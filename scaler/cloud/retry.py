"""Retry requests to clouds, by one policy for all drivers.

A read may always be repeated. A write of an absolute value (5 nodes) may be repeated if the cloud has answered. A write
of a relative value (3 more nodes) is repeated only if the cloud reports that it did not start it.

Each pause has jitter, so that the jobs of many clusters do not retry at the same moment, and begins only after the time
that the cloud has named (Retry-After): an earlier request would be refused, and start that time again.
"""

from __future__ import annotations

import random
from collections.abc import Callable
from datetime import UTC
from email.utils import parsedate_to_datetime
from typing import TYPE_CHECKING

from scaler.clients.clock import SystemClock, retry
from scaler.clients.timeouts import factor
from scaler.cloud.secrets import learn_quoted_tokens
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

if TYPE_CHECKING:
    from collections.abc import Mapping
    from datetime import datetime

    from scaler.clients.clock import Clock
    from scaler.model.pools import Cause

Translate = Callable[[Exception], ScalerError | None]
"""Return the error for an SDK's exception; None if it is not from the SDK, but an internal error of scaler."""

ATTEMPTS = 5
# A request is not repeated any more this long after its first error, whatever time the cloud names.
RETRY_SECONDS = 300
JITTER = 0.25
# By how much each pause is longer than the one before. Those after throttling add up to more than a minute, since
# quotas count requests per minute.
_GROWTH, _GROWTH_IF_THROTTLED = 2, 4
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
    if isinstance(error, CloudError) and not isinstance(error, AmbiguousError):
        return error.code or error.kind
    return error.kind


def is_refusal(error: ScalerError) -> bool:
    """Return whether the cloud has refused what was requested, and not the caller or the time of the request."""
    return type(error) is CloudError


def retry_after(headers: Mapping[str, str]) -> float:
    """Return the seconds in a response's Retry-After header, a number or an HTTP date; 0 if it has no valid one."""
    by_name = {name.lower(): value.strip() for name, value in headers.items()}
    text = by_name.get("retry-after", "")
    if text.isdecimal():
        return float(text)
    until = _http_date(text)
    # Prefer the server's clock: this machine's may differ.
    now = _http_date(by_name.get("date", "")) or SystemClock().now()
    return max((until - now).total_seconds(), 0.0) if until else 0.0


def _http_date(text: str) -> datetime | None:
    try:
        parsed = parsedate_to_datetime(text)
    except ValueError, OverflowError:
        return None
    return parsed.replace(tzinfo=parsed.tzinfo or UTC)


def with_jitter(seconds: float) -> float:
    """Return ``seconds``, made longer by a random part of up to ``JITTER``."""
    return seconds * random.uniform(1, 1 + JITTER)  # noqa: S311 - not a secret


def is_temporary(error: ScalerError) -> bool:
    """Return whether a read that failed with ``error`` may succeed later."""
    return isinstance(error, ThrottledError | UnreachableError) or (isinstance(error, CloudError) and error.transient)


class Calls:
    """Send one driver's requests; ``pause`` is the delay before the first retry, in seconds."""

    def __init__(self, clock: Clock, translate: Translate, *, pause: float = 1.0) -> None:
        self._clock = clock
        self._translate = translate
        self._pause = pause

    def read[T](self, request: Callable[[], T]) -> T:
        """Make a request that changes nothing."""
        try:
            return self._retry(request, lambda e: is_temporary(e) or isinstance(e, AmbiguousError))
        except AmbiguousError as e:
            raise CloudError(e.message, hint=e.hint, transient=True) from e

    def absolute[T](self, request: Callable[[], T]) -> T:
        """Make a request that sets an absolute value."""
        return self._retry(request, is_temporary)

    def once[T](self, request: Callable[[], T]) -> T:
        """Make a request that must not be made twice."""
        try:
            return self._retry(request, lambda e: isinstance(e, UnreachableError))
        except CloudError as e:
            if not e.transient:
                raise
            raise AmbiguousError(e.message, hint="check the result before you repeat it") from e

    def _retry[T](self, request: Callable[[], T], when: Callable[[ScalerError], bool]) -> T:
        """Repeat ``request`` after throttling, and after other errors for which ``when`` is true."""

        def send() -> T:
            return self._back_off(lambda: self._send(request), lambda e: when(e) and not _is_throttled(e), _GROWTH)

        try:
            return self._back_off(send, _is_throttled, _GROWTH_IF_THROTTLED)
        except ThrottledError as e:
            if e.retry_after and not e.hint:
                e.hint = f"the cloud accepts the next request in {e.retry_after:.0f} s: run the same command again then"
            raise

    def _back_off[T](self, send: Callable[[], T], when: Callable[[ScalerError], bool], growth: int) -> T:
        return retry(
            self._clock,
            send,
            when=when,
            seconds=RETRY_SECONDS,
            attempts=ATTEMPTS,
            pause=lambda attempt: with_jitter(self._pause * growth ** (attempt - 1)),
        )

    def _send[T](self, request: Callable[[], T]) -> T:
        """Make ``request`` once, and raise the SDK's exception as an error of scaler."""
        try:
            return request()
        except ScalerError:
            raise
        except Exception as e:
            error = self._translate(e)
            if error is None:
                raise
            learn_quoted_tokens(error.message)
            if _is_timeout(e):
                error.message += f" (timeout_factor={factor():g})"
            raise error from e


def _is_timeout(error: BaseException | None) -> bool:
    """Return whether a socket timed out; each SDK wraps that in errors of its own."""
    return error is not None and (isinstance(error, TimeoutError) or _is_timeout(error.__context__))


def _is_throttled(error: ScalerError) -> bool:
    return isinstance(error, ThrottledError)
