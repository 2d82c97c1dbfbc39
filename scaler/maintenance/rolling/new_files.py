"""Parse the files that a component is going to get, and describe what ``scaler lint`` finds in them."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.probes.components import read
from scaler.clients.probes.components.model import Text

if TYPE_CHECKING:
    from collections.abc import Mapping

    from scaler.clients.probes.components.collect import Unit
    from scaler.clients.probes.components.model import Component
    from scaler.lint import rules


def parse_component(unit: Unit, texts: Mapping[str, str]) -> Component:
    """Return the settings of ``unit`` with ``texts`` in place of its files."""
    return read.of_unit(
        unit.component,
        [Text(path=each.path, text=texts.get(each.path, each.text)) for each in unit.files],
        environment=unit.environment,
        configs={path: texts.get(path, text) for path, text in unit.configs.items()},
        argv=unit.argv,
    )


def finding_text(finding: rules.LintFinding) -> str:
    """Return a finding in one line, with its place."""
    place = f"{finding.file}:{finding.line}" if finding.line else finding.file
    advice = finding.fix if finding.fix.endswith("?") else f"instead: {finding.fix}"
    return f"{place}: {finding.message}" + (f" ({advice})" if finding.fix else "")
