"""What programs that read scaler's JSON rely on: the keys and types that each command prints.

``output/NAME.json`` is written like the output itself, with the name of its type in place of each value. A key that
ends with ``?`` may be missing or null, ``*`` stands for every key of a map, and null for a value of any type.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

SHAPES = Path(__file__).parent / "output"
TYPES: dict[str, type | tuple[type, ...]] = {"string": str, "bool": bool, "number": (int, float)}


def assert_keeps(name: str, output: dict[str, Any]) -> None:
    """Fail if ``output`` lacks a key that NAME.json has, or has another type there."""
    shape = json.loads((SHAPES / f"{name}.json").read_text())
    found = lost(shape, output)
    assert not found, f"{name} differs from {SHAPES / name}.json:\n" + "\n".join(found)


def lost(shape: Any, value: Any, place: str = "") -> list[str]:
    """Return where ``value`` does not have ``shape``."""
    if shape is None:
        return []
    if isinstance(shape, dict) and isinstance(value, dict):
        return [line for key, inner in shape.items() for line in _lost_at(key, inner, value, place)]
    if isinstance(shape, list) and isinstance(value, list):
        return [line for inner in shape for n, each in enumerate(value) for line in lost(inner, each, f"{place}[{n}]")]
    if isinstance(shape, str) and isinstance(value, TYPES[shape]) and isinstance(value, bool) == (shape == "bool"):
        return []
    return [f"{place}: {value!r} is not {shape}"]


def _lost_at(key: str, shape: Any, value: dict[str, Any], place: str) -> list[str]:
    if key == "*":
        return [line for name, each in value.items() for line in lost(shape, each, f"{place}.{name}")]
    name = key.removesuffix("?")
    if name != key and value.get(name) is None:
        return []
    return lost(shape, value[name], f"{place}.{name}") if name in value else [f"{place}.{name} is missing"]
