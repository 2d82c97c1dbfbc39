"""Compare a message by the values in it, whatever its wording."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Iterable


class _Naming:
    def __init__(self, values: tuple[object, ...]) -> None:
        self._values = tuple(map(str, values))

    def __eq__(self, other: object) -> bool:
        whole = (rf"(?<!\w){re.escape(value)}(?!\w)" for value in self._values)
        return isinstance(other, str | Finding) and re.search(".*".join(whole), str(other)) is not None

    def __hash__(self) -> int:
        raise TypeError("it equals many strings")

    def __repr__(self) -> str:
        return f"naming{self._values}"


def naming(first: object, *more: object) -> Any:
    """Return what equals each text that has these values in one line: in this order, and as whole words."""
    return _Naming((first, *more))


def texts(findings: Iterable[object]) -> list[str]:
    """Return the text of each finding."""
    return [str(each) for each in findings]


def causes(findings: Iterable[Finding]) -> list[str]:
    """Return the kind and the cause of each finding, like ``action: hook-failed``."""
    return [f"{each.kind}: {each.cause}" for each in findings]
