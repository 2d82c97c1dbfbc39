"""Run scaler on a terminal, and answer its prompts."""

from __future__ import annotations

import io
import os
import sys
from pathlib import Path
from typing import TYPE_CHECKING

import pexpect

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

_SCALER = str(Path(sys.executable).with_name("scaler"))


def at_terminal(
    argv: Sequence[str], answers: Mapping[str, str], *, cwd: Path, env: Mapping[str, str] | None = None
) -> tuple[int, str]:
    """Return the exit code and the output on one line; ``answers`` are by the patterns of their prompts."""
    environment = {**os.environ, "TERM": "dumb", **(env or {})}
    shown = io.StringIO()
    with pexpect.spawn(_SCALER, list(argv), cwd=cwd, env=environment, encoding="utf-8", dimensions=(50, 200)) as child:
        child.logfile_read = shown
        while (number := child.expect([*answers, pexpect.EOF], timeout=600)) < len(answers):
            child.sendline(list(answers.values())[number])
    return child.exitstatus, " ".join(shown.getvalue().split())
