"""The errors of scaler, as a class tree. Each branch has one exit code.

======  ===================  ==========================================================================
code    class                meaning
======  ===================  ==========================================================================
0       (none)               success, or nothing to do
1       ScalerError          an internal error, or a failure that no other code describes
2       PartialError         some hosts succeeded, some failed; the changes on those that succeeded stay
3       InputError           a wrong option, argument, inventory or file; nothing was changed
4       PreflightError       a host or the cluster fails preflight; nothing was changed
5       GuardError           the change itself is unsafe (quorum, last master); nothing was changed
6       LockedError          another run is changing this cluster
7       UnreachableError     a host, the API server or a mirror does not answer
8       IntegrityError       a binary or a file does not match its digest
9       StepError            a step failed and its changes were rolled back
10      AbortedError         the operator declined the confirmation, or interrupted the run
11      LabError             the lab on this machine could not be created, used or deleted
13      CloudError           a cloud returned an error that no other code describes
14      CredentialsError     a cloud does not accept the credentials, or they lack a permission
15      ConflictError        the pool is being changed, or was changed since it was read; try again later
16      QuotaError           a limit of the account, the cluster or the pool at the cloud is reached
17      CapacityError        the cloud has insufficient capacity for this machine type and zone
18      ThrottledError       the cloud still throttled the requests after several retries
19      AmbiguousError       the response to a request was lost: it is unknown whether the cloud did it
20      NotOfferedError      the cloud does not support this
21      StillGoingError      the cloud did not finish in time and continues; a resumed run waits for it
30      BusyError            a job did not get the cluster's lock in time, or is running already
31      NotNowError          a job must not run now: outside its window, or it already ran at this time (clock set back)
32      DiffersError         apply --check: the cluster differs from its inventory, or a host could not be compared
======  ===================  ==========================================================================

The command-line parser also ends with 2, for an unknown option. Scripts that have to distinguish the two read
``--output json``.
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
    """The base of all errors: ``message`` says what failed, where and why, ``hint`` what to do next.

    ``retry_after`` are the seconds for which a server accepts no repetition of the request.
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
    """Some hosts succeeded and some failed."""

    exit_code = 2
    kind = "partial"


class UnmetError(PartialError):
    """No step has failed, but a part of the request is not done or not verified; there is nothing to roll back."""

    kind = "unmet"


class InputError(ScalerError):
    """An option, an argument or a file is wrong; nothing was changed."""

    exit_code = 3
    kind = "input"


def all_mistakes(errors: Iterable[ScalerError]) -> InputError:
    """Return one error with the messages and the hints of all ``errors``."""
    errors = tuple(errors)
    lines = dict.fromkeys(line for each in errors for line in each.message.splitlines())
    return InputError("\n".join(lines), hint="; ".join(dict.fromkeys(each.hint for each in errors if each.hint)))


class PreflightError(ScalerError):
    """A host or the cluster fails preflight; nothing was changed."""

    exit_code = 4
    kind = "preflight"


class GuardError(ScalerError):
    """The change itself is unsafe; nothing was changed."""

    exit_code = 5
    kind = "guard"


class PlanChangedError(GuardError):
    """The plan does not have the digest of --expect; nothing was changed."""

    kind = "plan-changed"


class LockedError(ScalerError):
    """Another run is changing this cluster."""

    exit_code = 6
    kind = "locked"


class UnreachableError(ScalerError):
    """A host, the API server or a mirror does not answer."""

    exit_code = 7
    kind = "unreachable"
    # Whether a jump host or ProxyCommand has failed, and not the host behind it.
    is_jump_fault = False


class IntegrityError(ScalerError):
    """A binary or a file does not match its digest."""

    exit_code = 8
    kind = "integrity"


class StepError(ScalerError):
    """A step failed; the changes on the named hosts were rolled back, or the message says what is left."""

    exit_code = 9
    kind = "step"


class AbortedError(ScalerError):
    """The operator declined the confirmation, or interrupted the run."""

    exit_code = 10
    kind = "aborted"


class CloudError(ScalerError):
    """A cloud returned an error; the message ends with the cloud's error code and the request ID.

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
    """The cloud does not accept the credentials, or they lack a permission."""

    exit_code = 14
    kind = "credentials"


class ConflictError(CloudError):
    """The pool is being changed, or was changed since it was read."""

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
    """The cloud throttles the requests; nothing was done."""

    exit_code = 18
    kind = "throttled"


class AmbiguousError(CloudError):
    """The response to a request was lost: it is unknown whether the cloud did it."""

    exit_code = 19
    kind = "ambiguous"


class NotOfferedError(CloudError):
    """The cloud does not support this."""

    exit_code = 20
    kind = "not-offered"


class StillGoingError(CloudError):
    """The cloud did not finish in time, and continues."""

    exit_code = 21
    kind = "still-going"


class BusyError(ScalerError):
    """A job did not get the cluster's lock in time, or is running already."""

    exit_code = 30
    kind = "busy"


class NotNowError(ScalerError):
    """A job must not run now."""

    exit_code = 31
    kind = "not-now"


class DiffersError(ScalerError):
    """The cluster differs from its inventory, or a host could not be compared."""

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
