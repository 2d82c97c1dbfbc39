"""Print the result of ``scaler pool check``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from scaler.cli.output.console import out, paragraph
from scaler.cloud.check import AccessCheck

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.cloud.check import AccessReport, CommandAccess

_MARKS = {"ok": ("✓", ""), "warning": ("!", "yellow"), "untested": ("?", "yellow"), "failed": ("✗", "red")}
# The groups with many checks, and the words for their states and causes.
_LISTS = {"permission": "permissions in the cloud", "rbac": "RBAC"}
_WORDS = {"untested": "not tested", "permission-denied": "denied", "request-failed": "the request failed"}


def data(report: AccessReport) -> dict[str, Any]:
    """Return the result for programs."""
    return {
        "checks": [_row(each) for each in report.checks],
        "commands": [each.model_dump(mode="json") for each in report.commands],
    }


def _row(check: AccessCheck) -> dict[str, Any]:
    return {
        "group": check.group,
        "subject": check.subject,
        "state": check.state,
        "message": check.problem.message if check.problem else check.summary,
        "hint": check.problem.fix if check.problem else "",
        "needed_for": list(check.needed_for),
    }


def show(report: AccessReport) -> None:
    """Print the checks, then each command with what it still needs."""
    console = out()
    for state, text in _lines(report.checks):
        paragraph(console, f"{_MARKS[state][0]} {text}", _MARKS[state][1])
    console.print("Commands:", style="bold")
    for each in report.commands:
        state, text = _needs(each)
        paragraph(console, f"  {_MARKS[state][0]} {each.command}: {text}", _MARKS[state][1])


def _lines(checks: Sequence[AccessCheck]) -> Iterator[tuple[str, str]]:
    """Yield a line for each check, with its state; permissions with the same result share one."""
    alike: dict[AccessCheck, list[str]] = {}
    for each in checks:
        subject = _LISTS.get(each.group, each.subject)
        alike.setdefault(each._replace(subject=subject, needed_for=()), []).append(each.subject)
    for check, subjects in alike.items():
        message = _message(check)
        if check.group not in _LISTS:
            yield check.state, f"{check.subject}: {message}"
        elif check.state == "ok":
            yield check.state, f"{check.subject}: {len(subjects)} granted"
        else:
            result = _WORDS[check.problem.cause if check.problem else check.state]
            reason = f" ({message})" if message else ""
            yield check.state, f"{check.subject}, {result}{reason}: {', '.join(subjects)}"


def _message(check: AccessCheck) -> str:
    """Return what ``check`` has found; the command's error has the fix of a failure."""
    if check.problem is None:
        return check.summary
    return check.problem.advice if check.state == "warning" else check.problem.message


def _needs(command: CommandAccess) -> tuple[str, str]:
    if command.missing:
        return "failed", f"needs {', '.join(command.missing)}"
    if command.untested:
        return "untested", f"nothing is known to be missing; not tested: {', '.join(command.untested)}"
    return "ok", "has what it needs"
