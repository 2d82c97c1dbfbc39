"""Hide secrets in everything that a command writes to standard output and standard error."""

from __future__ import annotations

import sys
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from typing import TYPE_CHECKING, TextIO, cast

from scaler.model.redaction import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator


class _RedactingStream:
    """A text stream that passes everything but secrets on to ``original``."""

    def __init__(self, original: TextIO) -> None:
        self.original = original

    def write(self, text: str) -> int:
        self.original.write(SECRETS.hide(text))
        return len(text)

    def writelines(self, lines: Iterable[str]) -> None:
        self.write("".join(lines))

    def __getattr__(self, name: str) -> object:
        if name == "buffer":
            # If the encoding is ASCII, typer would write there.
            raise AttributeError(name)
        return getattr(self.original, name)


@contextmanager
def redacted() -> Iterator[None]:
    """Hide secrets in both streams during the block."""
    out, err = (stream and cast("TextIO", _RedactingStream(stream)) for stream in (sys.stdout, sys.stderr))
    with redirect_stdout(out), redirect_stderr(err):
        yield


def write_verbatim(text: str) -> None:
    """Write to standard output without redaction: JSON that is redacted already, or a file that the user installs."""
    stream = sys.stdout
    while isinstance(stream, _RedactingStream):
        stream = stream.original
    stream.write(text)
    stream.flush()
