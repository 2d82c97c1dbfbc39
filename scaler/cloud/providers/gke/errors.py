"""Translate Google's errors: those of gRPC, of the REST transport and of Compute Engine.

Over gRPC the reason is an ErrorInfo. It may be missing over REST, and Compute Engine has reasons of its own, so the
message is checked too. Only gRPC's own text shows whether a connection was never made or broke later.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, NamedTuple

import requests
from google.api_core import exceptions as api
from google.auth import exceptions as auth
from pydantic import ValidationError

from scaler.cloud.retry import retry_after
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
    from collections.abc import Iterable

    from scaler.model.pools import Cause

CHAIN = (
    "Google's own chain is read: GOOGLE_APPLICATION_CREDENTIALS, then `gcloud auth application-default login`, then "
    "the machine's service account"
)
_CONFLICT = re.compile(
    r"CLUSTER_ALREADY_HAS_OPERATION|incompatible operation|operation-\S+ is currently|too many operations"
    r"|concurrent operations|cluster is currently being|resourceNotReady|resource .*is not ready",
    re.IGNORECASE,
)
_THROTTLED = re.compile(r"rate_?limit_?exceeded|per minute|rate exceeded", re.IGNORECASE)
_SOLD_OUT = re.compile(
    r"resource_pool_exhausted|stockout|insufficient_capacity|not have enough resources|vm_min_count_not_reached",
    re.IGNORECASE,
)
# A "quota project" is the project that pays for a request, not a limit.
_QUOTA = re.compile(r"quota(?! project)|limit_?exceeded", re.IGNORECASE)
_DENIED = re.compile(
    r"permissions?_(error|denied)|forbidden|service account .* (does not exist|missing)", re.IGNORECASE
)
_NEVER_SENT = re.compile(
    r"failed to connect|errors resolving|name resolution|handshake failed|all backends|no such host", re.IGNORECASE
)
_BROKEN = re.compile(
    r"socket closed|connection reset|broken pipe|stream removed|goaway|rst_stream|connection aborted|keepalive"
    r"|transport closed|endpoint .*closing|end of tcp stream",
    re.IGNORECASE,
)
_TLS = re.compile(r"certificate|wrong_version|handshake|hostname", re.IGNORECASE)
_DUPLICATE_TAINT = re.compile(r"more than one taint with key \W?([\w./-]*\w)", re.IGNORECASE)
_DURATION = re.compile(r"(\d+(?:\.\d+)?)s")
_PLUGIN = "Getting metadata from plugin failed"
# The first match counts.
_KINDS: dict[re.Pattern[str], type[CloudError]] = {
    _CONFLICT: ConflictError,
    _THROTTLED: ThrottledError,
    _SOLD_OUT: CapacityError,
    _QUOTA: QuotaError,
}
_CAUSES: dict[re.Pattern[str], Cause] = {_SOLD_OUT: "sold-out", _QUOTA: "quota", _DENIED: "credentials"}


class _Details(NamedTuple):
    http: int
    status: str
    reason: str
    message: str
    request: str

    @property
    def code(self) -> str:
        return self.reason or self.status or (str(self.http) if self.http else "")


def translate(error: Exception) -> ScalerError | None:
    """Return the error for an exception of Google's libraries; None for any other."""
    if isinstance(error, auth.GoogleAuthError):
        return _of_credentials(error)
    if isinstance(error, requests.RequestException):
        return _of_connection(error)
    if isinstance(error, api.GoogleAPICallError):
        return _of_response(error)
    if isinstance(error, api.GoogleAPIError):
        return CloudError(str(error))
    if isinstance(error, ValidationError):
        return AmbiguousError(f"Google's response is invalid: {error}")
    return None


def cause_of(texts: Iterable[str]) -> Cause:
    """Return the cause of an operation that failed with the errors ``texts``."""
    text = " ".join(texts)
    return next((cause for pattern, cause in _CAUSES.items() if pattern.search(text)), "cloud")


def duplicate_taint(error: CloudError) -> str:
    """Return the key of the taint that GKE has refused as a duplicate; "" for any other error."""
    found = _DUPLICATE_TAINT.search(error.message)
    return found[1] if found else ""


def _of_credentials(error: auth.GoogleAuthError) -> ScalerError:
    if isinstance(error, auth.TransportError):
        return UnreachableError(f"cannot get a token: {error}", hint=CHAIN)
    return CredentialsError(f"no credentials for Google: {error}", hint=CHAIN, code=type(error).__name__)


