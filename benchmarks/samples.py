"""What a part of the benchmark has measured, and the file that keeps it."""

from __future__ import annotations

import os
import platform
import re
import sys
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING

from pydantic import BaseModel

from scaler.clients.local.files import write_atomically

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

# The value of one figure in each round, by the number of the round.
Rounds = dict[int, float]

MIN_ROUNDS = 3
ROOT = Path(__file__).resolve().parents[1]
WORK = ROOT / "cache" / "benchmarks"
# The variants of the part "masters".
SCALER, FLOOR = "scaler", "floor"
# The variants of the part "network"; "masters" has the slow one too.
SLOW, DIRECT = "slow", "direct"
# The part "bastion" compares this variant with the direct one.
BASTION = "bastion"
# The part "drain" compares scaler with this variant.
KUBECTL = "kubectl"
# The variants of the part "adopted".
OWN, ADOPTED = "own", "adopted"


class Sample(BaseModel):
    """One measurement: its seconds, the load average as it began, other figures, and those of scaler's steps."""

    seconds: float
    load: float
    round: int = 0
    figures: dict[str, float] = {}
    steps: dict[str, float] = {}
    traffic: dict[str, dict[str, float]] = {}


class Results(BaseModel):
    """The samples of one run of a part, by what was done and in which variant, like add-node with 5000 Nodes."""

    part: str
    machine: str
    kubernetes: str = ""
    # Why the machine was not quiet when the part began.
    disturbance: str = ""
    finished: bool = False
    samples: dict[str, dict[str, list[Sample]]] = {}

    def variants(self, case: str) -> dict[str, list[Sample]]:
        """Return the samples of ``case`` by variant."""
        return self.samples.get(case, {})

    def values(self, case: str, variant: str, figure: str = "") -> list[float]:
        """Return the seconds of each sample, or ``figure`` of those that have it."""
        samples = self.variants(case).get(variant, ())
        return [s.figures[figure] if figure else s.seconds for s in samples if not figure or figure in s.figures]

    def figure(self, case: str, variant: str, name: str = "") -> Rounds:
        """Return the seconds in each round, or the figure ``name``."""
        return self.by_round(case, variant, lambda sample: sample.figures.get(name) if name else sample.seconds)

    def by_round(self, case: str, variant: str, read: Callable[[Sample], float | None]) -> Rounds:
        """Return what ``read`` finds in the samples; a round with several samples counts with their median."""
        values: dict[int, list[float]] = {}
        for sample in self.variants(case).get(variant, ()):
            if (value := read(sample)) is not None:
                values.setdefault(sample.round, []).append(value)
        return {number: median(of_round) for number, of_round in values.items()}

    def series(self) -> Iterator[tuple[str, str, list[Sample]]]:
        """Yield each case and variant with its samples."""
        for case, variants in self.samples.items():
            for variant, samples in variants.items():
                yield case, variant, samples

    def count_rounds(self) -> int:
        """Return the rounds of the figure that was measured least often."""
        counts = []
        for case, variant, samples in self.series():
            names = {""}.union(*(sample.figures for sample in samples))
            counts += [len(self.figure(case, variant, name)) for name in names]
        return min(counts, default=0)

    def why_not_publishable(self) -> str:
        """Return why these figures must stay out of the manual, or nothing."""
        if self.disturbance:
            return f"the machine was not quiet: {self.disturbance}"
        if not self.finished:
            return "it did not finish"
        if self.count_rounds() < MIN_ROUNDS:
            return f"a figure has only {self.count_rounds()} of {MIN_ROUNDS} rounds"
        return ""


class Recorder:
    """Saves each sample at once, in a new file for each run, so that a crash loses none."""

    def __init__(self, part: str, directory: Path = WORK) -> None:
        self.results = Results(part=part, machine=describe_machine())
        self.path = directory / f"{part}-{datetime.now(UTC):%Y%m%d-%H%M%S}.json"
        self._round = 0
        directory.mkdir(parents=True, exist_ok=True)

    def turns[T](self, rounds: int, variants: Sequence[T]) -> Iterator[T]:
        """Yield ``variants`` for each round; every second round reverses them, so that none is always first."""
        for number in range(rounds):
            self._round = number + 1
            yield from reversed(variants) if number % 2 else variants

    def add(self, case: str, variant: object, sample: Sample, *, quiet: bool = False) -> None:
        """Keep and print a sample of the current round."""
        sample = sample.model_copy(update={"round": self._round})
        self.results.samples.setdefault(case, {}).setdefault(str(variant), []).append(sample)
        self._save()
        if not quiet:
            figures = "".join(f", {name} {round(value, 2):.12g}" for name, value in sample.figures.items())
            print(f"{case} ({variant}): {sample.seconds:.2f} s{figures}", file=sys.stderr)

    def finish(self) -> None:
        """Record that the part has measured all of its cases."""
        self.results.finished = True
        self._save()

    def _save(self) -> None:
        write_atomically(self.path, self.results.model_dump_json(indent=1).encode())


def describe_machine() -> str:
    """Return this machine's processors, memory and Python."""
    model = re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(encoding="utf-8"), re.MULTILINE)
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    processor = model[1] if model else platform.machine()
    return f"{os.cpu_count()} cores ({processor}), {memory:.0f} GiB, Python {platform.python_version()}"
