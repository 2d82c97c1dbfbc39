"""Several options as one parameter of a command."""

from __future__ import annotations

import inspect
from dataclasses import dataclass
from typing import Annotated, Any

import pytest
import typer

from scaler.cli.flag_groups import ExpandedCommand, Without


@dataclass(frozen=True)
class Flags:
    cluster: Annotated[str, typer.Option()]
    yes: bool = False
    timeout: int = 300


def grow(*, count: int = 1, flags: Annotated[Flags, Without("timeout")]) -> tuple[int, Flags]:
    return count, flags


def command() -> Any:
    app = typer.Typer(add_completion=False)
    app.command()(ExpandedCommand(grow))
    return typer.main.get_command(app)


def test_a_command_gets_the_options_of_a_group_as_one_value() -> None:
    words = ["--yes", "--count", "2", "--cluster", "prod"]
    assert command()(words, standalone_mode=False) == (2, Flags("prod", yes=True, timeout=300))


def test_required_options_come_first_and_excluded_ones_are_not_offered() -> None:
    assert [param.opts[0] for param in command().params] == ["--cluster", "--count", "--yes"]


def test_an_unknown_exclusion_fails_when_the_command_is_built_and_not_before() -> None:
    def misspelled(flags: Annotated[Flags, Without("timout")]) -> None: ...

    expanded = ExpandedCommand(misspelled)
    with pytest.raises(KeyError, match="timout"):
        inspect.signature(expanded)
