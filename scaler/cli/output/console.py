"""Create the consoles that commands print with, and format rows as tables.

Text from users, hosts and clouds is printed as it is; rich would take a part of an IPv6 address for an emoji. Only a
terminal gets wrapped lines, so that users can find them with grep. They are wrapped between words, and never inside a
command, so that users can copy it.
"""

from __future__ import annotations

import io
import re
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from rich.cells import cell_len
from rich.console import Console, Group
from rich.text import Text

from scaler.cli.output import hints
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from typing import IO

    from rich.console import RenderableType


# rich has no console without a width.
_UNLIMITED = 100_000
# The start of a line, up to the column at which its further lines begin.
_LABEL = re.compile(r" *(?:(?:next:|\d+\.|[✓✗↩!]) +)?")


class _Console(Console):
    """A console that wraps text itself: rich either breaks commands, or leaves it to the terminal to break words."""

    def print(self, *objects: Any, **options: Any) -> None:  # noqa: ANN401 - inherited
        """Print ``objects``, wrapped to the width of the console if that width is limited."""
        # With ``soft_wrap``, the library rich does not wrap. scaler then wraps the text, and keeps commands whole.
        rich_wrapping_is_off = self.soft_wrap
        if rich_wrapping_is_off and self.width < _UNLIMITED:
            objects = tuple(map(self._wrapped, objects))
        super().print(*objects, **options)

    def _wrapped(self, item: RenderableType) -> RenderableType:
        """Return ``item`` with its text wrapped to the console's width; other things, like tables, stay."""
        if isinstance(item, Group):
            return Group(*map(self._wrapped, item.renderables))
        if isinstance(item, str):
            item = Text(item)
        if isinstance(item, Text):
            # A secret with a space would not be recognised on two lines.
            hidden = SECRETS.hide(item.plain)
            if hidden != item.plain:
                item = Text(hidden, style=item.style)
            lines = item.split(allow_blank=True)
            return Text("\n").join(_wrapped_line(line, self.width) for line in lines)
        return item


def _wrapped_line(line: Text, width: int) -> Text:
    """Break ``line`` between words, and indent its further lines; a word or a command may be longer than ``width``."""
    plain = line.plain
    if cell_len(plain) <= width:
        return line
    label = _LABEL.match(plain)
    label_width = label.end() if label else 0
    indent = label_width or 2
    rows = []
    row_start = 0
    row_width = width
    for gap, next_gap in pairwise(_breakable_gaps(plain, label_width)):
        with_next_word = plain[row_start : next_gap.start()]
        if cell_len(with_next_word) > row_width:
            rows.append(line[row_start : gap.start()])
            row_start = gap.end()
            row_width = width - indent
    rows.append(line[row_start:])
    return Text("\n" + " " * indent).join(rows)


def _breakable_gaps(line: str, label_width: int) -> Iterator[re.Match[str]]:
    """Yield the spaces at which ``line`` may break, and its end: after its label, and outside of commands."""
    commands = list(hints.commands(line))
    for gap in re.finditer(r" +|$", line):
        is_in_command = any(command.start() < gap.start() < command.end() for command in commands)
        if gap.start() > label_width and not is_in_command:
            yield gap


def out(*, soft_wrap: bool = True) -> Console:
    """Return the console for results, on standard output.

    With ``soft_wrap``, scaler wraps long lines and keeps commands whole. Without it, the library rich wraps them.
    """
    return _console(soft_wrap=soft_wrap)


def err() -> Console:
    """Return the console for progress and errors."""
    return _console(stderr=True)


def paragraph(console: Console, message: str, style: str = "") -> None:
    """Print ``message``, after adding the user's cluster to each scaler command that it suggests."""
    console.print(hints.add_cluster_option(message), style=style)


def text(screen: RenderableType) -> str:
    """Return ``screen`` as text without colours."""
    buffer = io.StringIO()
    _console(file=buffer).print(screen)
    return buffer.getvalue()


def _console(*, file: IO[str] | None = None, stderr: bool = False, soft_wrap: bool = True) -> Console:
    """Return a console that prints text as it is, and wraps lines only on a terminal."""
    console = _Console(file=file, stderr=stderr, highlight=False, markup=False, emoji=False, soft_wrap=soft_wrap)
    if not console.file.isatty():
        console.width = _UNLIMITED
    return console


def lines(rows: Sequence[Sequence[str]]) -> Iterator[str]:
    """Yield a line for each row, with aligned columns."""
    columns = zip(*rows, strict=True)
    widths = [max(map(len, column)) for column in columns]
    for row in rows:
        cells = [cell.ljust(width) for cell, width in zip(row, widths, strict=True)]
        yield "  ".join(cells).rstrip()
