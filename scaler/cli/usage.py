"""The classes of all commands: their help, their usage errors, and what their hints know of the command line."""

from __future__ import annotations

import inspect
import os
import re
from typing import Any
lazy import textwrap

import typer
from typer.core import TyperArgument, TyperCommand, TyperGroup, TyperOption
lazy from typer._click import Command, Context, HelpFormatter

from scaler.cli.about import rejoin_words
from scaler.cli.flag_groups import ExpandedCommand
from scaler.cli.lazy import LazyCommands
from scaler.cli.output import hints
from scaler.cli.typed import COMMAND_LINE_KEY, expand_hosts

# Options of other tools, and the ones that do the same here.
_SYNONYMS = {
    **dict.fromkeys(("--dry-run", "--dryrun", "--check", "--noop"), "--plan"),
    **dict.fromkeys(("--auto-approve", "--approve", "--assume-yes"), "--yes"),
    **dict.fromkeys(("--inventory", "-i", "--context"), "--cluster"),
    **dict.fromkeys(("--json", "--format"), "--output"),
}
# The sections of scaler --help, in their order.
SECTIONS = {
    "Workers": ("add-node", "remove-node", "replace-node", "scale", "prefetch", "pool"),
    "Maintain": ("apply", "upgrade", "reboot", "repair"),
    "Control plane": (
        "add-master",
        "remove-master",
        "replace-master",
        "add-etcd",
        "remove-etcd",
        "snapshot",
        "restore",
        "defrag",
        "certs",
    ),
    "API endpoint": ("set-endpoint", "add-loadbalancer", "remove-loadbalancer"),
    "Inspect": ("status", "verify", "lint", "runs", "unlock", "kubectl"),
    "Automate": ("job", "autoscaler"),
    "Set up": ("inventory", "offline", "adopt", "trust", "init", "kubeconfig", "lab", "completion", "help", "version"),
}
_NAME_WIDTH = 26
# Users copy a line that has a command or a path.
_COPIED = re.compile(r"\bscaler [a-z]|/")


class ScalerCommand(TyperCommand):
    """A command whose help has no notation of the parser, and whose hints name the user's cluster."""

    def collect_usage_pieces(self, ctx: Context) -> list[str]:
        """Return the words of the usage line after the command."""
        arguments = [_usage(param) for param in self.get_params(ctx) if isinstance(param, TyperArgument)]
        return [self.options_metavar or "", *arguments]

    def format_options(self, ctx: Context, formatter: HelpFormatter) -> None:
        """Write the arguments and the options."""
        for title, kind in (("Arguments", TyperArgument), ("Options", TyperOption)):
            params = [param for param in self.get_params(ctx) if isinstance(param, kind)]
            rows = [_row(param, ctx) for param in params if not param.hidden]
            if rows:
                with formatter.section(title):
                    _write_rows(formatter, rows)

    def format_help_text(self, ctx: Context, formatter: HelpFormatter) -> None:  # noqa: ARG002 - inherited
        """Write the description."""
        _write_description(self, formatter)

    def format_epilog(self, ctx: Context, formatter: HelpFormatter) -> None:  # noqa: ARG002 - inherited
        """Write the examples."""
        _write_epilog(self, formatter)

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Parse ``args``, and improve two kinds of usage error.

        A bad value of an option with a range gets a message that names the range. An unknown option that other
        tools have gets scaler's synonym as a suggestion.
        """
        # Keep the raw command line, which ``typed.check`` later searches for repeated and empty values.
        ctx.meta[COMMAND_LINE_KEY] = tuple(args)
        try:
            return super().parse_args(ctx, args)
        except typer.BadParameter as e:
            if isinstance(e.param, TyperOption) and _allowed_range(e.param):
                e.message = _range_message(e.param)
            raise
        except typer.TyperException as e:
            # Only the error for an unknown option has ``option_name``, and ``possibilities``: its suggestions.
            unknown_option = getattr(e, "option_name", "")
            synonym = _SYNONYMS.get(unknown_option)
            command_accepts_synonym = any(synonym in param.opts for param in self.params)
            if command_accepts_synonym and hasattr(e, "possibilities"):
                e.possibilities = [synonym]
            raise

    def invoke(self, ctx: Context) -> Any:  # noqa: ANN401 - inherited
        """Run the command, with lists like n1,n2 split into hosts, and with its cluster added to hints."""
        expand_hosts(ctx)
        with hints.complete_for(ctx):
            return super().invoke(ctx)


class ScalerGroup(TyperGroup):
    """A group of commands whose summaries are wrapped, not cut off."""

    def main(self, *args: Any, **options: Any) -> Any:  # noqa: ANN401 - inherited
        """Run the command line, or complete it for a shell."""
        if os.environ.get("_SCALER_COMPLETE") == "complete_bash":
            # bash splits a word like --cluster=prod at the equals sign.
            completion_variables = rejoin_words(os.environ)
            os.environ.update(completion_variables)
        return super().main(*args, **options)

    def parse_args(self, ctx: Context, args: list[str]) -> list[str]:
        """Parse ``args``; for an option before the command, say where it belongs."""
        try:
            return super().parse_args(ctx, args)
        except typer.TyperException as e:
            # Only the error for an unknown option has both attributes.
            if hasattr(e, "possibilities") and hasattr(e, "option_name"):
                e.message += f". Options go after the command: {ctx.command_path} COMMAND {e.option_name} ..."
            raise

    def format_commands(self, ctx: Context, formatter: HelpFormatter) -> None:
        """Write each command with the first paragraph of its help; those of scaler itself in sections."""
        if isinstance(self.commands, LazyCommands):
            helps = self.commands.helps()
        else:
            helps = {name: command.help or "" for name, command in self.commands.items() if not command.hidden}
        summaries = {name: text.partition("\n\n")[0] for name, text in helps.items()}
        width = max(map(len, summaries))
        sections = {"Commands": tuple(summaries)} if ctx.parent else SECTIONS
        for title, names in sections.items():
            with formatter.section(title):
                _write_rows(formatter, [(name.ljust(width), summaries[name]) for name in names])

    def format_epilog(self, ctx: Context, formatter: HelpFormatter) -> None:  # noqa: ARG002 - inherited
        """Write the examples."""
        _write_epilog(self, formatter)


def apply_to(app: typer.Typer) -> None:
    """Give scaler's help and usage errors to all commands of ``app``, and expand their groups of options."""
    app.info.cls = ScalerGroup
    for command in app.registered_commands:
        command.cls = ScalerCommand
        if command.callback:
            command.callback = ExpandedCommand(command.callback)
    for group in app.registered_groups:
        if group.typer_instance:
            apply_to(group.typer_instance)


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
        if len(choices) <= _NAME_WIDTH:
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


