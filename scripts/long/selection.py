"""Which long tests have to run: one variant of each scenario, and of that what has not passed."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from scripts.long import results

if TYPE_CHECKING:
    from collections.abc import Sequence


class LongTest(NamedTuple):
    """A test as pytest has collected it."""

    nodeid: str
    alone: bool
    # The same for tests that share a fixture of their file: each may need what those before it did.
    sequence: str
    # Both are empty without the marker ``rotating``.
    scenario: str
    variant: str
    needs_store: bool

    @property
    def file(self) -> Path:
        """Return the file of the test."""
        return Path(self.nodeid.partition("::")[0])


class PartTests(NamedTuple):
    """The selected tests of a part."""

    name: str
    tests: list[LongTest]
    # Those with the results that count; the first one gets the new results.
    directories: list[Path]
    # Whether nothing that concerns the part has changed since the commit in SINCE.
    unchanged: bool

    def to_run(self, *, again: bool = False) -> list[LongTest]:
        """Return the tests that have to run; ``again`` also those that have passed."""
        if self.unchanged:
            return []
        return self.tests if again else waiting(self.tests, self.directories)


def in_turn(tests: Sequence[LongTest], turn: int, directories: Sequence[Path]) -> list[LongTest]:
    """Return the tests of one variant of each scenario, and of the variants that have failed."""
    variants: dict[str, set[str]] = {}
    for test in tests:
        variants.setdefault(test.scenario, set()).add(test.variant)
    chosen = {(scenario, sorted(names)[turn % len(names)]) for scenario, names in variants.items()}
    chosen |= {(test.scenario, test.variant) for test in tests if results.latest(directories, test.nodeid).failed}
    return [test for test in tests if (test.scenario, test.variant) in chosen]


def waiting(tests: Sequence[LongTest], directories: Sequence[Path]) -> list[LongTest]:
    """Return the tests that have not passed, and those before them in their sequence."""
    last = {test.sequence: at for at, test in enumerate(tests) if not results.latest(directories, test.nodeid).done}
    return [test for at, test in enumerate(tests) if at <= last.get(test.sequence, -1)]
