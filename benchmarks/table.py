"""Figures as Markdown: medians, minima and ratios."""

from __future__ import annotations

import os
from dataclasses import dataclass, field
from statistics import median
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pathlib import Path

    from benchmarks.contenders import Sample

Case = tuple[str, int]
"""What was done, and to how many workers."""
BEGIN, END = "<!-- figures begin -->", "<!-- figures end -->"

FLOOR, SCALER, PLAIN = "raw ssh, tar (the floor)", "scaler add-node", "plain playbook, forks 5"
AGAIN, FEW, MANY = "scaler again, nothing to change", "scaler, 5 other hosts", "scaler, 1000 other hosts"


@dataclass
class Figures:
    """All samples of one run, by case, and the packets that went to other hosts."""

    samples: dict[Case, list[Sample]] = field(default_factory=dict)
    packets: int = 0

    def add(self, what: str, workers: int, sample: Sample) -> None:
        """Keep a sample."""
        self.samples.setdefault((what, workers), []).append(sample)

    def seconds(self, what: str, workers: int = 1, *, join: bool = True) -> float:
        """Return the median seconds of a case, with or without the join."""
        return median(s.seconds if join else s.before_join for s in self.samples[what, workers])


def comparisons(figures: Figures, workers: list[int]) -> dict[str, float]:
    """Return the ratios and counts that the measured cases allow, by their title."""
    s, most = figures.seconds, max(workers)
    sizes = {n: f"{n} worker{'s' * (n > 1)}" for n in workers}
    return {
        **{f"scaler without the join ÷ floor, {sizes[n]}": s(SCALER, n, join=False) / s(FLOOR, n) for n in workers},
        f"scaler, {sizes[most]} ÷ {min(workers)}": s(SCALER, most) / s(SCALER, min(workers)),
        **{f"scaler ÷ plain playbook, {sizes[n]}": s(SCALER, n) / s(PLAIN, n) for n in workers},
        "nothing to change ÷ first run": s(AGAIN) / s(SCALER),
        "nothing to change: payload bytes": max(x.payload for x in figures.samples[AGAIN, 1]),
        "1000 other hosts ÷ 5": s(MANY) / s(FEW),
        "packets to other hosts": figures.packets,
    }


def markdown(figures: Figures, workers: list[int]) -> str:
    """Return the whole report."""
    loads = [sample.load for samples in figures.samples.values() for sample in samples]
    rounds = min(len(samples) for samples in figures.samples.values())
    lines = [
        f"{rounds} rounds, interleaved, on {os.cpu_count()} cores; load average {min(loads):.1f} to {max(loads):.1f}.",
        "",
        "| what | workers | median s | min s | median s without the join | payload MB | load average |",
        "| --- | ---: | ---: | ---: | ---: | ---: | ---: |",
        *(_row(case, samples) for case, samples in figures.samples.items()),
        "",
        "| comparison | measured |",
        "| --- | ---: |",
        *(f"| {title} | {figure:.2f} |" for title, figure in comparisons(figures, workers).items()),
    ]
    return "\n".join(lines) + "\n"


def _row(case: Case, samples: list[Sample]) -> str:
    total, rest = [s.seconds for s in samples], [s.before_join for s in samples]
    payload = "not measured" if case[0] == PLAIN else f"{median(s.payload for s in samples) / 1e6:.1f}"
    load = median(s.load for s in samples)
    figures = f"{median(total):.2f} | {min(total):.2f} | {median(rest):.2f} | {payload} | {load:.1f}"
    return f"| {case[0]} | {case[1]} | {figures} |"


def put(page: Path, report: str) -> None:
    """Replace the text between the markers of ``page``."""
    before, _, rest = page.read_text(encoding="utf-8").partition(BEGIN)
    _, _, after = rest.partition(END)
    page.write_text(f"{before}{BEGIN}\n{report}{END}{after}", encoding="utf-8")
