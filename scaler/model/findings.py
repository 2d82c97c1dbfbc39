"""A problem and its fix. Its kind alone decides what follows, alike for people, ``--yes`` and jobs."""

from __future__ import annotations

from dataclasses import asdict, dataclass, replace
from enum import StrEnum
from typing import TYPE_CHECKING, Self

from scaler.errors import PreflightError, ScalerError
from scaler.model.summaries import by_host, without_name

if TYPE_CHECKING:
    from collections.abc import Iterable


class FindingKind(StrEnum):
    """What follows from a finding."""

    # The change would lose data, leak a secret or leave access open: it is refused.
    loss = "loss"
    # Something that was requested is not done, or not verified: the exit code is not 0.
    unmet = "unmet"
    # Someone must act later: it is printed last, and a job notifies.
    action = "action"
    # It only explains: it is shown with --verbose, and in JSON.
    note = "note"

    @property
    def label(self) -> str:
        """Return the word before such a finding in text for people."""
        return {"loss": "refused", "unmet": "not done", "action": "later", "note": "note"}[self]


@dataclass(frozen=True)
class Finding:
    """A problem of ``subject``, which is a host, a pool or a file, or else of the whole cluster.

    ``cause`` names the problem for programs, like ``hook-failed``; it is the same for every subject and on every day.
    ``message`` says what is wrong, and ``fix`` is one next step. Only ``option`` accepts a loss.
    """

    kind: FindingKind
    cause: str
    message: str
    fix: str = ""
    subject: str = ""
    option: str = ""
    is_impact: bool = False

    @classmethod
    def loss(cls, cause: str, message: str, *, fix: str = "", subject: str = "", option: str = "") -> Self:
        """Return a reason to refuse a change: it would lose data, leak a secret or leave access open."""
        return cls(FindingKind.loss, cause, message, fix, subject, option)

    @classmethod
    def unmet(cls, cause: str, message: str, *, fix: str = "", subject: str = "") -> Self:
        """Return a part of the request that is not done, or not verified."""
        return cls(FindingKind.unmet, cause, message, fix, subject)

    @classmethod
    def action(cls, cause: str, message: str, *, fix: str, subject: str = "") -> Self:
        """Return one thing that someone must do later."""
        return cls(FindingKind.action, cause, message, fix, subject)

    @classmethod
    def note(cls, cause: str, message: str, *, subject: str = "") -> Self:
        """Return an explanation, on which nobody has to act."""
        return cls(FindingKind.note, cause, message, subject=subject)

    @classmethod
    def impact(cls, cause: str, message: str, *, subject: str = "") -> Self:
        """Return a note that is part of a plan: what applications will notice, or a loss that an option accepts."""
        return cls(FindingKind.note, cause, message, subject=subject, is_impact=True)

    def about(self, subject: str) -> Self:
        """Return the same finding for ``subject``."""
        return replace(self, subject=subject)

    @property
    def problem(self) -> str:
        """Return the subject and the message."""
        if not self.subject:
            return self.message
        return f"{self.subject}: {without_name(self.subject, self.message)}"

    @property
    def next_step(self) -> str:
        """Return the fix, and the option that accepts the loss."""
        consent = f"to accept this, use {self.option}" if self.option else ""
        return _joined([self.fix, consent])

    @property
    def advice(self) -> str:
        """Return the message and the next step, for a place that names the subject already."""
        return _joined([without_name(self.subject, self.message), self.next_step])

    @property
    def is_for_later(self) -> bool:
        """Return whether JSON results have it in ``later``, under its subject; ``warnings`` has all others."""
        return bool(self.subject) and self.kind is not FindingKind.note

    def __str__(self) -> str:
        """Return the whole finding as one text."""
        return _joined([self.problem, self.next_step])

    def to_json(self) -> dict[str, str | bool]:
        """Return the finding as programs get it."""
        return asdict(self)


def of_kind(findings: Iterable[Finding], *kinds: FindingKind) -> list[Finding]:
    """Return those of ``findings`` that have one of ``kinds``, each once."""
    return [each for each in dict.fromkeys(findings) if each.kind in kinds]


def later_of(findings: Iterable[Finding]) -> dict[str, str]:
    """Return the work that is left for later, by subject."""
    later: dict[str, str] = {}
    for each in dict.fromkeys(findings):
        if each.is_for_later:
            later[each.subject] = _joined([later.get(each.subject, ""), each.advice])
    return later


def warnings_of(findings: Iterable[Finding]) -> list[str]:
    """Return the text of each finding that ``later_of`` leaves out."""
    return [str(each) for each in dict.fromkeys(findings) if not each.is_for_later]


def as_error(findings: Iterable[Finding], error_class: type[ScalerError]) -> ScalerError:
    """Return one error with a line for each of ``findings``, and their next steps as its hint."""
    unique = list(dict.fromkeys(findings))
    lines = by_host((each.subject, each.problem) for each in unique)
    error = error_class(lines, hint=_joined(dict.fromkeys(each.next_step for each in unique)))
    error.findings = tuple(unique)
    return error


def refuse(findings: Iterable[Finding]) -> None:
    """Raise PreflightError if there are ``findings``; the caller has changed nothing yet."""
    if reasons := list(findings):
        error = as_error(reasons, PreflightError)
        error.hint = _joined([error.hint, "nothing was changed"])
        raise error


def _joined(clauses: Iterable[str]) -> str:
    return "; ".join(filter(None, clauses))
