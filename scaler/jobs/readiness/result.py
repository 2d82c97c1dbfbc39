"""The result of checking whether jobs can run at their times: a finding that is unmet makes a job fail."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Literal

from scaler.errors import PreflightError
from scaler.model.findings import Finding, FindingKind, as_error

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from scaler.errors import ScalerError

# The user has no permission for a file that exists.
PERMISSION = "permission"
# The user cannot create a directory; an installation in systemd does that.
NEW_DIRECTORY = "new-directory"
# The cloud, the API or the hosts do not answer.
CONNECTION = "connection"
NOT_CHECKED = "not-checked"
# These checks have the same result for every user.
ABOUT_JOBS = frozenset({"sizes", "hosts", "no-unfinished"})
_ABOUT_TIME = frozenset({"enabled", "window", "skip-dates"})


@dataclass(frozen=True)
class Passed:
    """A check that has found nothing; ``cause`` is that of its finding otherwise."""

    cause: str
    message: str


JobCheck = Finding | Passed


def result_of(check: JobCheck) -> Literal["ok", "warning", "skipped", "refused"]:
    """Return what ``check`` would do to a run."""
    if isinstance(check, Passed):
        return "ok"
    if check.kind is FindingKind.unmet:
        return "refused"
    return "skipped" if check.cause in _ABOUT_TIME else "warning"


def to_json(check: JobCheck) -> dict[str, str]:
    """Return ``check`` for programs; its name is written like a key of ``jobs.yaml``."""
    hint = check.fix if isinstance(check, Finding) else ""
    return {"check": check.cause.replace("-", "_"), "result": result_of(check), "message": check.message, "hint": hint}


def from_json(fields: Mapping[str, str]) -> JobCheck:
    """Return a check in the output of ``scaler job check``."""
    cause = fields["check"].replace("_", "-")
    if fields["result"] == "ok":
        return Passed(cause, fields["message"])
    kind = FindingKind.unmet if fields["result"] == "refused" else FindingKind.action
    return Finding(FindingKind.note if cause == NOT_CHECKED else kind, cause, fields["message"], fields["hint"])


def as_action(check: JobCheck) -> JobCheck:
    """Return ``check`` so that it does not stop the command."""
    if isinstance(check, Finding) and check.kind is FindingKind.unmet:
        return replace(check, kind=FindingKind.action)
    return check


def not_checked(what: str, how: str = "") -> Finding:
    """Return the note that ``what`` is unknown, and ``how`` to check it."""
    return replace(Finding.note("not-checked", f"not checked: {what}"), fix=how)


def not_reached(what: str, error: ScalerError) -> Finding:
    """Return that ``what`` is unknown because of an outage."""
    fix = error.hint or "repeat the checks: scaler job check"
    return Finding.action("connection", f"not checked: {what}: {error.message}", fix=fix)


def findings_of(checks: Iterable[JobCheck], *kinds: FindingKind) -> list[Finding]:
    """Return those of ``checks`` that are findings of one of ``kinds``."""
    return [check for check in checks if isinstance(check, Finding) and check.kind in kinds]


def error_of(checks: Iterable[JobCheck]) -> ScalerError | None:
    """Return one error for all checks that would make a job fail; None if there is none."""
    failed = findings_of(checks, FindingKind.unmet)
    return as_error(failed, PreflightError) if failed else None
