"""Draw the coming week: one line for each pool with its size over time."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

from scaler.cli.output.console import out
from scaler.jobs.week import DAYS

if TYPE_CHECKING:
    from collections.abc import Sequence
    from datetime import datetime

    from scaler.jobs.week import PoolWeek, SizeChange, Week

_COLUMNS_A_DAY = 8
_COLUMN = timedelta(days=1) / _COLUMNS_A_DAY
_BARS, _ASCII_BARS = "▁▂▃▄▅▆▇█", "_.-:=+*#"


def show(week: Week) -> None:
    """Print the sizes of the pools."""
    console, zone = out(), week.begins.tzinfo
    if week.pools:
        by_name = {pool.pool or "all workers": pool for pool in week.pools}
        width, bars = max(map(len, by_name)), _ASCII_BARS if console.options.ascii_only else _BARS
        days = (f"{week.begins + timedelta(days=day):%a %d}".ljust(_COLUMNS_A_DAY) for day in range(DAYS))
        console.print(f"\nSizes by the schedule, in {zone}; each column has the largest of three hours:", style="bold")
        console.print(f"{'':{width}}  {' '.join(days)}".rstrip(), soft_wrap=True)
        for name, pool in by_name.items():
            console.print(f"{name:{width}}  {_line(pool, week.begins, bars)}", soft_wrap=True)


def _line(pool: PoolWeek, begins: datetime, bars: str) -> str:
    """Return the bars of each day, and what each height means."""
    sizes = sorted({change.size for change in pool.changes})
    # By rank, so that sizes which are close still differ.
    bar_of = {size: bars[rank * (len(bars) - 1) // max(len(sizes) - 1, 1)] for rank, size in enumerate(sizes)}
    line = ""
    for column in range(DAYS * _COLUMNS_A_DAY):
        size = _largest(pool.changes, begins + column * _COLUMN)
        line += "?" if size is None else bar_of[size]
        if (column + 1) % _COLUMNS_A_DAY == 0:
            line += " "
    by_size = sorted(pool.changes, key=lambda change: change.size)
    legend = list(dict.fromkeys(f"{bar_of[change.size]} {change.text}" for change in by_size))
    return f"{line} {', '.join(legend if len(legend) <= len(bars) else [legend[0], legend[-1]])}"


def _largest(changes: Sequence[SizeChange], start: datetime) -> int | None:
    earlier = [change.size for change in changes if change.at <= start]
    during = [change.size for change in changes if start < change.at < start + _COLUMN]
    return max([*earlier[-1:], *during], default=None)
