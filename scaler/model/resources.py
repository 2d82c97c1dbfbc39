"""Amounts of resources, as pods request them and nodes have them; all are counted in thousandths."""

from __future__ import annotations

import math
import re
from fractions import Fraction
from functools import cache
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

ONE = 1000
# Names of what each node has once, and reports nowhere.
HOST_PORT, ANTI_AFFINITY = "host port ", "anti-affinity "
_QUANTITY = re.compile(r"\+?([0-9]+\.?[0-9]*|\.[0-9]+)(?:[eE]([+-]?[0-9]{1,2})|([KMGTPE])i|([numkMGTPE]))?")


class Resources(dict[str, int]):
    """Amounts by the name of the resource; 0 for one that is not named."""

    def __missing__(self, name: str) -> int:
        return 0

    @classmethod
    def from_quantities(cls, quantities: Mapping[str, str]) -> Resources:
        """Return the amounts of ``quantities``, like ``{"cpu": "500m"}``."""
        return cls({name: amount(text) for name, text in quantities.items()})

    def add(self, other: Mapping[str, int], times: int = 1) -> None:
        """Add ``other`` so many ``times``; a negative number subtracts it."""
        for name, value in other.items():
            self[name] += value * times


class Room(Resources):
    """What is free on a node."""

    def __missing__(self, name: str) -> int:
        return ONE if name.startswith((HOST_PORT, ANTI_AFFINITY)) else 0

    def holds(self, requests: Mapping[str, int]) -> int:
        """Return how many pods with these ``requests`` fit."""
        return max(0, min(self[name] // value for name, value in requests.items()))


@cache
def amount(quantity: str) -> int:
    """Return a quantity of Kubernetes in thousandths, rounded up; 0 if the text is none."""
    found = _QUANTITY.fullmatch(quantity)
    if not found:
        return 0
    number, exponent, binary, decimal = found.groups()
    if binary:
        factor = Fraction(1024) ** (1 + "KMGTPE".index(binary))
    elif decimal:
        factor = Fraction(1000) ** ("num kMGTPE".index(decimal) - 3)
    else:
        factor = Fraction(10) ** int(exponent or 0)
    return math.ceil(Fraction(number) * factor * ONE)


def quantity(name: str, value: int) -> str:
    """Return an amount of the resource ``name`` as people write it, like 500m or 128Mi."""
    mebibytes = value // (ONE << 20)
    if mebibytes and name.startswith(("memory", "ephemeral-storage", "hugepages-")):
        return f"{mebibytes}Mi"
    return f"{value}m" if value % ONE else str(value // ONE)
