"""Build a command only when it is used: Typer builds all, which takes as long as all imports of ``scaler --help``."""

from __future__ import annotations

import copy
import inspect
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import typer
from typer.models import CommandInfo, TyperInfo

if TYPE_CHECKING:
    from collections.abc import Iterator

    from typer._click import Command


class LazyCommands(Mapping[str, "Command"]):
    """The commands and groups of ``app`` by their names."""

    def __init__(self, app: typer.Typer) -> None:
        self._app = app
        infos: list[CommandInfo | TyperInfo] = [*app.registered_commands, *app.registered_groups]
        self._infos = {_describe(info)[0]: info for info in infos}
        self._built: dict[str, Command] = {}

    def __getitem__(self, name: str) -> Command:
        if name not in self._built:
            self._built[name] = _with_only(self._app, self._infos[name]).commands[name]
        return self._built[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._infos)

    def __len__(self) -> int:
        return len(self._infos)

    def helps(self) -> dict[str, str]:
        """Return the help of each command, without building it."""
        return dict(map(_describe, self._infos.values()))


def root_of(app: typer.Typer) -> Command:
    """Return the command line of ``app``, whose commands are built when they are used."""
    root = _with_only(app)
    root.commands = LazyCommands(app)
    return root  # type: ignore[no-any-return]


def _with_only(app: typer.Typer, *infos: CommandInfo | TyperInfo) -> Any:  # noqa: ANN401 - a group
    part = copy.copy(app)
    part.registered_commands = [info for info in infos if isinstance(info, CommandInfo)]
    part.registered_groups = [info for info in infos if isinstance(info, TyperInfo)]
    return typer.main.get_command(part)


def _describe(info: CommandInfo | TyperInfo) -> tuple[str, str]:
    """Return the name and the help of a command or group."""
    if isinstance(info, TyperInfo):
        solved = typer.main.solve_typer_info_defaults(info)
        return solved.name or "", solved.help or ""
    name = info.name or typer.main.get_command_name(getattr(info.callback, "__name__", ""))
    return name, info.help or inspect.getdoc(info.callback) or ""
