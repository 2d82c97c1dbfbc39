"""Select conformance tests by their names, which begin with their group: "[sig-apps] Job should …"."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from ruamel.yaml import YAML

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path


def all_tests(source: Path) -> list[str]:
    """Return the tests that the source of Kubernetes lists as its conformance tests."""
    return [test["codename"] for test in YAML(typ="safe").load(source / "test/conformance/testdata/conformance.yaml")]


def group_of(test: str) -> str:
    """Return the special interest group that owns a test, like "apps"."""
    return test.partition("]")[0].removeprefix("[sig-")


def select(tests: Sequence[str], groups: Sequence[str], focus: str) -> list[str]:
    """Return the tests of ``groups``, or of all, with the text ``focus`` in their names. Raises LookupError."""
    known = set(map(group_of, tests))
    wanted = {group.removeprefix("sig-") for group in groups} or known
    if unknown := sorted(wanted - known):
        raise LookupError(f"there is no group {', '.join(unknown)}; the groups are {', '.join(sorted(known))}")
    selected = [test for test in tests if group_of(test) in wanted and focus.lower() in test.lower()]
    if not selected:
        raise LookupError(f"no test of {', '.join(sorted(wanted))} has {focus!r} in its name")
    return selected


def pattern(tests: Sequence[str]) -> str:
    """Return a regular expression for ginkgo's --focus that matches only ``tests``."""
    return f"(?:{'|'.join(map(re.escape, sorted(tests)))})$"
