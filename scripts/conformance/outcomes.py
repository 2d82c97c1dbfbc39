"""Read the results that the suite reports, and summarize them by group."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from typing import TYPE_CHECKING

from scripts.conformance.selection import group_of
from scripts.long.results import Result
from scripts.reference import markdown

if TYPE_CHECKING:
    from collections.abc import Mapping

_COLUMNS = ("passed", "failed", "not run")
# Every other state of ginkgo is a failure: failed, panicked, timedout, aborted.
_OUTCOMES = {"passed": "passed", "skipped": "not run", "pending": "not run", "interrupted": "not run"}


def from_report(content: bytes) -> dict[str, Result]:
    """Return the result of each test in ginkgo's final report, also of those that were not selected."""
    (suite,) = json.loads(content)
    found = {}
    for spec in suite["SpecReports"] or ():
        if spec["LeafNodeType"] == "It":
            test = " ".join([*(spec["ContainerHierarchyTexts"] or ()), spec["LeafNodeText"]])
            found[test] = Result(_OUTCOMES.get(spec["State"], "failed"), spec["RunTime"] / 1e9)
    return found


def summary(results: Mapping[str, Result]) -> str:
    """Return a table of the groups in Markdown, followed by the failed tests."""
    groups: dict[str, Counter[str]] = defaultdict(Counter)
    for test in sorted(results):
        groups[group_of(test)][results[test].outcome] += 1
    groups["total"] = Counter(result.outcome for result in results.values())
    table = markdown.table(("group", *_COLUMNS), [_row(group, counts) for group, counts in groups.items()])
    return "\n".join([table, *(f"failed: {test}" for test, result in results.items() if result.failed)])


def _row(group: str, counts: Counter[str]) -> list[str]:
    return [group, *(str(counts[outcome]) for outcome in _COLUMNS)]
