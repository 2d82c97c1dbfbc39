"""Translate botocore's exceptions, and AWS error codes in responses that are not exceptions."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from botocore import exceptions as boto

from scaler.cloud import retry
from scaler.errors import (
    AmbiguousError,
    CapacityError,
    CloudError,
    ConflictError,
    CredentialsError,
    InputError,
    QuotaError,
    ScalerError,
    ThrottledError,
    UnreachableError,
)
from scaler.extras import install_command

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.model.pools import Cause

CHAIN = (
    "AWS' own chain is read: AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, web identity, the profile (AWS_PROFILE or"
    " 'profile' of the inventory), the container's role, the instance's role"
)
_TOO_MANY_REQUESTS, _SERVER_ERROR = 429, 500

# The first match counts: "RequestLimitExceeded" is throttling, though it ends like a quota.
_KINDS: tuple[tuple[str, type[CloudError]], ...] = (
    (r"Throttl|TooManyRequests|RequestLimitExceeded|RateExceeded|RateLimitExceeded|SlowDown", ThrottledError),
    (
        (
            r"AccessDenied|Unauthorized|UnrecognizedClient|InvalidClientTokenId|ExpiredToken|AuthFailure|OptInRequired"
            r"|SignatureDoesNotMatch|InvalidSignature|IncompleteSignature|MissingAuthenticationToken"
        ),
        CredentialsError,
    ),
    (r"Insufficient\w*Capacity|UnfulfillableCapacity", CapacityError),
    (r"LimitExceeded|QuotaExceeded|InsufficientFreeAddresses|MaxSpotInstanceCountExceeded|IpNotAvailable", QuotaError),
    (r"ResourceInUse|ResourceContention|ScalingActivityInProgress|ConfigurationConflict", ConflictError),
)
# Texts in the message of a scaling activity that has no code, and the code for each.
_WORDS = (
    (r"do not have sufficient .* capacity|no Spot capacity available", "InsufficientInstanceCapacity"),
    (r"Unable to fulfill capacity", "UnfulfillableCapacity"),
    (r"[Mm]ax spot instance count exceeded", "MaxSpotInstanceCountExceeded"),
    (r"not have enough free addresses", "InsufficientFreeAddressesInSubnet"),
    (r"vCPU (capacity|limit)", "VcpuLimitExceeded"),
    (r"not authorized", "UnauthorizedOperation"),
)
_CODED = re.compile(r"(?:^|[.:] )([A-Z][A-Za-z]+(?:\.[A-Z][A-Za-z]+)*) - ")


def code_in(message: str) -> str:
    """Return the EC2 error code in a scaling activity's message; "" if it has none that is known."""
    match = _CODED.search(message)
    if match:
        return match[1]
    return next((code for words, code in _WORDS if re.search(words, message)), "")


def cause_of(code: str) -> Cause:
    """Return the cause for the error code of a scaling activity, an update or a health issue."""
    return retry.cause_of(_kind(code))


def is_missing(error: CloudError) -> bool:
    """Return whether the error means that a nodegroup does not exist; a missing cluster is another error."""
    return error.code == "ResourceNotFoundException" and "No cluster" not in error.message


def translate(error: Exception) -> ScalerError | None:
    """Return the error for an exception of boto3; None if it is not from boto3."""
    if isinstance(error, boto.ClientError):
        return _of_response(error)
    if isinstance(error, _WITHOUT_CREDENTIALS):
        return CredentialsError(f"AWS: {error}", hint=_credentials_hint(error))
    if isinstance(error, _NEVER_SENT):
        return UnreachableError(f"AWS: {error}")
    if isinstance(error, boto.HTTPClientError | boto.IncompleteReadError):
        # This includes errors of urllib3 without a class of their own: the request may have been sent before.
        return AmbiguousError(f"AWS: {error}", hint="check the result before you repeat it")
    if isinstance(error, boto.ParamValidationError | boto.NoRegionError | boto.InvalidRegionError):
        return InputError(f"AWS: {error}")
    return CloudError(f"AWS: {error}") if isinstance(error, boto.BotoCoreError) else None


_WITHOUT_CREDENTIALS = (
    boto.NoCredentialsError,
    boto.PartialCredentialsError,
    boto.CredentialRetrievalError,
    boto.ProfileNotFound,
    boto.ConfigParseError,
    boto.SSOError,
    boto.LoginError,
    boto.MissingDependencyException,
    boto.TokenRetrievalError,
    boto.MetadataRetrievalError,
)
_NEVER_SENT = (boto.EndpointConnectionError, boto.ConnectTimeoutError, boto.SSLError, boto.ProxyConnectionError)


def _credentials_hint(error: Exception) -> str:
    if isinstance(error, boto.MissingDependencyException):
        return install_command("eks")
    return "run aws login for the profile again" if isinstance(error, boto.LoginError) else CHAIN


def _of_response(error: boto.ClientError) -> CloudError:
    fields: Mapping[str, Any] = error.response.get("Error", {})
    metadata: Mapping[str, Any] = error.response.get("ResponseMetadata", {})
    status = int(metadata.get("HTTPStatusCode", 0))
    code = str(fields.get("Code", ""))
    request = str(metadata.get("RequestId", ""))
    kind = _kind(code, status)
    hint = CHAIN if kind is CredentialsError else ""
    # ResourceContention is a conflict with status 500. The request was refused; after any other 5xx its result is
    # unknown.
    transient = kind is CloudError and (status >= _SERVER_ERROR or code == "ResourcePropagationDelayException")
    message = f"{error.operation_name}: {fields.get('Message') or fields.get('message') or 'no message'}"
    translated = kind(message, hint=hint, code=code, request=request, transient=transient)
    translated.retry_after = retry.retry_after(metadata.get("HTTPHeaders", {}))
    return translated


def _kind(code: str, status: int = 0) -> type[CloudError]:
    for pattern, kind in _KINDS:
        if re.search(pattern, code):
            return kind
    by_status = {401: CredentialsError, 403: CredentialsError, 409: ConflictError, _TOO_MANY_REQUESTS: ThrottledError}
    return by_status.get(status, CloudError)
