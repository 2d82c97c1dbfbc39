"""All commands, their help, and their parser."""

from __future__ import annotations

import shlex
from contextlib import contextmanager
from typing import TYPE_CHECKING

import typer
import typer.main
from typer.core import TyperGroup
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.cli.output import hints

if TYPE_CHECKING:
    from collections.abc import Iterator

    from typer._click import Command, Context

ROOT = typer.main.get_group(app)


def parsed(words: list[str]) -> Context:
    """Parse the ``words`` after "scaler" as the program does, and run nothing."""
    command: Command = ROOT
    context: Context = typer.Context(ROOT, info_name="scaler")
    while isinstance(command, TyperGroup):
        name, child, words = command.resolve_command(context, words or ["(none)"])
        assert child
        command = child
        context = (
            typer.Context(child, context, name)
            if isinstance(child, TyperGroup)
            else child.make_context(name, words, context)
        )
    return context


@contextmanager
def during(line: str) -> Iterator[None]:
    with hints.complete_for(parsed(shlex.split(line))):
        yield


def walk(command: Command, path: str = "") -> Iterator[tuple[str, Command]]:
    yield path, command
    for name, child in getattr(command, "commands", {}).items():
        yield from walk(child, f"{path} {name}".strip())


COMMANDS = dict(walk(ROOT))


def help_of(path: str, columns: int = 80) -> str:
    done = CliRunner().invoke(app, [*path.split(), "--help"], prog_name="scaler", terminal_width=columns)
    assert done.exit_code == 0
    return done.stdout
