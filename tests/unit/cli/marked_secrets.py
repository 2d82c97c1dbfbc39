"""Find the secrets that a test has marked."""

from __future__ import annotations

import json
import re

from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.model.redaction.known import SECRETS

MARKED = re.compile(r"zqx_\w+")


def output_of(*argv: str) -> str:
    """Run a command that knows no secret at its start, like a new process."""
    SECRETS.forget()
    result = CliRunner().invoke(app, argv, catch_exceptions=False)
    assert "Usage:" not in result.output, "the command needs ARGUMENTS"
    for line in result.stdout.splitlines() if {"json", "jsonl"} & set(argv) else ():
        json.loads(line)
    return result.output


def assert_no_secret(*texts: str) -> None:
    assert [text[max(0, found.start() - 80) : found.end()] for text in texts for found in MARKED.finditer(text)] == []
