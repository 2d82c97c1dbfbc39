"""Durations as operators write them: 90, 90s, 10m, 1h30m, 7d."""

from __future__ import annotations

import re
from contextlib import suppress
from fractions import Fraction
from typing import Annotated, Any

from pydantic import BeforeValidator, Field

from scaler.errors import InputError

_UNITS = {"d": 86400, "h": 3600, "m": 60, "s": 1}
# With the other units of systemd and Prometheus. Capitals are refused: for systemd, M is a month.
_ACCEPTED = {**_UNITS, "w": 7 * 86400, "min": 60, "sec": 1}
_PART = re.compile(r"([0-9]{1,7}(?:\.[0-9]{1,7})?) ?(min|sec|[wdhms]) ?")
_DURATION = re.compile(f"(?:{_PART.pattern})+")
_EXAMPLES = "90, 90s, 10m, 1h30m or 7d"


def parse(text: str) -> int | None:
    """Return the seconds of a duration; None if ``text`` is none, or is not a whole number of seconds."""
    if re.fullmatch("[0-9]{1,7}", text):
        return int(text)
    if not _DURATION.fullmatch(text):
        return None
    parts = [(Fraction(number), _ACCEPTED[unit]) for number, unit in _PART.findall(text)]
    sizes = [size for _, size in parts]
    total = sum(number * size for number, size in parts)
    # Each unit once and the largest first: 1m30m is a typo.
    return int(total) if sizes == sorted(set(sizes), reverse=True) and total == int(total) else None


def of_option(option: str, text: str) -> int:
    """Return the seconds of the value of a command-line ``option``; raises InputError unless they are more than 0."""
    seconds = parse(text)
    if not seconds:
        raise InputError(f"{option} {text}: not a duration above 0", hint=f"write it like {_EXAMPLES}")
    return seconds


def _seconds(value: Any) -> int:  # noqa: ANN401 - any YAML value
    seconds = parse(str(value)) if isinstance(value, str | int) else None
    if seconds is None:
        raise ValueError(f"is not a duration: {_EXAMPLES}")
    return seconds


Seconds = Annotated[int, BeforeValidator(_seconds), Field(ge=0)]
"""A duration, in seconds."""
LARGEST_FACTOR = 100


def as_factor(value: object) -> float:
    """Return a ``timeout_factor``; raises ValueError."""
    with suppress(ValueError):
        if 1 <= (factor := float(str(value))) <= LARGEST_FACTOR:
            return factor
    raise ValueError(f"not a number from 1 to {LARGEST_FACTOR}")


TimeoutFactor = Annotated[float, BeforeValidator(as_factor)]


def as_text(seconds: int) -> str:
    """Return a duration as text, in the largest unit that gives a whole number: 600 is 10m."""
    return next(
        f"{seconds // size}{unit}" for unit, size in _UNITS.items() if seconds % size == 0 and (seconds or unit == "s")
    )
