"""What a part of the benchmark has measured, and the file that keeps it."""

from __future__ import annotations

import os
import platform
import re
import sys
from datetime import UTC, datetime
from pathlib import Path
from statistics import median
from typing import TYPE_CHECKING, TypeVar

from pydantic import BaseModel

from scaler.gateways.local.files import write_atomically

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

T = TypeVar("T")

ROOT = Path(__file__).resolve().parents[1]
WORK = ROOT / "cache" / "benchmarks"
# The variants of the part "masters".
SCALER, FLOOR = "scaler", "floor"
# The variants of the part "network".
SLOW, DIRECT = "slow", "direct"
# The part "bastion" compares this variant with the direct one.
BASTION = "bastion"


class Sample(BaseModel):
    """One measurement: its seconds, the load average as it began, other figures, and those of scaler's steps."""

    seconds: float
    load: float
    figures: dict[str, float] = {}
    steps: dict[str, float] = {}
    traffic: dict[str, dict[str, float]] = {}


class Results(BaseModel):
    """The samples of one run of a part, by what was done and in which variant, like add-node with 5000 Nodes."""

    part: str
    machine: str
    kubernetes: str = ""
    rounds: int = 0
    samples: dict[str, dict[str, list[Sample]]] = {}

    def variants(self, case: str) -> dict[str, list[Sample]]:
        """Return the samples of ``case`` by variant."""
        return self.samples.get(case, {})

    def values(self, case: str, variant: str, figure: str = "") -> list[float]:
        """Return the seconds of each sample, or ``figure`` of those that have it."""
        samples = self.variants(case).get(variant, ())
        return [s.figures[figure] if figure else s.seconds for s in samples if not figure or figure in s.figures]

    def median(self, case: str, variant: str, figure: str = "") -> float | None:
        """Return the median of ``values``; None if there are none."""
        values = self.values(case, variant, figure)
        return median(values) if values else None


class Recorder:
    """Saves each sample at once, in a new file for each run, so that a crash loses none."""

    def __init__(self, part: str, directory: Path = WORK) -> None:
        self.results = Results(part=part, machine=describe_machine())
        self.path = directory / f"{part}-{datetime.now(UTC):%Y%m%d-%H%M%S}.json"
        directory.mkdir(parents=True, exist_ok=True)

    def turns(self, rounds: int, variants: Sequence[T]) -> Iterator[T]:
        """Yield ``variants`` for each round; every second round reverses them, so that none is always first."""
        for number in range(rounds):
            self.results.rounds = number + 1
            yield from reversed(variants) if number % 2 else variants

    def add(self, case: str, variant: object, sample: Sample, *, quiet: bool = False) -> None:
        """Keep and print a sample."""
        self.results.samples.setdefault(case, {}).setdefault(str(variant), []).append(sample)
        write_atomically(self.path, self.results.model_dump_json(indent=1).encode())
        if not quiet:
            figures = "".join(f", {name} {round(value, 2):.12g}" for name, value in sample.figures.items())
            print(f"{case} ({variant}): {sample.seconds:.2f} s{figures}", file=sys.stderr)


def describe_machine() -> str:
    """Return this machine's processors, memory and Python."""
    model = re.search(r"^model name\s*: (.+)", Path("/proc/cpuinfo").read_text(encoding="utf-8"), re.MULTILINE)
    memory = os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") / 2**30
    processor = model[1] if model else platform.machine()
    return f"{os.cpu_count()} cores ({processor}), {memory:.0f} GiB, Python {platform.python_version()}"
