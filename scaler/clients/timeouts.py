"""Multiply scaler's built-in timeouts by ``timeout_factor``.

The gateways that wait call ``scaled`` themselves, so callers pass plain seconds, or ``Exact`` ones. A process works on
one cluster, so it has one factor, which is set when the inventory is read.
"""

from __future__ import annotations

import math
import os

from scaler.errors import InputError
from scaler.model.durations import as_factor

VARIABLE = "SCALER_TIMEOUT_FACTOR"
HINT = f"raise timeout_factor in the inventory, or set {VARIABLE}"
# The slowest that a busy disk is expected to read, hash or rewrite a database.
BYTES_PER_SECOND = 10 << 20
_factor = 1.0


class Exact(float):
    """Seconds that are not multiplied: set by the user, or scaled already. Arithmetic returns plain seconds again."""

    __slots__ = ()


def set_factor(of_inventory: float = 1.0) -> None:
    """Use the factor of the environment from now on, or else that of the inventory; raises InputError."""
    global _factor  # noqa: PLW0603 - shared by all threads and gateways
    text = os.environ.get(VARIABLE)
    try:
        _factor = as_factor(text) if text else of_inventory
    except ValueError as e:
        raise InputError(f"{VARIABLE}={text}: {e}") from e


def factor() -> float:
    """Return the factor that is in effect."""
    return _factor


def seconds_for(size_bytes: int, base: float = 60) -> int:
    """Return the plain seconds for one pass over ``size_bytes`` of data; ``base`` is the timeout without any data."""
    return math.ceil(base) + size_bytes // BYTES_PER_SECOND


def scaled(seconds: float) -> Exact:
    """Return the timeout that applies for ``seconds``; a second call does not change it."""
    return seconds if isinstance(seconds, Exact) else Exact(seconds * _factor)


def scaled_int(amount: float) -> int:
    """Return ``scaled``, rounded up, for programs and APIs that take whole numbers."""
    return math.ceil(scaled(amount))


def limit_text(seconds: float) -> str:
    """Return the timeout that applies for ``seconds``, for messages: ``600 s (timeout_factor=10)``."""
    return f"{round(scaled(seconds), 2):g} s (timeout_factor={_factor:g})"
