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
        self._infos = {_name_of(info): info for info in infos}
        self._built: dict[str, Command] = {}

    def __getitem__(self, name: str) -> Command:
        """Return the command ``name``, which is built at its first use."""
        if name not in self._built:
            root = _build_with_only(self._app, self._infos[name])
            self._built[name] = root.commands[name]
        return self._built[name]

    def __iter__(self) -> Iterator[str]:
        return iter(self._infos)

    def __len__(self) -> int:
        return len(self._infos)

    def helps(self) -> dict[str, str]:
        """Return the help of each command, without building it."""
        return {name: _help_of(info) for name, info in self._infos.items()}


def root_of(app: typer.Typer) -> Command:
    """Return the command line of ``app``, whose commands are built when they are used."""
    root = _build_with_only(app)
    root.commands = LazyCommands(app)
    return root  # type: ignore[no-any-return]


def _build_with_only(app: typer.Typer, *infos: CommandInfo | TyperInfo) -> Any:  # noqa: ANN401 - a group
    """Build the command line of ``app`` with only the commands and groups in ``infos``."""
    reduced_app = copy.copy(app)
    reduced_app.registered_commands = [info for info in infos if isinstance(info, CommandInfo)]
    reduced_app.registered_groups = [info for info in infos if isinstance(info, TyperInfo)]
    return typer.main.get_command(reduced_app)


def _name_of(info: CommandInfo | TyperInfo) -> str:
    """Return the name of a group (TyperInfo) or command; by default a command is named after its function."""
    if isinstance(info, TyperInfo):
        return typer.main.solve_typer_info_defaults(info).name or ""
    function_name = getattr(info.callback, "__name__", "")
    return info.name or typer.main.get_command_name(function_name)


def _help_of(info: CommandInfo | TyperInfo) -> str:
    """Return the help of a group (TyperInfo) or command; by default a command has its function's docstring."""
    if isinstance(info, TyperInfo):
        return typer.main.solve_typer_info_defaults(info).help or ""
    return info.help or inspect.getdoc(info.callback) or ""
