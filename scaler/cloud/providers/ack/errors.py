"""Translate ACK's errors: those of requests by the SDK's exceptions, those of tasks by code and message."""

from __future__ import annotations

import re
import socket
import ssl
from typing import TYPE_CHECKING, Any

from alibabacloud_credentials.exceptions import CredentialException
from alibabacloud_tea_openapi.exceptions import AlibabaCloudException, ThrottlingException
from darabonba.exceptions import RetryError, UnretryableException
from urllib3.exceptions import ConnectTimeoutError, NewConnectionError

from scaler.cloud.retry import cause_of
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
    from collections.abc import Iterator

    from scaler.model.pools import Cause

CHAIN = (
    "credentials come from Alibaba Cloud's own chain: ALIBABA_CLOUD_ACCESS_KEY_ID and _SECRET, OIDC, the profile of "
    "the aliyun command, ~/.alibabacloud/credentials, the machine's RAM role"
)
_CHECK_RESULT = "check the result before you repeat it"
# ACK publishes no list of its error codes, so the kind of error is found by words in the code; the first match counts.
# Several codes come with the HTTP status of another kind: 400 for a conflict and for throttling, 403 for a quota and
# for insufficient capacity.
_CODES: tuple[tuple[type[CloudError], str], ...] = (
    (ThrottledError, r"Throttl|TooManyRequest|RequestLimit|FlowControl"),
    (QuotaError, r"Quota|LimitExceed|Exceed\w*Limit|MaxNodes"),
    (CapacityError, r"NoStock|OutOfStock|StockNot|NotOnSale|ResourceNotAvailable|InsufficientCapacity|SoldOut"),
    (ConflictError, r"InvalidStatus|InvalidState|\w+State$|Conflict|InProgress|AlreadyRunning|TaskRunning"),
    (CredentialsError, r"AccessKey|Signature|SecurityToken|StsToken|NoPermission|Unauthorized|Forbidden(?:\.RAM|$)"),
)
_MESSAGES: tuple[tuple[type[CloudError], str], ...] = (
    (QuotaError, r"quota.{0,30}(?:exceeded|reached|insufficient)|exceeds? .{0,20}quota"),
    (CapacityError, r"out of stock|sold out|insufficient (?:stock|capacity|inventory)"),
    (ConflictError, r"state is (?:scaling|updating|removing|deleting|upgrading)|is in progress"),
)
_STATUSES: dict[int, type[CloudError]] = {
    401: CredentialsError,
    403: CredentialsError,
    409: ConflictError,
    429: ThrottledError,
}
_SERVER_ERROR = 500
_NEVER_SENT = (
    ConnectionRefusedError,
    ConnectTimeoutError,
    NewConnectionError,
    socket.gaierror,
    ssl.SSLCertVerificationError,
)


def kind_of(code: str, message: str = "", status: int = 0) -> type[CloudError]:
    """Return the error class for an error of ACK; CloudError if neither its texts nor its HTTP status determine one."""
    for text, patterns in ((code, _CODES), (message, _MESSAGES)):
        for kind, pattern in patterns:
            if re.search(pattern, text, re.IGNORECASE):
                return kind
    return _STATUSES.get(status, CloudError)


def cause(code: str, message: str) -> Cause:
    """Return the cause of a task's failure."""
    return cause_of(kind_of(code, message))


def is_no_pool(error: CloudError) -> bool:
    """Return whether ACK reports that the node pool does not exist; any other missing object is an error."""
    return "nodepoolnotfound" in error.code.lower().replace("_", "")


def is_no_task(error: CloudError) -> bool:
    """Return whether ACK reports that the task does not exist (any more)."""
    return bool(re.search(r"task\w*(\.?NotFound|NotExist)", error.code, re.IGNORECASE))


def translate(error: Exception) -> ScalerError | None:
    """Return the error for an exception of the SDK; None if it is not from the SDK."""
    if isinstance(error, AlibabaCloudException):
        return _of_response(error)
    if isinstance(error, UnretryableException):
        return _of_connection(error.inner_exception)
    return None


def _of_response(error: Any) -> CloudError:  # noqa: ANN401 - the SDK has no types
    fields = error.data if isinstance(error.data, dict) else {}
    code = _text(error.code)
    message = _text(fields.get("message") or fields.get("Message")) or _text(error.message)
    status = int(error.status_code or 0)
    kind = ThrottledError if isinstance(error, ThrottlingException) else kind_of(code, message, status)
    translated = kind(
        f"ACK: {message or 'no message'}",
        hint=CHAIN if kind is CredentialsError else "",
        code=code or f"HTTP {status}",
        request=_text(error.request_id),
        transient=kind is CloudError and status >= _SERVER_ERROR,
    )
    if isinstance(error, ThrottlingException):
        # The header x-acs-retry-after, in milliseconds.
        translated.retry_after = (error.retry_after or 0) / 1000
    return translated


def _text(value: object) -> str:
    # The SDK returns the text "None" for a field that the response does not have.
    return "" if value is None or value == "None" else str(value)


def _of_connection(inner: Exception) -> ScalerError:
    if isinstance(inner, CredentialException):
        return CredentialsError(f"Alibaba Cloud: {inner}", hint=CHAIN, code=_text(inner.code))
    if isinstance(inner, RetryError):
        if any(isinstance(each, _NEVER_SENT) for each in _reasons(inner)):
            return UnreachableError(f"ACK cannot be reached: {inner.message}", hint="check region, endpoint and proxy")
        return AmbiguousError(f"ACK did not answer: {inner.message}", hint=_CHECK_RESULT)
    if isinstance(inner, AttributeError | RuntimeError | TypeError | ValueError):
        # A gateway or proxy in front of ACK answered with a page, which the SDK tried to parse as JSON.
        return CloudError("ACK's response is not JSON", transient=True)
    return CloudError(f"ACK: {inner}")


def _reasons(error: BaseException) -> Iterator[BaseException]:
    """Yield an exception and its causes; the SDK keeps only their text, but Python keeps the exceptions."""
    reason: BaseException | None = error
    while reason is not None:
        yield reason
        reason = reason.__cause__ or reason.__context__
