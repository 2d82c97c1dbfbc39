"""The dates on which a job does not run: single days and periods, in one year or in each."""

from __future__ import annotations

import re
from datetime import date
from typing import TYPE_CHECKING, Annotated

from pydantic import BeforeValidator

if TYPE_CHECKING:
    from collections.abc import Iterable

_PERIOD = re.compile(r"(\d{4}-\d\d-\d\d)(?:\.\.(\d{4}-\d\d-\d\d))?|(\d\d-\d\d)(?:\.\.(\d\d-\d\d))?", re.ASCII)
_LEAP_YEAR = 2000


def _period(given: object) -> str:
    text = "".join(str(given).split())
    if not _PERIOD.fullmatch(text):
        raise ValueError("is not a date, like 2027-12-24 or 12-24 for each year, or a period, like 12-24..01-01")
    first, last = _ends(text)
    for end in (first, last):
        date.fromisoformat(end if _has_year(end) else f"{_LEAP_YEAR}-{end}")
    if _has_year(first) and last < first:
        raise ValueError("ends before it begins")
    return text


def _ends(period: str) -> tuple[str, str]:
    first, _, last = period.partition("..")
    return first, last or first


def _has_year(end: str) -> bool:
    return len(end) > len("MM-DD")


def _as_list(given: object) -> object:
    return given if isinstance(given, list | tuple) else str(given).split(",")


Dates = Annotated[tuple[Annotated[str, BeforeValidator(_period)], ...], BeforeValidator(_as_list)]


def is_in_periods(day: date, periods: Iterable[str]) -> bool:
    """Return whether ``day`` is in one of ``periods``."""
    for first, last in map(_ends, periods):
        # These texts sort like the dates.
        text = day.isoformat() if _has_year(first) else f"{day:%m-%d}"
        over_new_year = last < first and (text >= first or text <= last)
        if first <= text <= last or over_new_year:
            return True
    return False