def _of_connection(error: requests.RequestException) -> ScalerError:
    message = str(error)
    if isinstance(error, requests.exceptions.SSLError):
        never_sent = bool(_TLS.search(message))
    elif isinstance(error, requests.ConnectTimeout | requests.exceptions.ProxyError):
        never_sent = True
    else:
        # urllib3 reports a refused connection and an unknown name as MaxRetryError, a reset as ProtocolError.
        reason = getattr(error.args[0], "reason", None) if error.args else None
        never_sent = type(reason).__name__ in {"NewConnectionError", "NameResolutionError", "ConnectTimeoutError"}
    if never_sent:
        return UnreachableError(f"Google does not answer: {message}", hint="check endpoints, proxy and CAs")
    return AmbiguousError(f"the connection to Google broke: {message}")


def _of_response(error: api.GoogleAPICallError) -> ScalerError:
    details = _details_of(error)
    if _PLUGIN in details.message:
        return CredentialsError(f"no token for Google: {details.message}", hint=CHAIN, code=details.code)
    if _is_grpc(error) and isinstance(error, api.ServerError | api.Cancelled):
        # gRPC itself has set this status, since there was no response.
        if _NEVER_SENT.search(details.message):
            return UnreachableError(f"GKE does not answer: {details.message}", hint="check endpoints, proxy and CAs")
        if _BROKEN.search(details.message) or isinstance(error, api.GatewayTimeout | api.Cancelled):
            return AmbiguousError(f"the connection to GKE broke: {details.message}", code=details.code)
    kind = _kind(details)
    hint = CHAIN if kind is CredentialsError else ""
    transient = kind is CloudError and details.http >= HTTPStatus.INTERNAL_SERVER_ERROR
    translated = kind(details.message, hint=hint, code=details.code, request=details.request, transient=transient)
    headers = error.response.headers if isinstance(error.response, requests.Response) else {}
    translated.retry_after = max([retry_after(headers), *map(_retry_delay, error.details or ())])
    return translated


def _retry_delay(detail: object) -> float:
    """Return the seconds in a RetryInfo, which is a message over gRPC and JSON over REST; 0 for any other detail."""
    if isinstance(detail, Mapping):
        found = _DURATION.fullmatch(str(detail.get("retryDelay", "")))
        return float(found[1]) if found else 0.0
    delay = getattr(detail, "retry_delay", None)
    return float(delay.ToTimedelta().total_seconds()) if delay else 0.0


def _kind(details: _Details) -> type[CloudError]:
    text = f"{details.reason} {details.message}"
    for pattern, kind in _KINDS.items():
        if pattern.search(text):
            return kind
    if details.http in {HTTPStatus.CONFLICT, HTTPStatus.PRECONDITION_FAILED} and "exists" not in text.lower():
        return ConflictError
    if details.http in {HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN}:
        return CredentialsError
    return ThrottledError if details.http == HTTPStatus.TOO_MANY_REQUESTS else CloudError


def _is_grpc(error: api.GoogleAPICallError) -> bool:
    return error.grpc_status_code is not None and not isinstance(error.response, requests.Response)


def _details_of(error: api.GoogleAPICallError) -> _Details:
    """Return the details of an error, from gRPC or from REST."""
    status = ""
    message = str(error.message)
    reason = str(error.reason or "")
    if error.grpc_status_code is not None:
        status = str(error.grpc_status_code.name)
    if isinstance(error.response, requests.Response):
        body = _error_in(error.response)
        status = str(body.get("status") or status)
        message = str(body.get("message") or message)
        errors = body.get("errors") or [{}]
        reason = reason or str(errors[0].get("reason") or "")
    return _Details(int(error.code or 0), status, reason, message, _request(error.details))


def _error_in(response: requests.Response) -> Mapping[str, Any]:
    try:
        parsed = response.json()
    except ValueError:
        return {}
    body = parsed.get("error") if isinstance(parsed, dict) else None
    return body if isinstance(body, dict) else {}


def _request(details: Iterable[Any]) -> str:
    """Return the ID of the request; empty if the response has no RequestInfo."""
    for detail in details or ():
        as_json = isinstance(detail, Mapping)
        found = detail.get("requestId", "") if as_json else getattr(detail, "request_id", "")
        if found:
            return str(found)
    return ""
