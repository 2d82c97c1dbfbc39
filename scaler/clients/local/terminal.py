"""Let another program use the operator's terminal for a while."""

from __future__ import annotations

import atexit
import getpass
import os
import termios
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, Protocol

if TYPE_CHECKING:
    from collections.abc import Iterator

STDIN, STDERR = 0, 2


class Spinner(Protocol):
    """Output that redraws the last line, and so would erase a prompt."""

    def start(self) -> None:
        """Start to draw."""

    def stop(self) -> None:
        """Stop, and clear the line."""


SPINNERS: set[Spinner] = set()


def shows_prompts() -> bool:
    """Return whether standard error is a terminal."""
    return os.isatty(STDERR)


def takes_answers() -> bool:
    """Return whether the operator can also type an answer."""
    return shows_prompts() and os.isatty(STDIN)


def ask_password(prompt: str) -> str:
    """Return a password that the operator types; empty if there is none."""
    with suppress(termios.error):
        # After Ctrl-C, a thread that prompts ends without turning the echo on again.
        atexit.register(_restore, termios.tcgetattr(STDERR))
    with lend(), suppress(EOFError):
        return getpass.getpass(f"{prompt}: ")
    return ""


@contextmanager
def lend() -> Iterator[None]:
    """Pause the spinners; restore the terminal's settings, which a killed password prompt leaves without echo."""
    with ExitStack() as stack:
        for spinner in list(SPINNERS):
            spinner.stop()
            stack.callback(_resume, spinner)
        with suppress(termios.error):
            stack.callback(_restore, termios.tcgetattr(STDERR))
        yield


def _resume(spinner: Spinner) -> None:
    if spinner in SPINNERS:
        spinner.start()


def _restore(settings: list[int | list[bytes | int]]) -> None:
    with suppress(termios.error, OSError):
        # Setting them would stop a command that runs in the background.
        if os.tcgetpgrp(STDERR) == os.getpgrp():
            termios.tcsetattr(STDERR, termios.TCSANOW, settings)
