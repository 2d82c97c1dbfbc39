"""Format the findings of lint by host and component: present errors first, then those of a later version."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from rich.text import Text

from scaler.cli.output.console import out
from scaler.cli.output.hints import add_cluster_option

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.lint.rules import LintFinding
    from scaler.lint.service import LintReport


def data(report: LintReport) -> dict[str, Any]:
    """Return the findings for programs."""
    return {
        "for": report.target,
        "components": [
            {"host": host, "component": c.name, "version": c.version, "running": c.running}
            for host, components in report.judged.items()
            for c in components
        ],
        "away": report.away,
        "findings": [_as_json(report, finding) for finding in report.findings],
    }


def _as_json(report: LintReport, finding: LintFinding) -> dict[str, Any]:
    return {
        "host": finding.subject,
        "component": finding.component,
        "check": finding.cause,
        "file": finding.file,
        "line": finding.line,
        "message": finding.message,
        "since": finding.since,
        "instead": finding.fix,
        "error": finding.error,
        "at": finding.at,
        "now": report.now(finding),
    }


def show(report: LintReport) -> None:
    """Print the findings to standard output."""
    console = out()
    for line in _lines(report):
        console.print(line)


def _lines(report: LintReport) -> Iterator[Text]:
    for host, components in report.judged.items():
        for component in components:
            found = [f for f in report.findings if (f.subject, f.component) == (host, component.name)]
            if found:
                yield Text(" ".join(filter(None, [host, component.name, component.version])), "bold")
            for finding in sorted(found, key=lambda f: (not report.now(f), not f.error, f.file, f.line)):
                yield from _finding(report, finding)
    for host, why in report.away.items():
        yield Text.assemble((f"{host} ", "bold"), (f"not read: {add_cluster_option(why)}", "yellow"))
    checked = sum(map(len, report.judged.values()))
    yield Text(f"{_count(checked, 'component')}, {_count(len(report.findings), 'finding')}")


def _count(number: int, what: str) -> str:
    return f"{number or 'no'} {what}{'' if number == 1 else 's'}"


def _finding(report: LintReport, finding: LintFinding) -> Iterator[Text]:
    mark, style = ("✗", "red") if finding.error else ("!", "yellow")
    when = "" if report.now(finding) else f"at {finding.at}: "
    where = f"{finding.file}:{finding.line}" if finding.line else finding.file
    yield Text.assemble((f"  {mark} ", style), f"{where}: ", (f"{when}{finding.message}", style))
    if finding.fix:
        yield Text(f"      instead: {add_cluster_option(finding.fix)}")