def _usage(argument: TyperArgument) -> str:
    """Return ``argument`` as the usage line shows it: HOST, HOST... or [HOST...]."""
    usage = _placeholder(argument)
    if argument.nargs != 1:
        usage += "..."
    return usage if argument.required else f"[{usage}]"


def _row(param: TyperArgument | TyperOption, ctx: Context) -> tuple[str, str]:
    """Return the two columns of ``param`` in the help: its syntax and its description."""
    description = " ".join([param.help or "", *_notes(param, ctx)])
    if isinstance(param, TyperArgument):
        return _usage(param).strip("[]"), description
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
        notes.append(f"{_allowed_range(param).capitalize()}.")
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


def _allowed_range(param: TyperArgument | TyperOption) -> str:
    """Return the limits of a number, like "from 1 to 100"; empty if it has none."""
    if param.min is None and param.max is None:
        return ""
    if param.max is None:
        return f"at least {param.min}"
    if param.min is None:
        return f"at most {param.max}"
    return f"from {param.min} to {param.max}"


def _range_message(option: TyperOption) -> str:
    """Return the message for an invalid value of an option that takes a number within limits."""
    kind = "whole number" if option.type_descriptor.annotation is int else "number"
    return f"must be a {kind}, {_allowed_range(option)}."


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


def _wrapped(text: str, width: int) -> list[str]:
    """Return ``text`` as lines; a word stays whole, also one with hyphens, like an option."""
    return textwrap.wrap(" ".join(text.split()), max(width, 20), break_long_words=False, break_on_hyphens=False)


def _write_rows(formatter: HelpFormatter, rows: list[tuple[str, str]]) -> None:
    """Write two columns; the text of a long name begins on the next line."""
    short_lengths = [len(name) for name, _ in rows if len(name) <= _NAME_WIDTH]
    name_width = max(short_lengths, default=0) + 2
    indent = formatter.current_indent
    text_indent = indent + name_width
    for name, text in rows:
        lines = _wrapped(text, formatter.width - text_indent)
        first_line = name
        if lines and len(name) <= _NAME_WIDTH:
            first_line = name.ljust(name_width) + lines.pop(0)
        _write_lines(formatter, [first_line], indent)
        _write_lines(formatter, lines, text_indent)


def _write_description(command: Command, formatter: HelpFormatter) -> None:
    """Write each paragraph of the command's help, wrapped and indented."""
    for paragraph in inspect.cleandoc(command.help or "").split("\n\n"):
        formatter.write_paragraph()
        _write_lines(formatter, _wrapped(paragraph, formatter.width - 2), indent=2)


def _write_epilog(command: Command, formatter: HelpFormatter) -> None:
    """Write each paragraph of the epilog; one that users copy stays on one line."""
    if not command.epilog:
        return
    formatter.write_paragraph()
    for paragraph in inspect.cleandoc(command.epilog).split("\n\n"):
        lines = paragraph.splitlines() if _COPIED.search(paragraph) else _wrapped(paragraph, formatter.width - 2)
        is_example = paragraph.startswith(("scaler ", "sudo ", "source "))
        indent = 4 if is_example else 2
        _write_lines(formatter, lines, indent)


def _write_lines(formatter: HelpFormatter, lines: list[str], indent: int) -> None:
    for line in lines:
        formatter.write(" " * indent + line + "\n")
