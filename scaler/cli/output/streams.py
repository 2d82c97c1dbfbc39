"""Guard standard output and standard error: secrets are hidden, and a reader that leaves does not end the command."""

from __future__ import annotations

import errno
import os
import stat
import sys
from contextlib import contextmanager, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import TYPE_CHECKING, TextIO, cast

from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

# The errors of a pipe, a terminal and a socket whose other end is closed.
_CLOSED_ERRNOS = {errno.EPIPE, errno.EIO, errno.ECONNRESET}


class _GuardedStream:
    """A text stream that passes everything but secrets on to ``original``, for as long as that has a reader."""

    def __init__(self, original: TextIO) -> None:
        self.original = original
        self.has_reader = True

    def write(self, text: str) -> int:
        self.write_verbatim(SECRETS.hide(text))
        return len(text)

    def write_verbatim(self, text: str) -> None:
        with self._discarding_if_closed():
            self.original.write(text)

    def flush(self) -> None:
        with self._discarding_if_closed():
            self.original.flush()

    @contextmanager
    def _discarding_if_closed(self) -> Iterator[None]:
        try:
            yield
        except OSError as e:
            descriptor = self.original.fileno()
            # For a regular file, EIO is a fault of its disk.
            if e.errno not in _CLOSED_ERRNOS or stat.S_ISREG(os.fstat(descriptor).st_mode):
                raise
            self.has_reader = False
            # This also takes what is still buffered, which Python writes when the program ends.
            with Path(os.devnull).open("wb") as null:
                os.dup2(null.fileno(), descriptor)

    def writelines(self, lines: Iterable[str]) -> None:
        self.write("".join(lines))

    def __getattr__(self, name: str) -> object:
        if name == "buffer":
            # If the encoding is ASCII, typer would write there.
            raise AttributeError(name)
        return getattr(self.original, name)


@contextmanager
def guarded() -> Iterator[None]:
    """Guard both streams during the block."""
    out, err = (cast("TextIO", _guard(stream)) for stream in (sys.stdout, sys.stderr))
    with redirect_stdout(out), redirect_stderr(err):
        try:
            yield
        finally:
            out.flush()
            err.flush()


def _guard(stream: TextIO) -> _GuardedStream:
    return stream if isinstance(stream, _GuardedStream) else _GuardedStream(stream)


def has_reader() -> bool:
    """Return whether all standard output so far could be written."""
    stream = _guard(sys.stdout)
    stream.flush()
    return stream.has_reader


def write_verbatim(text: str) -> None:
    """Write to standard output without redaction: JSON that is redacted already, or a file that the user installs."""
    stream = _guard(sys.stdout)
    stream.write_verbatim(text)
    stream.flush()
