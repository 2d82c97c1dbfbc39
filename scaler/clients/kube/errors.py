"""The errors of the Kubernetes API, by HTTP status and reason."""

from __future__ import annotations

import json
from contextlib import suppress
from http import HTTPStatus
from typing import TYPE_CHECKING, Any

from scaler.errors import CredentialsError, PreflightError, ScalerError, UnreachableError

if TYPE_CHECKING:
    from collections.abc import Callable

# The API server reports these as internal errors, with no reason or cause that tells them apart.
_NO_ETCD = ("etcdserver: request timed out", "etcdserver: no leader", "etcdserver: leader changed")
_WEBHOOK = "failed calling webhook"
_DENIED = "denied the request"
_NO_CERTIFICATE = "tls: internal error"
_ETCD_FULL = "database space exceeded"


class KubeError(ScalerError):
    """The API server refused a request.

    ``status`` is the HTTP status; ``reason``, ``causes`` and ``detail``, its message, are from the server's Status.
    If it was ``repeated``, the server may have carried out an earlier attempt, whose response was lost.
    """

    kind = "kube"
    status = 0
    reason = ""
    causes: tuple[str, ...] = ()
    repeated = False

    def __init__(self, message: str, *, hint: str = "") -> None:
        super().__init__(message, hint=hint)
        self.detail = message


class NotFoundError(KubeError):
    """The object does not exist."""


class UnknownResourceError(KubeError):
    """The API server does not have the resource, for example because its CRD is not installed."""


class AlreadyExistsError(KubeError):
    """An object with this name exists."""


class ObjectChangedError(KubeError):
    """The object no longer has the UID or the version that the request names."""


class ForbiddenError(KubeError):
    """Authorization or admission denies the request."""


class InvalidError(KubeError):
    """The object is not valid."""


class TooManyRequestsError(KubeError):
    """The API server throttles the request, or a PodDisruptionBudget forbids an eviction; nothing was changed."""


class WebhookError(KubeError):
    """The API server gets no answer from an admission webhook."""


class ServerFaultError(KubeError):
    """The API server fails at a request, whatever the object is like."""


class EtcdFullError(ServerFaultError):
    """etcd has the alarm NOSPACE, and takes no writes."""


class NotReadyError(KubeError):
    """The API server answers, and its checks ``failed`` fail."""

    def __init__(self, failed: tuple[str, ...]) -> None:
        super().__init__(f"/readyz: {', '.join(failed)} failed")
        self.failed = failed


class CommandError(KubeError):
    """A command in a pod ended with a status other than 0."""

    def __init__(self, status_of_command: int, stderr: str) -> None:
        super().__init__(f"{stderr.strip()}\ncommand terminated with exit code {status_of_command}".strip())
        self.status_of_command = status_of_command


class UnauthorizedError(KubeError):
    """The API server rejects the credentials: they have expired, or belong to another cluster."""


class ExpiredError(UnauthorizedError):
    """The administrator's client certificate has expired."""

    kind = PreflightError.kind
    exit_code = PreflightError.exit_code


class PluginError(UnauthorizedError):
    """The kubeconfig's credential plugin returned no credentials."""

    kind = CredentialsError.kind
    exit_code = CredentialsError.exit_code


class SilentServerError(UnreachableError):
    """The API server does not answer, for the reason ``why``."""

    summary = "the API server does not answer"

    def __init__(self, why: str) -> None:
        super().__init__(f"{self.summary}: {why}", hint="check the load balancer and the masters")
        self.why = why


class NoAnswerError(SilentServerError):
    """A request timed out, which says nothing about the server's health."""


class TunnelError(NoAnswerError):
    """The SSH tunnel is down. The server may be running, so no guard may count it as down."""

    summary = "the SSH tunnel to the API server does not work"
    # Whether a repeated request would get the same error.
    is_final = False

    def __init__(self, why: str, hint: str = "") -> None:
        super().__init__(why)
        self.hint = hint or "check SSH to the masters and to their jump host"


class TunnelForbiddenError(TunnelError):
    """Each sshd that could forward a connection to the server forbids that."""

    is_final = True


