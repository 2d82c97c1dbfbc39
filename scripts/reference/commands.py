"""The blocks about commands, wholly from their help."""

import inspect
import re
import textwrap
from collections import defaultdict
from typing import NamedTuple
lazy from collections.abc import Iterator, Sequence

import typer
from typer.core import TyperArgument, TyperGroup, TyperOption
lazy from typer._click import Command

from scaler import assets
from scaler.cli.help_page import Heading, page_of, row_of
from scaler.cli.main import app
from scaler.cli.usage import EXAMPLE_STARTS, SECTIONS
from scripts.reference.markdown import code, from_text, table

# An option that is the same in so many top-level commands is explained once, above the commands.
_SHARED_BY = 4
_USUAL = "Usual options"
# The help names a page of the manual by its place on this machine.
_PAGE = re.compile(re.escape(assets.page("PAGE")).replace("PAGE", r"(\S+)"))


class Parameter(NamedTuple):
    """An argument or an option; ``flag`` is empty for an argument."""

    flag: str
    syntax: str
    meaning: str
    heading: str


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
    """Return the overview, the tables of shared options, and the sections of all commands."""
    shared = _shared_options()
    return {
        "commands": table(("topic", "commands"), _overview()),
        "shared options": "\n\n".join(_shared_tables(shared)),
        "all commands": "\n\n".join(filter(None, _topics(shared))),
    }


def _overview() -> Iterator[tuple[str, str]]:
    for topic, names in SECTIONS.items():
        yield topic, ", ".join(_link(f"`{name}`", _commands_of(name)[0]) for name in names)


def _commands_of(name: str) -> list[str]:
    """Return the full names of the commands in the group ``name``, or that of the command ``name``."""
    return [path for path in COMMANDS if path.split()[1] == name]


def _shared_options() -> list[Parameter]:
    users = defaultdict[Parameter, set[str]](set)
    for name, command in COMMANDS.items():
        options = [param for param in command.params if isinstance(param, TyperOption)]
        for parameter in _parameters(command, options):
            users[parameter].add(name.split()[1])
    return sorted(parameter for parameter, names in users.items() if len(names) >= _SHARED_BY)


def _shared_tables(shared: list[Parameter]) -> Iterator[str]:
    for heading in (_USUAL, *Heading):
        if options := [each for each in shared if each.heading == heading]:
            yield f"### {heading}"
            yield _table(options)


def _topics(shared: list[Parameter]) -> Iterator[str]:
    for topic, names in SECTIONS.items():
        yield f"## {topic}"
        for name in names:
            for path in _commands_of(name):
                yield from _describe(path, shared)


def _describe(name: str, shared: list[Parameter]) -> Iterator[str]:
    """Yield the paragraphs about a command, in the order of its help."""
    command = COMMANDS[name]
    page = page_of(command)
    yield f"### `{name}`"
    yield from map(_paragraph, page.description)
    yield f"```\n{_usage(name)}\n```"
    yield from _options(_parameters(command, [*page.arguments, *page.usual_options]), shared)
    yield from _epilog(command)
    for section in page.sections:
        options = _parameters(command, section.options)
        if section.paragraphs or not set(options) <= set(shared):
            yield f"**{from_text(section.heading)}**"
        yield from map(_paragraph, section.paragraphs)
        yield from _options(options, shared)
    yield table(("exit code", "meaning"), ((number, from_text(meaning)) for number, meaning in page.exit_codes))


def _options(parameters: list[Parameter], shared: list[Parameter]) -> Iterator[str]:
    """Yield a table of a command's own ``parameters`` under one heading, and a link for the shared ones."""
    yield _table([each for each in parameters if each not in shared])
    if linked := [each for each in parameters if each in shared]:
        heading = linked[0].heading
        yield f"{_link(heading, heading)}: {code(each.flag for each in linked)}."


def _epilog(command: Command) -> Iterator[str]:
    """Yield the examples of ``command`` as one block, and then the other sentences of its epilog."""
    paragraphs = [each.removeprefix("Example: ") for each in inspect.cleandoc(command.epilog or "").split("\n\n")]
    if examples := [each for each in paragraphs if each.startswith(EXAMPLE_STARTS)]:
        yield paragraphs[0] if paragraphs[0].endswith(":") else "Example:"
        yield "\n".join(["```", *examples, "```"])
    for paragraph in paragraphs:
        if paragraph not in examples and not paragraph.endswith(":"):
            yield _PAGE.sub(r"[\1](../\1)", paragraph) if _PAGE.search(paragraph) else _paragraph(paragraph)


def _usage(name: str) -> str:
    command = COMMANDS[name]
    context = typer.Context(command)
    required = [param for param in command.params if isinstance(param, TyperOption) and param.required]
    words = [name, *(f"{each.flag} {each.syntax.split()[-1]}" for each in _parameters(command, required))]
    return " ".join([*words, *command.collect_usage_pieces(context)])


def _parameters(command: Command, params: Sequence[TyperArgument | TyperOption]) -> list[Parameter]:
    parameters = []
    for param in params:
        flag = param.opts[0] if isinstance(param, TyperOption) else ""
        syntax, meaning = row_of(param, typer.Context(command))
        parameters.append(Parameter(flag, syntax, meaning, param.rich_help_panel or _USUAL))
    return parameters


def _table(parameters: list[Parameter]) -> str:
    rows = ((code([each.syntax]), from_text(each.meaning)) for each in parameters)
    return table(("parameter", "meaning"), rows)


def _paragraph(text: str) -> str:
    return textwrap.fill(from_text(text), 120, break_long_words=False, break_on_hyphens=False)


def _link(text: str, heading: str) -> str:
    return f"[{text}](#{heading.lower().replace(' ', '-')})"
