"""Compare a message by the values in it, whatever its wording."""

from __future__ import annotations

import re
from typing import Any


class _Naming:
    def __init__(self, values: tuple[object, ...]) -> None:
        self._values = tuple(map(str, values))

    def __eq__(self, other: object) -> bool:
        whole = (rf"(?<!\w){re.escape(value)}(?!\w)" for value in self._values)
        return isinstance(other, str) and re.search(".*".join(whole), other) is not None

    def __hash__(self) -> int:
        raise TypeError("it equals many strings")

    def __repr__(self) -> str:
        return f"naming{self._values}"


def naming(first: object, *more: object) -> Any:
    """Return what equals each text that has these values in one line: in this order, and as whole words."""
    return _Naming((first, *more))
