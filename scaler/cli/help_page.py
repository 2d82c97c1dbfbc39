"""The parts of a command's help, for --help and for the manual.

An option is one of the usual ones, unless it is declared by ``Heading.option`` or has a ``rich_help_panel`` of its own.
A paragraph of the docstring is a part of the description, unless it begins with a heading or lists the exit codes::

    Managed clusters:
    This paragraph is shown with the options for managed clusters.

    Exit code 0: done. 13 to 21: errors of the cloud.
"""

from __future__ import annotations

import inspect
import re
from collections import defaultdict
from enum import StrEnum
from typing import Any, NamedTuple

import typer
from typer.core import TyperArgument, TyperOption
lazy from typer._click import Command, Context

NAME_WIDTH = 26
_EXIT_CODE = re.compile(r"(?:^Exit code |(?<=\.) )(\d+(?: to \d+)?|Others): ")


class Heading(StrEnum):
    """The sections that follow the usual options, in their order."""

    NEW_HOSTS = "New hosts"
    SSH = "SSH access"
    MORE = "More options"
    DRAINS = "Drain options"
    RISKS = "Accepted losses and risks"
    CLOUDS = "Managed clusters"
    SCRIPTS = "Scripts"
    DETAILS = "Details"

    def option(self, *names: str, **settings: Any) -> Any:  # noqa: ANN401 - as typer.Option
        """Declare an option that the help shows under this heading."""
        return typer.Option(*names, rich_help_panel=self, **settings)


class Section(NamedTuple):
    """The text and the options under one heading."""

    heading: str
    paragraphs: list[str]
    options: list[TyperOption]


class HelpPage(NamedTuple):
    """The help of one command; ``exit_codes`` has pairs of a code and its meaning."""

    description: list[str]
    arguments: list[TyperArgument]
    usual_options: list[TyperOption]
    sections: list[Section]
    exit_codes: list[tuple[str, str]]


def page_of(command: Command) -> HelpPage:
    """Sort the paragraphs and the options of ``command`` under their headings; its own headings come first."""
    arguments = [param for param in command.params if isinstance(param, TyperArgument)]
    options = defaultdict[str, list[TyperOption]](list)
    for param in command.params:
        if isinstance(param, TyperOption) and not param.hidden:
            options[(param.rich_help_panel or "").removesuffix(":")].append(param)
    usual_options = options.pop("", [])
    headings = [*(heading for heading in options if heading not in Heading), *Heading]
    sections = {f"{heading}:": Section(heading, [], options[heading]) for heading in headings}
    description = []
    exit_codes: list[tuple[str, str]] = []
    for paragraph in inspect.cleandoc(command.help or "").split("\n\n"):
        first_line, _, rest = paragraph.partition("\n")
        text = " ".join(paragraph.split())
        if first_line in sections:
            sections[first_line].paragraphs.append(" ".join(rest.split()))
        elif _EXIT_CODE.match(text):
            _, *words = _EXIT_CODE.split(text)
            exit_codes += zip(words[::2], words[1::2], strict=True)
        else:
            description.append(text)
    used_sections = [section for section in sections.values() if section.paragraphs or section.options]
    return HelpPage(description, arguments, usual_options, used_sections, exit_codes)


def _placeholder(param: TyperArgument | TyperOption) -> str:
    """Return the word that stands for the value: HOST, N, text|json."""
    value = param.type_descriptor
    if param.metavar:
        # [HOST]... becomes HOST, but a list like HOST,... keeps its dots.
        without_dots = re.sub(r"(?<!,)\.\.\.$", "", param.metavar)
        return re.sub(r"^\[(\w+)\]$", r"\1", without_dots)
    if isinstance(param, TyperArgument):
        return param.name.upper()
    if value.is_choice:
        choices = "|".join(_choices(param))
        if len(choices) <= NAME_WIDTH:
            return choices
    if value.is_path:
        return "PATH"
    if value.annotation in {int, float}:
        return "N"
    # --resource-group gets GROUP.
    longest_name = max(param.opts, key=len)
    return longest_name.split("-")[-1].upper()


def _choices(param: TyperArgument | TyperOption) -> list[str]:
    return [str(choice) for choice in param.type_descriptor.choices or ()]


def usage_of(argument: TyperArgument) -> str:
    """Return ``argument`` as the usage line shows it: HOST, HOST... or [HOST...]."""
    usage = _placeholder(argument)
    if argument.nargs != 1:
        usage += "..."
    return usage if argument.required else f"[{usage}]"


def row_of(param: TyperArgument | TyperOption, ctx: Context) -> tuple[str, str]:
    """Return the two columns of ``param`` in the help: its syntax and its description."""
    description = " ".join([param.help or "", *_notes(param, ctx)])
    if isinstance(param, TyperArgument):
        return usage_of(param).strip("[]"), description
    syntax = ", ".join(sorted(param.opts, key=len))
    if negations := param.secondary_opts:
        syntax += " / " + ", ".join(sorted(negations, key=len))
    if not param.is_flag:
        syntax += " " + _placeholder(param)
    return syntax, description


def _notes(param: TyperArgument | TyperOption, ctx: Context) -> list[str]:
    """Return sentences on the limits and the default of ``param``."""
    notes = []
    # A minimum of 0 alone is not worth a note.
    if param.min or param.max is not None:
        notes.append(f"{allowed_range(param).capitalize()}.")
    # A placeholder in upper case does not list the choices itself.
    if isinstance(param, TyperOption) and param.type_descriptor.is_choice and _placeholder(param).isupper():
        notes.append(f"One of {', '.join(_choices(param))}.")
    if param.required and isinstance(param, TyperOption):
        notes.append(f"Required, unless ${param.envvar} is set." if param.envvar else "Required.")
    elif param.envvar:
        notes.append(f"Default: ${param.envvar}.")
    elif default := _default(param, ctx):
        notes.append(f"Default: {default}.")
    return notes


def allowed_range(param: TyperArgument | TyperOption) -> str:
    """Return the limits of a number, like "from 1 to 100"; empty if it has none."""
    if param.min is None and param.max is None:
        return ""
    if param.max is None:
        return f"at least {param.min}"
    if param.min is None:
        return f"at most {param.max}"
    return f"from {param.min} to {param.max}"


def _default(param: TyperArgument | TyperOption, ctx: Context) -> str:
    """Return the default of ``param`` as the help shows it; empty if it shows none."""
    if isinstance(param.show_default, str):
        return param.show_default
    value = param.get_default(ctx, call=False)
    if not param.show_default or value is None:
        return ""
    if isinstance(value, bool):
        # Only a pair like --x / --no-x shows its default.
        names = param.opts if value else param.secondary_opts
        return names[0] if param.secondary_opts else ""
    if isinstance(value, list | tuple):
        return ", ".join(map(str, value))
    return str(value)
