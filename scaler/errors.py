"""The errors of scaler, as a class tree. Each branch has one exit code.

The manual shows the first line of the docstring of each class that has a ``kind`` of its own.
"""

from __future__ import annotations

import errno
import re
from typing import TYPE_CHECKING, Any, ClassVar

if TYPE_CHECKING:
    from collections.abc import Iterable

UNREACHABLE_HINT = "check power, address, port and sshd"
NOT_WRITABLE_ERRNOS = {errno.EACCES, errno.EPERM, errno.EROFS, errno.ENOSPC, errno.EDQUOT}
# Callers put a host's name before its error, which may begin with that name itself.
_REPEATED_NAME = re.compile(r"(?m)^([\w.-]+): (?=\1(?:: | \(\S+@))")


class ScalerError(Exception):
    """An internal error has occurred, or a failure that no other code describes.

    ``message`` says what failed, where and why, ``hint`` what to do next. ``retry_after`` are the seconds for which a
    server accepts no repetition of the request.
    """

    exit_code: ClassVar[int] = 1
    kind: ClassVar[str] = "error"
    retry_after = 0.0
    # Values of ``model.findings``: those that the error is made of, and those of the run that it has ended.
    findings: tuple[Any, ...] = ()
    earlier_findings: tuple[Any, ...] = ()

    def __init__(self, message: str, *, hint: str = "") -> None:
        # Any other message keeps its type, which may have a summary.
        if _REPEATED_NAME.search(message):
            message = _REPEATED_NAME.sub("", message)
        super().__init__(message)
        self.message = message
        self.hint = hint

    def recast(self, error_class: type[ScalerError]) -> ScalerError:
        """Return the same error with the exit code of ``error_class``."""
        error = error_class(self.message, hint=self.hint)
        error.findings = self.findings
        error.earlier_findings = self.earlier_findings
        return error

    @property
    def with_hint(self) -> str:
        """Return the message and the hint as one text."""
        return f"{self.message} ({self.hint})" if self.hint else self.message


class FileError(ScalerError):
    """A file of this machine cannot be written or deleted."""

    @classmethod
    def of(cls, cause: OSError) -> FileError:
        """Return the error that names the file of ``cause``."""
        return cls(
            f"{cause.filename}: {cause.strerror}" if cause.filename else str(cause),
            hint="check its permissions and the free space, then run the same command again",
        )


class PartialError(ScalerError):
    """Some hosts failed; the changes on the hosts that succeeded stay."""

    exit_code = 2
    kind = "partial"


class UnmetError(PartialError):
    """No step failed, but a part of the request is not done or not verified; nothing is rolled back."""

    kind = "unmet"


class InputError(ScalerError):
    """An option, an argument, the inventory or another file is wrong."""

    exit_code = 3
    kind = "input"


def all_mistakes(errors: Iterable[ScalerError]) -> InputError:
    """Return one error with the messages and the hints of all ``errors``."""
    errors = tuple(errors)
    lines = dict.fromkeys(line for each in errors for line in each.message.splitlines())
    return InputError("\n".join(lines), hint="; ".join(dict.fromkeys(each.hint for each in errors if each.hint)))


class PreflightError(ScalerError):
    """A host or the cluster fails a check."""

    exit_code = 4
    kind = "preflight"


class GuardError(ScalerError):
    """The change itself is unsafe, for example for the quorum of etcd."""

    exit_code = 5
    kind = "guard"


class PlanChangedError(GuardError):
    """The plan does not have the digest of --expect; nothing was changed."""

    kind = "plan-changed"


class LockedError(ScalerError):
    """Another run is changing this cluster; a run that loses the Lease stops, and rolls nothing back."""

    exit_code = 6
    kind = "locked"


class UnreachableError(ScalerError):
    """A host, the API server or a mirror does not answer."""

    exit_code = 7
    kind = "unreachable"
    # Whether a jump host or ProxyCommand has failed, and not the host behind it.
    is_jump_fault = False


class IntegrityError(ScalerError):
    """A binary, an archive or a snapshot is damaged or has the wrong digest, or a host has the wrong fingerprint."""

    exit_code = 8
    kind = "integrity"


class StepError(ScalerError):
    """A step failed, and no host succeeded; the message says what was not rolled back."""

    exit_code = 9
    kind = "step"


class AbortedError(ScalerError):
    """The confirmation was declined, or the run was interrupted; nothing is rolled back."""

    exit_code = 10
    kind = "aborted"


class CloudError(ScalerError):
    """A cloud returned an error that no other code describes; the message has its error code and request ID.

    ``transient`` means that the same request may succeed soon, as after an HTTP status 5xx.
    """

    exit_code = 13
    kind = "cloud"

    def __init__(
        self, message: str, *, hint: str = "", code: str = "", request: str = "", transient: bool = False
    ) -> None:
        text = ", ".join(filter(None, [code, f"request {request}" if request else ""]))
        super().__init__(f"{message} ({text})" if text else message, hint=hint)
        self.code = code
        self.request = request
        self.transient = transient


class CredentialsError(CloudError):
    """The cloud rejects the credentials, they lack a permission, or the kubeconfig's credential plugin failed."""

    exit_code = 14
    kind = "credentials"


class ConflictError(CloudError):
    """The pool is being changed, or was changed after the plan."""

    exit_code = 15
    kind = "conflict"


class QuotaError(CloudError):
    """A limit of the account, the cluster or the pool is reached."""

    exit_code = 16
    kind = "quota"


class CapacityError(CloudError):
    """The cloud has insufficient capacity for this machine type and zone."""

    exit_code = 17
    kind = "sold-out"


class ThrottledError(CloudError):
    """The cloud still throttles a request after several attempts; that request changed nothing."""

    exit_code = 18
    kind = "throttled"


class AmbiguousError(CloudError):
    """A response was lost, and the cloud does not show the request's effect; scaler does not resend the request."""

    exit_code = 19
    kind = "ambiguous"


class NotOfferedError(CloudError):
    """The cloud does not support the request, or the command does not work on this kind of cluster."""

    exit_code = 20
    kind = "not-offered"


class StillGoingError(CloudError):
    """The cloud did not finish within wait_seconds, and continues; ``scaler runs resume`` waits for it again."""

    exit_code = 21
    kind = "still-going"


class BusyError(ScalerError):
    """A job did not get the cluster's lock in time, or is running already."""

    exit_code = 30
    kind = "busy"


class NotNowError(ScalerError):
    """A job was skipped, for example outside its window; this does not count as a failure."""

    exit_code = 31
    kind = "not-now"


class DiffersError(ScalerError):
    """``scaler apply --check`` found that the cluster differs from its inventory, or could not compare a host."""

    exit_code = 32
    kind = "differs"


class LabError(ScalerError):
    """The lab on this machine could not be created, used or deleted."""

    exit_code = 11
    kind = "lab"


def error_class(exit_code: int) -> type[ScalerError]:
    """Return the error class with ``exit_code``, ScalerError if there is none."""
    kinds = [ScalerError]
    for kind in kinds:
        kinds += kind.__subclasses__()
    # Errors of single gateways have the exit code of their base class, which comes first in the list.
    return next((kind for kind in kinds if kind.exit_code == exit_code), ScalerError)