_BY_STATUS: dict[int, type[KubeError]] = {
    HTTPStatus.UNAUTHORIZED: UnauthorizedError,
    HTTPStatus.FORBIDDEN: ForbiddenError,
    HTTPStatus.NOT_FOUND: NotFoundError,
    HTTPStatus.CONFLICT: ObjectChangedError,
    HTTPStatus.UNPROCESSABLE_ENTITY: InvalidError,
    HTTPStatus.TOO_MANY_REQUESTS: TooManyRequestsError,
}
_HINTS: dict[type[KubeError], str] = {
    UnauthorizedError: "see whether the client certificate in admin_kubeconfig has expired",
    WebhookError: "see whether the webhook's pods run, and its Service has endpoints",
    ServerFaultError: "the API server has an internal error; find the cause: scaler status",
    EtcdFullError: "scaler defrag",
}
_MANAGED_HINTS = _HINTS | {EtcdFullError: "ask the cloud provider, which runs etcd, to free space in it"}


def lacks_serving_certificate(error: ScalerError | None) -> bool:
    """Return whether a request to a kubelet failed with the TLS alert of a kubelet that has no certificate."""
    return error is not None and _NO_CERTIFICATE in error.message


def is_port_closed(error: ScalerError | None) -> bool:
    """Return whether a request to a kubelet failed because nothing accepts connections on its port."""
    return error is not None and "connect: connection refused" in error.message


def is_kubelet_down(error: ScalerError | None) -> bool:
    """Return whether a request to a kubelet failed because it got no response, and not for lack of a right."""
    is_answer = isinstance(error, ForbiddenError | UnauthorizedError) or lacks_serving_certificate(error)
    return error is not None and not is_answer


def is_denial(error: ScalerError | None) -> bool:
    """Return whether authorization or admission has denied a request; a webhook may choose any status code."""
    return isinstance(error, ForbiddenError | InvalidError) or (
        isinstance(error, KubeError) and _DENIED in error.detail
    )


def dry_run_denial(request: Callable[[], object]) -> str:
    """Send a ``request`` that is a dry run; return why authorization or admission denies it, or an empty string."""
    try:
        request()
    except KubeError as e:
        # Other errors say nothing about the real request: a webhook need not support dry runs, for example.
        if is_denial(e) or isinstance(e, WebhookError):
            return e.detail
    return ""


def from_response(
    action: str, code: int, body: str, *, from_kubelet: bool = False, managed: bool = False
) -> ScalerError:
    """Return the error for a response; with ``from_kubelet``, the API server only passes the request on.

    ``managed`` means that a cloud provider runs the control plane.
    """
    status: dict[str, Any] = {}
    with suppress(ValueError, TypeError, KeyError):
        status = parsed if (parsed := json.loads(body))["kind"] == "Status" else {}
    detail = status.get("message") or body.strip() or f"HTTP status {code}"
    reason, details = status.get("reason", ""), status.get("details") or {}
    kind = _BY_STATUS.get(code, KubeError)
    if _ETCD_FULL in detail:
        kind, detail = EtcdFullError, f"etcd is full and takes no writes ({detail})"
    elif code >= HTTPStatus.INTERNAL_SERVER_ERROR:
        if any(sign in detail for sign in _NO_ETCD):
            # It is unknown whether a write was done, so this is no refusal.
            return UnreachableError(
                f"the API server has no answer from etcd: {detail}",
                hint="more than half of etcd's voting members must run and reach each other; see: scaler status",
            )
        if _WEBHOOK in detail:
            kind = WebhookError
        elif code == HTTPStatus.GATEWAY_TIMEOUT or reason == "ServerTimeout":
            return NoAnswerError(" ".join(detail.split()))
        elif code in {HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE} and not (from_kubelet and status):
            return SilentServerError(" ".join(detail.split()))
        elif not from_kubelet and _DENIED not in detail:
            kind = ServerFaultError
    elif reason == "AlreadyExists":
        kind = AlreadyExistsError
    elif kind is NotFoundError and not (details.get("name") or from_kubelet):
        kind = UnknownResourceError
    hints = _MANAGED_HINTS if managed else _HINTS
    error = kind(f"{action}: {detail}", hint=hints.get(kind, ""))
    error.status, error.reason, error.detail = code, reason, detail
    error.causes = tuple(cause.get("reason", "") for cause in details.get("causes") or ())
    return error
