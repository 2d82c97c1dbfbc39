"""The blocks about commands: usage, arguments and options, in the words of --help."""

import inspect
from collections import defaultdict
from typing import NamedTuple
lazy from collections.abc import Iterator

import typer
from typer.core import TyperArgument, TyperGroup, TyperOption
lazy from typer._click import Command

from scaler.cli import options
from scaler.cli.main import app
from scaler.cli.usage import SECTIONS, _row
from scripts.reference.markdown import code, from_text, table

# An option that is the same in so many top-level commands is explained only in commands.md.
_SHARED_BY = 4
# These groups of options have a table of their own.
_GROUPS = {"drain": inspect.signature(options.DrainFlags), "host": inspect.signature(options.NewHostFlags)}
# Sections of scaler --help without a page of their own.
_PAGES = {"API endpoint": "commands-control-plane.md#scaler-set-endpoint"}


class Parameter(NamedTuple):
    """An argument or an option; ``flag`` is empty for an argument."""

    flag: str
    syntax: str
    meaning: str
    required: bool


def _walk(command: Command, path: str) -> Iterator[tuple[str, Command]]:
    """Yield each command below ``command`` with its full name."""
    if isinstance(command, TyperGroup):
        for name, child in command.commands.items():
            yield from _walk(child, f"{path} {name}")
    else:
        yield path, command


_ROOT = typer.main.get_group(app)
COMMANDS = dict(
    each for names in SECTIONS.values() for name in names for each in _walk(_ROOT.commands[name], f"scaler {name}")
)


def blocks() -> dict[str, str]:
    """Return the overview, the tables of shared options, and a block for each command."""
    users = defaultdict[Parameter, list[str]](list)
    for name, command in COMMANDS.items():
        for parameter in _parameters(command):
            users[parameter].append(name)
    shared = defaultdict[str, list[Parameter]](list)
    for parameter, names in sorted(users.items()):
        if parameter.flag and len({name.split()[1] for name in names}) >= _SHARED_BY:
            keyword = parameter.flag.removeprefix("--").replace("-", "_")
            kind = next((kind for kind, group in _GROUPS.items() if keyword in group.parameters), "shared")
            shared[f"{kind} options"].append(parameter)
    return {
        "commands": table(("group", "commands"), ((_link(title), code(names)) for title, names in SECTIONS.items())),
        **{title: _table(parameters) for title, parameters in shared.items()},
        **{name: _describe(name, shared) for name in COMMANDS},
    }


def _describe(name: str, shared: dict[str, list[Parameter]]) -> str:
    """Return a command's usage and table, and links to the shared options that it takes."""
    own = []
    shared_flags = defaultdict[str, list[str]](list)
    for parameter in _parameters(COMMANDS[name]):
        title = next((title for title in shared if parameter in shared[title]), "")
        if not title:
            own.append(parameter)
        elif not parameter.required:  # The usage has the required ones.
            shared_flags[title].append(parameter.flag)
    paragraphs = [f"```\n{_usage(name)}\n```", _table(own)]
    for title, flags in sorted(shared_flags.items()):
        anchor = title.replace(" ", "-")
        paragraphs.append(f"[{title.capitalize()}](commands.md#{anchor}): {code(flags)}.")
    return "\n\n".join(filter(None, paragraphs))


def _usage(name: str) -> str:
    command = COMMANDS[name]
    optional, *arguments = command.collect_usage_pieces(typer.Context(command))
    flags = [each for each in _parameters(command) if each.flag]
    words = [name, *arguments, *(f"{each.flag} {each.syntax.split()[-1]}" for each in flags if each.required)]
    if not all(each.required for each in flags):
        words.append(optional)
    if command.context_settings.get("allow_extra_args"):
        words.append("[-- ARGUMENTS...]")
    return " ".join(words)


def _parameters(command: Command) -> Iterator[Parameter]:
    for kind in (TyperArgument, TyperOption):
        for param in command.params:
            if isinstance(param, kind) and not param.hidden:
                row = _row(param, typer.Context(command))
                yield Parameter(param.opts[0] if kind is TyperOption else "", *row, param.required)


def _table(parameters: list[Parameter]) -> str:
    rows = ((code([each.syntax]), from_text(each.meaning)) for each in parameters)
    return table(("parameter", "meaning"), rows)


def _link(section: str) -> str:
    page = _PAGES.get(section, f"commands-{section.lower().replace(' ', '-')}.md")
    return f"[{section}]({page})"
