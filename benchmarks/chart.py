"""Groups of horizontal bars as SVG. The file also holds its figures, so that one part can be drawn again alone."""

from __future__ import annotations

import json
from html import escape, unescape
from typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

_WIDTH, _MARGIN, _LINE = 720, 16, 22
_LEFT, _LONGEST = 170, 380
_MAIN, _OTHER = "#1f6feb", "#aab2bd"


class Bar(NamedTuple):
    """One bar; the ``main`` one of a group is coloured. ``text`` stands behind it, by default its seconds."""

    label: str
    seconds: float
    main: bool
    text: str = ""


class Bars(NamedTuple):
    """Bars that are compared with each other, on a scale of their own."""

    title: str
    bars: list[Bar]


def draw(parts: Mapping[str, list[Bars]]) -> str:
    """Return the chart of all groups."""
    shapes, y = list[str](), _MARGIN
    for group in (group for groups in parts.values() for group in groups):
        shapes += _draw_group(group, y)
        y += _LINE * (len(group.bars) + 1) + _MARGIN
    height = y + _MARGIN
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{_WIDTH}" height="{height}" viewBox="0 0 {_WIDTH} {height}"',
        '  font-family="sans-serif" font-size="13" fill="#1f2328">',
        f"<metadata>{escape(json.dumps(parts), quote=False)}</metadata>",
        f'<rect width="{_WIDTH}" height="{height}" fill="#fff"/>',
        *shapes,
        f'<text x="{_MARGIN}" y="{y + 4}" fill="#59636e">Medians and ranges. Each group has its own scale.</text>',
        "</svg>",
    ]
    return "\n".join(lines) + "\n"


def read(svg: str) -> dict[str, list[Bars]]:
    """Return what ``draw`` was given."""
    parts = json.loads(unescape(svg.partition("<metadata>")[2].partition("</metadata>")[0]))
    return {
        part: [Bars(title, [Bar(*bar) for bar in bars]) for title, bars in groups] for part, groups in parts.items()
    }


def _draw_group(group: Bars, top: int) -> Iterator[str]:
    yield f'<text x="{_MARGIN}" y="{top + 13}" font-weight="bold">{escape(group.title)}</text>'
    longest = max(bar.seconds for bar in group.bars)
    for number, bar in enumerate(group.bars, 1):
        y, width = top + number * _LINE, max(1, round(_LONGEST * bar.seconds / longest))
        yield f'<text x="{_LEFT - 8}" y="{y + 13}" text-anchor="end">{escape(bar.label)}</text>'
        yield f'<rect x="{_LEFT}" y="{y}" width="{width}" height="17" fill="{_MAIN if bar.main else _OTHER}"/>'
        text = bar.text or f"{bar.seconds:.1f} s"
        yield f'<text x="{_LEFT + width + 6}" y="{y + 13}">{escape(text)}</text>'
