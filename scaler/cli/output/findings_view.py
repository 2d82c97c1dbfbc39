"""Turn findings into lines for people, one finding a line."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.model.findings import FindingKind, of_kind
from scaler.model.summaries import by_host, host_list, shown

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from scaler.model.findings import Finding

# What someone must do comes last.
_ORDER = (FindingKind.note, FindingKind.loss, FindingKind.unmet, FindingKind.action)


def lines(findings: Sequence[Finding], *, verbose: bool) -> Iterator[str]:
    """Yield the lines of ``findings``; those of notes only if ``verbose``."""
    for kind in _ORDER:
        if verbose or kind is not FindingKind.note:
            yield from _folded(of_kind(findings, kind), f"{kind.label}: ", verbose=verbose)


def impact(findings: Iterable[Finding], *, verbose: bool) -> list[str]:
    """Return the lines for a plan's section "Impact"."""
    return _folded([each for each in dict.fromkeys(findings) if each.is_impact], "", verbose=verbose)


def _folded(findings: Iterable[Finding], label: str, *, verbose: bool) -> list[str]:
    """Return a line for each finding; equal ones share a line, and without ``verbose`` also many similar ones."""
    subjects_by_advice: dict[str, list[str]] = {}
    for each in findings:
        subjects_by_advice.setdefault(each.advice, []).append(each.subject)
    messages = []
    for advice, subjects in subjects_by_advice.items():
        names = shown(host_list(filter(None, subjects)), verbose=verbose)
        text = f"{names}: {advice}" if names else advice
        messages.append((names, label + text))
    return shown(by_host(messages), verbose=verbose).splitlines()
